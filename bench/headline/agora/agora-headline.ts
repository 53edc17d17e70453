import type { Capacity } from '../../agora/capacity.ts'
import { layoutTexts } from '../../agora/field.ts'
import type { ByKind, RunFigures } from '../../agora/figures.ts'
import { sum } from '../../agora/process-meter.ts'
import type { Fault } from '../../agora/run.ts'
import { benchAgora } from '../../areas/agora.ts'
import { type AgoraOptions, parseOptions } from '../../options.ts'
import { formatNumber } from '../../report.ts'
import {
  atLeast,
  atMost,
  below,
  type Comparison,
  count,
  type Goal,
  type Headline,
  percent,
  type Row,
  rowsOf,
} from '../headline.ts'

/** What the rows take from the `setup` of the bench's result. */
export interface AgoraResult {
  readonly figures: RunFigures
  readonly faults: readonly Fault[]
  readonly capacity?: Capacity | undefined
  readonly floor?: ByKind | undefined
}

const rateRow = 'interactions per second'
const capacityRow = 'capacity: highest rate with a p99 under 100 ms'
const p99Row = 'latency, p99'

export const agoraHeadline: Headline = {
  title: { en: 'Agora', zh: 'Agora' },
  minutes: 6,
  argsInAll: ['--minutes', '3', '--faults', '--floor'],
  options: 'those of `npm run bench -- agora`, such as --minutes 30 --faults --data FOLDER',
  prepare: (args) => {
    const options = parseOptions(['agora', ...args]).agora as AgoraOptions
    return async () => {
      const { setup } = await benchAgora(options, (text) => process.stdout.write(`${text}\n`))
      process.stdout.write('\n')
      return { ...agoraComparison(options, setup as unknown as AgoraResult), json: { setup } }
    }
  },
}

export const embeddedAgoraHeadline: Headline = {
  ...agoraHeadline,
  title: { en: 'Agora in one process', zh: '单进程 Agora' },
  highlight: ({ summary, rows }) => {
    const [rate, p99, capacity] = [rateRow, p99Row, capacityRow].map(
      (name) => rows.find(({ what }) => what === name)?.ours,
    )
    const [served, within] = capacity === undefined ? [`an offered ${rate}`, p99] : [capacity, '100 ms']
    return {
      en: `our demo social network served ${served} requests a second, 99% of them within ${within} (${summary}).`,
      zh: `我们的演示社交网络每秒处理 ${capacity ?? rate} 个请求，其中 99% 在 ${within} 内完成。`,
    }
  },
  minutes: 8,
  argsInAll: ['--capacity'],
  options: 'those of `npm run bench -- agora --embedded`, such as --capacity --minutes 10 --data FOLDER',
  prepare: (args) => agoraHeadline.prepare(['--embedded', ...args]),
}

/** The goals are those of the whole product, whatever rate was asked for. */
export function agoraComparison(options: AgoraOptions, result: AgoraResult): Comparison {
  const { figures, faults, floor, capacity } = result
  const { rate } = capacity ?? options
  const { agents, seconds, hasFaults, isHttpOnly } = options
  const length = seconds % 60 === 0 ? `${seconds / 60} min` : `${seconds} s`
  const kills = faults.map(
    ({ name, atSecond, downSeconds }) =>
      `After ${count(atSecond)} s, ${name} gets SIGKILL and restarts ${downSeconds} s later.`,
  )
  const isEmbedded = options.layout === 'embedded'
  const faulty = isEmbedded ? 'with one crash' : 'while a node, a worker and a gateway die'
  return {
    summary: `${count(agents)} agents${isEmbedded ? ' in one process' : ''} for ${length}, ${hasFaults ? faulty : 'without faults'}`,
    rivals: [],
    rows: [
      ...(capacity === undefined ? [] : [row(capacityRow, count(rate), atLeast(rate, 10_000, count))]),
      ...goalRows(figures),
      ...floorRows(figures, floor),
      ...embeddedRows(figures),
      ...detailRows(figures, faults),
    ],
    method: [
      `${layoutTexts[options.layout]} share the machine. The load offers at least ${count(rate)} interactions per second, at random times, ${isHttpOnly ? 'all as plain HTTP' : 'mostly over multiplexed connections'}. After ramp-up, ${length} are measured.`,
      ...(capacity === undefined ? [] : [searchText(options)]),
      'An interaction is a request that is answered over a socket. Latency runs from the time a request was due, and includes retries and reconnects. A second is good if at least 99 % of its requests succeed.',
      ...(kills.length === 0 ? [] : [kills.join(' ')]),
      ...(isEmbedded
        ? ['The server then gets SIGKILL under load, and the sampled writes are checked after its restart.']
        : []),
      'For more than one machine, see the [capacity model](operations/scaling.md#capacity-model).',
    ],
  }
}

