// Formats the output of `althing sim`: progress, failures with their replay command, and the summary.
import type { RunReport } from '../../../testing/store-simulation/run-report.ts'
import type { Sweep, SweepSummary } from '../../testing/store-simulation/sweep.ts'

/** The options that change a seed's run, and which a replay must therefore repeat. */
const replayedOptions = [
  'faults',
  'nodes',
  'liars',
  'clusterProtocol',
  'protocol',
  'judge',
  'engine',
  'replication',
  'by',
  'seconds',
] as const

export function replayCommand(
  subject: string,
  options: Partial<Record<(typeof replayedOptions)[number], string>>,
  seed: number,
): string {
  const flags = replayedOptions
    .filter((name) => options[name] !== undefined)
    .map((name) => `--${name.replace(/[A-Z]/, '-$&').toLowerCase()} ${options[name]}`)
  return [`npx althing sim ${subject} --seeds ${seed}`, ...flags].join(' ')
}

export function describeProgress(sweep: Sweep, total: number, elapsedMs: number): string {
  const pace = `${perSecond(sweep.seeds, elapsedMs)} seeds/s, ${hours(sweep.virtualMs)} simulated hours`
  return `${sweep.seeds} of ${total} seeds, ${pace}${sweep.hasFailed ? ', FAILED' : ''}\n`
}

export function describeFailure(
  { seed, violation, configuration, faults }: RunReport,
  replay: string,
): string {
  if (violation === undefined) return ''
  const names = new Set([...configuration.faults, ...Object.keys(faults)])
  const lines = [
    `seed ${seed} breaks ${violation.invariant}`,
    `  ${violation.message}`,
    `  ${configuration.nodes} ${configuration.nodes === 1 ? 'node' : 'nodes'}; faults: ${[...names].join(', ') || 'none'}`,
    `  replay: ${replay}`,
  ]
  const more = violation.explanation.trimEnd()
  return `${lines.join('\n')}\n${more === '' ? '' : `${more}\n`}\n`
}

export function describeSummary(summary: SweepSummary, elapsedMs: number): string {
  const { seeds, failed, unknown, virtualMs, steps, calls, entries } = summary
  const lines = [
    `${seeds} seeds in ${(elapsedMs / 1000).toFixed(1)} s: ${perSecond(seeds, elapsedMs)} seeds/s, ${hours(virtualMs)} simulated hours`,
    `${calls} client calls, ${entries} entries committed, ${steps} steps checked`,
    `faults injected: ${describeCounts(summary.faults)}`,
    `reached: ${describeCounts(summary.reached)}`,
  ]
  if (unknown.length > 0) lines.push(`no verdict within the limits: seeds ${unknown.join(', ')}`)
  lines.push(
    failed.length === 0
      ? 'every invariant held'
      : `${failed.length} seeds broke an invariant: ${failed.map(({ seed }) => seed).join(', ')}`,
  )
  return `${lines.join('\n')}\n`
}

function describeCounts(counts: Readonly<Record<string, number>>): string {
  const parts = Object.entries(counts).map(([name, count]) => `${name} ${count}`)
  return parts.length === 0 ? 'none' : parts.join(', ')
}

function perSecond(count: number, elapsedMs: number): string {
  return (count / Math.max(0.001, elapsedMs / 1000)).toFixed(1)
}

export function hours(ms: number): string {
  return (ms / 3_600_000).toFixed(2)
}
