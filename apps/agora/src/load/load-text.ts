import { LatencyHistogram } from './latency-histogram.ts'
import type { LoadLine } from './load-line.ts'
import { type LoadReport, type LoadSummary, operations } from './load-report.ts'

/** One second, for people. */
export function renderLine(second: number, line: LoadLine, report: LoadReport): string {
  const latency = LatencyHistogram.fromJSON(line.histogram)
  return (
    `${String(second).padStart(4)}s  ${String(line.answered).padStart(6)} req/s  p50 ${shown(latency.percentile(50))}  ` +
    `p99 ${shown(latency.percentile(99))}  errors ${line.errors}  connected ${line.online}  ` +
    `pushed ${report.pushed}  kept ${(report.sessionsKept * 100).toFixed(1)}%  reconnects ${report.reconnects}`
  )
}

export function renderSummary(summary: LoadSummary): string {
  const { requests, transports, pushDelay, pushSample, lag, audit } = summary
  const rows = operations.flatMap((name) => {
    const { count, p50, p90, p99, max } = summary.operations[name]
    const times = [p50, p90, p99, max].map((ms) => shown(ms).padStart(9)).join('')
    return count === 0 ? [] : `  ${name.padEnd(14)}${String(count).padStart(9)}${times}`
  })
  return [
    `${summary.agents} agents (${summary.connected} connected at the end), ${summary.seconds.toFixed(1)} s`,
    `${requests} requests, ${summary.requestsPerSecond}/s: ${summary.writes} durable writes; ${transports.link} on links, ${transports.http} over HTTP`,
    `posts pushed: ${summary.pushed}, p99 after ${shown(pushDelay.p99)}; of a sample, ${pushSample.arrived} arrived and ${pushSample.missed} did not`,
    `sessions kept on their node: ${(summary.sessionsKept * 100).toFixed(2)}% of ${summary.sessionRequests} requests; reconnects: ${summary.reconnects}`,
    `the load's own lag: p99 ${shown(lag.p99)}, max ${shown(lag.max)}`,
    `  ${'request'.padEnd(14)}${['count', 'p50', 'p90', 'p99', 'max'].map((name) => name.padStart(9)).join('')}`,
    ...rows,
    `errors: ${(summary.errorShare * 100).toFixed(3)}%`,
    ...listed(undefined, summary.errors),
    ...listed('retries:', summary.retries),
    ...listed('could not come online:', summary.signInErrors),
    ...listed('HTTP requests by node:', summary.nodes),
    `checked ${audit.posts} posts, ${audit.follows} follows and ${audit.claps} claps: ${audit.lost} lost, ${audit.doubled} doubled, ${audit.unanswered} checks unanswered`,
    ...audit.findings.map((finding) => `  ${finding}`),
  ].join('\n')
}

function listed(title: string | undefined, counts: Readonly<Record<string, number>>): string[] {
  const lines = Object.entries(counts).map(([kind, count]) => `  ${kind}: ${count}`)
  return title === undefined || lines.length === 0 ? lines : [title, ...lines]
}

function shown(ms: number): string {
  return ms < 100 ? `${ms.toFixed(1)}ms` : `${Math.round(ms)}ms`
}
