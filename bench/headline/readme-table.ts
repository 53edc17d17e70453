import { isDeepStrictEqual } from 'node:util'
import type { Entry, Figures, Run } from './figures.ts'
import { type Featured, type Headline, meetsGoals, type Text } from './headline.ts'
import type { Machine } from './machine.ts'
import { allDemands, demandsOf, demandText, rowName } from './throughput.ts'

export type Titles = Readonly<Record<string, Pick<Headline, 'title' | 'featured' | 'highlight' | 'remark'>>>

const english = {
  language: 'en' as keyof Text,
  head: ['workload', 'rival'],
  notMeasured: 'not measured yet',
  failedOn: (date: string) => `the run of ${date} failed`,
  load: { idle: '', busy: 'busy machine', overloaded: 'overloaded machine' },
  cores: (count: number) => `${count} ${count === 1 ? 'core' : 'cores'}`,
  colon: ': ',
  comma: ', ',
  aside: (text: string) => ` (${text})`,
  medians: (rounds: number) =>
    `Each figure is Althing's highest rate divided by the rival's, so below 1 is a loss. The rates are medians of at least ${rounds} rounds. `,
  oneRun: (link: string) => `${link}, one run`,
  measuredOn: (machine: string) =>
    `\`npm run headline\` ran all clients and servers on one machine: ${machine}. `,
  missed: (links: string) => `Althing misses some of its goals in: ${links}. `,
  more: '[All results and methods](docs/headlines.md)',
}

const chinese: typeof english = {
  language: 'zh',
  head: ['负载', '对比对象'],
  notMeasured: '尚未测量',
  failedOn: (date) => `${date} 的运行失败`,
  load: { idle: '', busy: '机器繁忙', overloaded: '机器过载' },
  cores: (count) => `${count} 个核心`,
  colon: '：',
  comma: '，',
  aside: (text) => `（${text}）`,
  medians: (rounds) =>
    `表中是 Althing 与对比对象的最高速率之比，小于 1 表示落后。速率取至少 ${rounds} 轮的中位数。`,
  oneRun: (link) => `${link}，单次运行`,
  measuredOn: (machine) => `由 \`npm run headline\` 测得，客户端和服务器都在同一台机器上：${machine}。`,
  missed: (links) => `以下各项有未达到的目标：${links}。`,
  more: '[全部数据和方法](docs/headlines.md)',
}

type Words = typeof english

/** The featured rows. Below them are the highlights, the hardware and every headline that misses a goal. */
export function readmeTable(titles: Titles, figures: Figures, language: keyof Text): string {
  const words = language === 'en' ? english : chinese
  const rows: string[][] = []
  const highlights: string[] = []
  const missed: string[] = []
  const shown = comparableRuns(titles, figures)
  for (const [name, { title, featured = [], highlight }] of Object.entries(titles)) {
    const entry = figures[name] ?? {}
    const anchor = title.en.toLowerCase().replaceAll("'", '').replaceAll(' ', '-')
    const link = `[${title[language]}](docs/headlines.md#${anchor})`
    const run = shown.get(name)
    rows.push(...featured.map((each) => rowOf(link, each, run, entry.failedOn, words)))
    if (run && highlight) highlights.push(words.oneRun(link) + words.colon + highlight(run)[language])
    if (entry.run && !meetsGoals(entry.run)) missed.push(link)
  }
  const head = [...words.head, ...allDemands.map((demand) => demandText(demand)[language])]
  const misses = missed.length === 0 ? '' : words.missed(missed.join(words.comma))
  const caption = conditionsOf([...shown.values()], words) + misses + words.more
  return [markdownTable([head, ...rows]), ...highlights, caption].join('\n\n')
}

/** The runs that one caption describes: those on the machine and Node.js of the newest. The table takes only medians. */
function comparableRuns(titles: Titles, figures: Figures): Map<string, Run> {
  const runs = Object.entries(titles).flatMap(([name, { featured, highlight }]) => {
    const run = figures[name]?.run
    return run && (highlight || (featured && run.rounds)) ? [[name, run] as const] : []
  })
  const [newest] = runs.map(([, run]) => run).sort((a, b) => b.date.localeCompare(a.date))
  return new Map(runs.filter(([, { machine }]) => isDeepStrictEqual(machine, newest?.machine)))
}

function conditionsOf(runs: readonly Run[], words: Words): string {
  if (runs[0] === undefined) return ''
  const rounds = runs.flatMap((run) => run.rounds ?? [])
  const medians = rounds.length === 0 ? '' : words.medians(Math.min(...rounds))
  return medians + words.measuredOn(machineText(runs[0].machine, words))
}

function rowOf(
  link: string,
  featured: Featured,
  run: Run | undefined,
  failedOn: Entry['failedOn'],
  words: Words,
): string[] {
  const caveats = [run && words.load[run.load], failedOn && words.failedOn(failedOn)].filter(Boolean)
  const aside = caveats.length === 0 ? '' : words.aside(caveats.join(words.comma))
  const cells = allDemands.map((demand) => {
    const row = run?.rows.find(({ what }) => what === rowName(featured, demand))
    const ratio = medianIn(row?.ours) / medianIn(row?.rivals[0])
    if (Number.isFinite(ratio)) return `${ratio.toFixed(2)}×`
    return demandsOf(featured).includes(demand) ? words.notMeasured : ''
  })
  return [
    link + words.colon + featured.what[words.language] + aside,
    featured.rival[words.language],
    ...cells,
  ]
}

/** Of a cell such as `1,540 (1,477–1,558)`. */
const medianIn = (cell = ''): number => Number.parseFloat(cell.replaceAll(',', ''))

export function machineText({ cores, processor, memoryGiB, node }: Machine, words = english): string {
  const parts = [words.cores(cores), processor, memoryGiB && `${memoryGiB} GiB`, node && `Node.js ${node}`]
  return parts.filter(Boolean).join(words.comma)
}

/** The first row is the head. */
export function markdownTable([head = [], ...rows]: readonly (readonly string[])[]): string {
  const cellOf = (text: string): string => (text === '' ? ' ' : ` ${text.replaceAll('|', '\\|')} `)
  return [head, head.map(() => '---'), ...rows].map((cells) => `|${cells.map(cellOf).join('|')}|`).join('\n')
}