function searchText(options: AgoraOptions): string {
  return `A [search](internals/agora.md#find-the-capacity) up to ${count(options.rate)} chose that rate. The table shows the last trial, but peak memory and sampled writes cover them all.`
}

const ms = (value: number): string => `${Number.isInteger(value) ? count(value) : formatNumber(value)} ms`

function row(name: string, figure: string, goal?: Goal): Row {
  return rowsOf([], figure)(name, String, goal)
}

function goalRows(figures: RunFigures): Row[] {
  const { rate, latency, whole } = figures
  const share = (name: string, inPercent: number, judge: typeof atLeast, goal: number) =>
    row(
      name,
      percent(inPercent / 100),
      judge(inPercent, goal, (value) => `${value} %`),
    )
  const { lost = 0, doubled = 0, unanswered = 0 } = whole.audit
  return [
    row(rateRow, count(Math.floor(rate)), atLeast(rate, 10_000, count)),
    share('share of durable writes', figures.writeShare, atLeast, 30),
    row(p99Row, ms(latency.p99), below(latency.p99, 100, ms)),
    share('errors', figures.errorShare, below, 0.1),
    share('availability: answered within 1 s', figures.answeredWithinSecond, atLeast, 99.9),
    share('availability: good seconds', figures.goodSeconds, atLeast, 99.9),
    row('sampled writes lost, duplicated or unconfirmed', count(lost + doubled + unanswered), {
      text: '0',
      isMet: whole.isAuditClean,
    }),
  ]
}

function floorRows({ cpuMicroseconds }: RunFigures, floor: ByKind | undefined): Row[] {
  if (floor === undefined) return []
  const ratio = sum(Object.values(cpuMicroseconds)) / sum(Object.values(floor))
  const times = (value: number): string => `${value.toFixed(1)} times`
  return [row('CPU time beside nine bare processes', times(ratio), atMost(ratio, 2.5, times))]
}

function embeddedRows({ recoverySeconds, peakMebibytes }: RunFigures): Row[] {
  if (recoverySeconds === undefined) return []
  const seconds = (value: number): string => `${value.toFixed(1)} s`
  const mebibytes = (value: number): string => `${count(value)} MiB`
  return [
    row('first answer after SIGKILL', seconds(recoverySeconds), atMost(recoverySeconds, 10, seconds)),
    row(
      "the server's peak resident memory",
      mebibytes(peakMebibytes.worker),
      atMost(peakMebibytes.worker, 2_048, mebibytes),
    ),
  ]
}

function detailRows(figures: RunFigures, faults: readonly Fault[]): Row[] {
  const { latency, cpuMicroseconds, anonymousMebibytes } = figures
  const total = (what: string, value: number, max: number, show: (value: number) => string): Row =>
    row(what, show(value), atMost(value, max, show))
  const byKind = (
    what: string,
    unit: string,
    max: number,
    parts: Readonly<Record<string, number>>,
  ): Row[] => [
    total(what, sum(Object.values(parts)), max, (value) => `${count(value)} ${unit}`),
    ...Object.entries(parts)
      .filter(([, part]) => part > 0)
      .map(([kind, part]) => row(`  ${kind} processes`, `${count(part)} ${unit}`)),
  ]
  return [
    row('latency, median', ms(latency.p50)),
    row('latency, p99.9', ms(latency.p999)),
    row('push delay, p99', ms(figures.pushDelay.p99), below(figures.pushDelay.p99, 3_000, ms)),
    row('  without the time that recipients stayed offline', ms(figures.onlinePushDelay.p99)),
    row('interactions per CPU second', count(figures.perCpuSecond)),
    ...byKind('CPU time per interaction', 'µs', 300, cpuMicroseconds),
    ...byKind('anonymous memory', 'MiB', 3_072, anonymousMebibytes),
    ...faults.flatMap(({ name, cost }) => [
      row(`after killing ${name}: failed requests`, count(cost.failed)),
      row('  answered after more than 1 s', count(cost.slow)),
      row('  longest wait', ms(cost.latency.max)),
    ]),
  ]
}
