import type { Entry, Figures, Run } from './figures.ts'
import type { Headline, Row, Text } from './headline.ts'
import type { Machine } from './machine.ts'

export type Titles = Readonly<Record<string, Pick<Headline, 'title'>>>

const english = {
  language: 'en' as keyof Text,
  head: ['what', 'naive', 'Althing', 'goal', 'met'],
  met: 'yes',
  missed: '**no**',
  failed: '**failed**',
  notMeasured: 'not measured yet',
  failedOn: (date: string) => `the run of ${date} failed`,
  load: { idle: '', busy: 'busy machine', overloaded: 'overloaded machine' },
  cores: (count: number) => `${count} ${count === 1 ? 'core' : 'cores'}`,
  colon: ': ',
  comma: ', ',
  semicolon: '; ',
  aside: (text: string) => ` (${text})`,
  measuredOn: (machines: string) => `Measured on ${machines}. `,
  more: '`npm run headline` runs each comparison and writes this table. [All figures and methods](docs/headlines.md)',
}

const chinese: typeof english = {
  language: 'zh',
  head: ['项目', '朴素做法', 'Althing', '目标', '达标'],
  met: '是',
  missed: '**否**',
  failed: '**运行失败**',
  notMeasured: '尚未测量',
  failedOn: (date) => `${date} 的运行失败`,
  load: { idle: '', busy: '机器繁忙', overloaded: '机器过载' },
  cores: (count) => `${count} 个核心`,
  colon: '：',
  comma: '，',
  semicolon: '；',
  aside: (text) => `（${text}）`,
  measuredOn: (machines) => `测量环境：${machines}。`,
  more: '`npm run headline` 会运行每一项对比并写出此表。[全部数据和方法](docs/headlines.md)',
}

type Words = typeof english

/** One table of all headlines, with the machines below it. */
export function readmeTable(titles: Titles, figures: Figures, language: keyof Text): string {
  const words = language === 'en' ? english : chinese
  const rows = Object.entries(titles).flatMap(([name, { title }]) => {
    const entry = figures[name] ?? {}
    const shown = entry.run?.rows.filter(({ isMain, goal }) => isMain === true || goal?.isMet === false)
    return [headOf(title, entry, words), ...(shown ?? []).map((row) => figureOf(row, words))]
  })
  return `${markdownTable([words.head, ...rows])}\n\n${machinesOf(titles, figures, words)}${words.more}`
}

function headOf(title: Text, { run, failedOn }: Entry, words: Words): string[] {
  const link = `**[${title[words.language]}](docs/headlines.md#${title.en.toLowerCase().replaceAll(' ', '-')})**`
  const parts = [run && summaryOf(run, words), failedOn && words.failedOn(failedOn)].filter(Boolean)
  return [
    `${link}${words.colon}${parts.join(words.semicolon) || words.notMeasured}`,
    run?.naive.map((name) => `*${name[words.language]}*`).join(' / ') ?? '',
    '',
    '',
    failedOn === undefined ? '' : words.failed,
  ]
}

function summaryOf({ summary, date, load }: Run, words: Words): string {
  return summary[words.language] + words.aside([date, words.load[load]].filter(Boolean).join(words.comma))
}

function figureOf({ what, zh, naive, ours, goal }: Row, words: Words): string[] {
  return [
    ((words.language === 'zh' && zh) || what).trim(),
    naive.filter(Boolean).join(' / '),
    ours,
    goal?.text ?? '',
    goal === undefined ? '' : goal.isMet ? words.met : words.missed,
  ]
}

/** Names the headlines of each machine, if there are several machines. */
function machinesOf(titles: Titles, figures: Figures, words: Words): string {
  const byMachine = new Map<string, string[]>()
  for (const [name, { title }] of Object.entries(titles)) {
    const run = figures[name]?.run
    if (run === undefined) continue
    const machine = machineText(run.machine, words)
    byMachine.set(machine, [...(byMachine.get(machine) ?? []), title[words.language]])
  }
  const texts = [...byMachine].map(([machine, names]) =>
    byMachine.size === 1 ? machine : machine + words.aside(names.join(words.comma)),
  )
  return texts.map((text) => words.measuredOn(text)).join('')
}

export function machineText({ cores, processor, memoryGiB, node }: Machine, words = english): string {
  const parts = [words.cores(cores), processor, memoryGiB && `${memoryGiB} GiB`, node && `Node.js ${node}`]
  return parts.filter(Boolean).join(words.comma)
}

/** The first row is the head. */
export function markdownTable([head = [], ...rows]: readonly (readonly string[])[]): string {
  const cellOf = (text: string): string => (text === '' ? ' ' : ` ${text.replaceAll('|', '\\|')} `)
  return [head, head.map(() => '---'), ...rows].map((cells) => `|${cells.map(cellOf).join('|')}|`).join('\n')
}
