import type { Entry, Figures } from './figures.ts'
import { type Featured, type Headline, meetsGoals, type Text } from './headline.ts'
import type { Machine } from './machine.ts'
import { callerCounts, manyCallers, rowName } from './throughput.ts'

export type Titles = Readonly<Record<string, Pick<Headline, 'title' | 'featured' | 'highlight' | 'remark'>>>

const english = {
  language: 'en' as keyof Text,
  head: ['per second', 'rival', '1 caller: Althing / rival', `${manyCallers} callers: Althing / rival`],
  notMeasured: 'not measured yet',
  failedOn: (date: string) => `the run of ${date} failed`,
  load: { idle: '', busy: 'busy machine', overloaded: 'overloaded machine' },
  cores: (count: number) => `${count} ${count === 1 ? 'core' : 'cores'}`,
  colon: ': ',
  comma: ', ',
  aside: (text: string) => ` (${text})`,
  measuredOn: (machines: string) => `Measured by \`npm run headline\` on ${machines}. `,
  missed: (links: string) => `Althing misses some of its goals in: ${links}. `,
  more: '[All results and methods](docs/headlines.md)',
}

const chinese: typeof english = {
  language: 'zh',
  head: ['每秒次数', '对手', '1 个调用方：Althing / 对手', `${manyCallers} 个调用方：Althing / 对手`],
  notMeasured: '尚未测量',
  failedOn: (date) => `${date} 的运行失败`,
  load: { idle: '', busy: '机器繁忙', overloaded: '机器过载' },
  cores: (count) => `${count} 个核心`,
  colon: '：',
  comma: '，',
  aside: (text) => `（${text}）`,
  measuredOn: (machines) => `由 \`npm run headline\` 测得，环境：${machines}。`,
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
  const machines = new Set<string>()
  for (const [name, { title, featured = [], highlight }] of Object.entries(titles)) {
    const entry = figures[name] ?? {}
    const link = `[${title[language]}](docs/headlines.md#${title.en.toLowerCase().replaceAll(' ', '-')})`
    rows.push(...featured.map((each) => rowOf(link, each, entry, words)))
    if (entry.run === undefined) continue
    if (highlight !== undefined) highlights.push(highlight(entry.run)[language])
    if (featured.length > 0 || highlight !== undefined) machines.add(machineText(entry.run.machine, words))
    if (!meetsGoals(entry.run)) missed.push(link)
  }
  const hardware = machines.size === 0 ? '' : words.measuredOn([...machines].join(' / '))
  const misses = missed.length === 0 ? '' : words.missed(missed.join(words.comma))
  return [markdownTable([words.head, ...rows]), ...highlights, hardware + misses + words.more].join('\n\n')
}

function rowOf(link: string, featured: Featured, { run, failedOn }: Entry, words: Words): string[] {
  const caveats = [run && words.load[run.load], failedOn && words.failedOn(failedOn)].filter(Boolean)
  const aside = caveats.length === 0 ? '' : words.aside(caveats.join(words.comma))
  const rates = callerCounts.map((callers) => {
    const row = run?.rows.find(({ what }) => what === rowName(featured, callers))
    return row === undefined ? words.notMeasured : [row.ours, ...row.rivals].join(' / ')
  })
  return [
    link + words.colon + featured.what[words.language] + aside,
    featured.rival[words.language],
    ...rates,
  ]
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
