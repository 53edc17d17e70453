import { type LoadSummary, operations } from '../../apps/agora/src/load/load-report.ts'
import { formatNumber, formatTable } from '../report.ts'
import { kinds, type RunFigures } from './figures.ts'
import type { Percentiles, Span } from './ledger.ts'
import { type Reading, sum } from './process-meter.ts'
import type { Measured } from './run.ts'
import { type explain, stallMs } from './stalls.ts'

export const whole = (count: number): string => Math.round(count).toLocaleString('en-US')

export function progressLine(label: string, span: Span, usage: Reading): string {
  const cpu = [...usage].map(
    ([name, { cpuSeconds }]) =>
      `${name.replace(/(?<=.)\D+/, '')} ${Math.round((100 * cpuSeconds) / span.seconds)}`,
  )
  return [
    label.padStart(6),
    `${whole(span.answered / span.seconds).padStart(6)}/s`,
    `p50 ${formatNumber(span.latency.p50)}`,
    `p99 ${formatNumber(span.latency.p99)} ms`,
    `errors ${span.errors}`,
    `online ${whole(span.online)}`,
    `CPU %: ${cpu.join(', ')}`,
  ].join('  ')
}

export function resultText(measured: Measured, figures: RunFigures): string {
  const { ramp, counted, capacity, faults, usage } = measured
  const { cpuMicroseconds: cpu, whole: all } = figures
  const byProcess = [...usage].map(([name, each]) => [
    name,
    whole((100 * each.cpuSeconds) / counted.seconds),
    ...[each.anonymousBytes, each.residentBytes, each.peakResidentBytes].map((bytes) =>
      whole(bytes / 2 ** 20),
    ),
    ...[each.wakeUps, each.writeCalls, each.writtenBytes / 1_024].map((count) =>
      whole(count / counted.seconds),
    ),
  ])
  const byFault = faults.map(({ name, atSecond, downSeconds, cost }) => [
    name,
    ...[
      atSecond,
      downSeconds,
      cost.failed,
      cost.slow,
      cost.retries,
      cost.troubledSeconds,
      cost.latency.max,
    ].map(whole),
  ])
  const faultHead = ['killed', 'at s', 'down s', 'failed', 'over 1 s', 'retries', 'seconds hit', 'longest ms']
  return [
    '',
    `ramp, not counted: ${ramp.seconds} s, ${whole(ramp.answered)} answered, ${whole(ramp.failed)} errors; ${percentiles(ramp.latency)}`,
    `counted: ${counted.seconds} s, ${whole(counted.due)} due, ${whole(counted.online)} agents online, ${whole(counted.sockets)} of them on their own WebSocket`,
    ...(capacity === undefined ? [] : [`capacity: ${whole(capacity.rate)} interactions a second`]),
    `interactions a second: ${whole(figures.rate)}, ${figures.writeShare.toFixed(1)} % of them durable writes`,
    `latency from the due time: ${percentiles(counted.latency)}; the load's own lag was at most ${counted.maxLagMs} ms`,
    `errors: ${whole(counted.failed)} (${figures.errorShare.toFixed(4)} %); retries: ${whole(counted.retries)}`,
    `availability: ${figures.answeredWithinSecond.toFixed(3)} % answered within 1 s; in ${figures.goodSeconds.toFixed(3)} % of the seconds at least 99 % succeeded`,
    `pushes: ${whole(counted.pushed / counted.seconds)} a second; delay ${percentiles(counted.pushDelay)}`,
    `  without the time that recipients stayed offline: ${percentiles(counted.onlinePushDelay)}`,
    `CPU µs for each interaction: ${whole(sum(Object.values(cpu)))} (${kinds.map((kind) => `${kind}s ${formatNumber(cpu[kind])}`).join(', ')})`,
    `interactions for each CPU second: ${whole(figures.perCpuSecond)}, or ${whole(figures.perCpuSecondWithoutLoad)} without the load's own; ${figures.coresUsed.toFixed(2)} cores used`,
    ...(faults.length === 0 ? [] : ['', formatTable(faultHead, byFault)]),
    '',
    formatTable(
      ['process', 'CPU %', 'anonymous MiB', 'resident MiB', 'peak MiB', 'wake-ups/s', 'writes/s', 'KiB/s'],
      byProcess,
    ),
    '',
    'With the ramp:',
    latencyTable(measured.summaries),
    ...listed('by transport', all.transports),
    ...listed('errors', all.errors),
    ...listed('retries', all.retries),
    ...listed('could not come online', all.signInErrors),
    ...listed('sample of pushes', all.pushSample),
    ...listed('sample of writes', all.audit),
    ...all.findings.map((finding) => `  ${finding}`),
    '',
  ].join('\n')
}

/** With several load processes, each time is that of the slowest. */
function latencyTable(summaries: readonly LoadSummary[]): string {
  const rows = operations.flatMap((name) => {
    const all = summaries.map((each) => each.operations[name])
    const count = sum(all.map((each) => each.count))
    const times = (['p50', 'p99', 'max'] as const).map((at) => Math.max(...all.map((each) => each[at])))
    return count === 0 ? [] : [[name, whole(count), ...times.map((ms) => formatNumber(ms))]]
  })
  return formatTable(['operation', 'answered', 'p50 ms', 'p99 ms', 'max ms'], rows)
}

export function stallsLine(name: string, stalls: ReturnType<typeof explain>): string {
  const causes = [...new Set(stalls.toSorted((a, b) => b.ms - a.ms).map(({ cause }) => cause))]
  const items = causes.slice(0, 5).map((cause) => {
    const times = stalls.filter((each) => each.cause === cause).map(({ ms }) => ms)
    return `${cause}: ${times.length}, up to ${whole(times.reduce((a, b) => Math.max(a, b)))} ms`
  })
  return [`${name}: ${stalls.length} stalls over ${stallMs} ms`, ...items].join('; ')
}

function percentiles({ p50, p99, p999, max }: Percentiles): string {
  return `p50 ${formatNumber(p50)}, p99 ${formatNumber(p99)}, p99.9 ${formatNumber(p999)}, max ${formatNumber(max)} ms`
}

function listed(title: string, counts: Readonly<Record<string, number>>): string[] {
  const items = Object.entries(counts).map(([name, count]) => `${name} ${whole(count)}`)
  return items.length === 0 ? [] : [`  ${title}: ${items.join('; ')}`]
}
