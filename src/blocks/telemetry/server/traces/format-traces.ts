// Formats traces, latency reports and the service map as text for the CLI.
import { formatDurationMs } from '../../../../core/base/duration.ts'
import { formatTable } from '../../../../core/base/format-table.ts'
import { formatTime } from '../../../../core/base/format-time.ts'
import { textLines } from '../../../../core/base/text-lines.ts'
import type { Explanation } from '../../analysis/bottleneck.ts'
import { spanTree } from '../../analysis/critical-path.ts'
import type { RouteReport, ServiceLink } from '../../analysis/routes.ts'
import type { Span } from '../../tracing/span.ts'
import type { Comparison } from './traces.ts'
import type { TraceSummary } from './trace-summary.ts'

const maxIndent = 40

export function formatTraces(traces: readonly TraceSummary[]): string {
  if (traces.length === 0) return 'no trace matches\n'
  const rows = traces.map(
    ({ traceId, name, subject = '', service, startMs, durationMs, spans, error = '' }) => [
      traceId,
      formatTime(startMs),
      formatDurationMs(durationMs),
      service,
      `${name} ${subject}`.trim(),
      spans,
      error,
    ],
  )
  return formatTable([['TRACE', 'BEGAN', 'TOOK', 'SERVICE', 'OPERATION', 'SPANS', 'ERROR'], ...rows])
}

interface ShownTrace {
  readonly explanation?: Explanation | undefined
  readonly spans: readonly Span[]
}

/** Prints the spans as a tree, each with its start relative to the first. */
export function formatTrace({ explanation, spans }: ShownTrace): string {
  const startMs = Math.min(...spans.map((span) => span.startMs))
  const rows: string[][] = []
  // No recursion: a chain of spans may be deeper than the stack.
  const stack = spanTree(spans)
    .map((node) => ({ node, depth: 0 }))
    .reverse()
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    const { span, children } = next.node
    const { name, service, durationMs, error = '', attributes } = span
    const operation = `${'· '.repeat(next.depth)}${name} ${attributes['althing.subject'] ?? ''}`.trim()
    const began = `+${formatDurationMs(span.startMs - startMs)}`
    rows.push([began, formatDurationMs(durationMs), service, operation, error])
    for (const node of children.toReversed()) stack.push({ node, depth: Math.min(maxIndent, next.depth + 1) })
  }
  const table = formatTable([['BEGAN', 'TOOK', 'SERVICE', 'OPERATION', 'ERROR'], ...rows])
  return `${explanation === undefined ? '' : `${textLines([explanation.sentence])}\n`}${table}`
}

export function formatLatency(reports: readonly RouteReport[]): string {
  if (reports.length === 0) return 'no trace matches\n'
  const rows = reports.map(({ service, route, requests, failed, p50Ms, p99Ms, slowest, isSampled }) => [
    service,
    route,
    isSampled ? `${requests}*` : requests,
    failed,
    formatDurationMs(p50Ms),
    formatDurationMs(p99Ms),
    slowest[0]?.sentence ?? '',
  ])
  const table = formatTable([
    ['SERVICE', 'ROUTE', 'REQUESTS', 'FAILED', 'P50', 'P99', 'THE SLOWEST'],
    ...rows,
  ])
  const note = '\n* Counts only the kept traces, which may overstate failures and slow requests.\n'
  return reports.some(({ isSampled }) => isSampled) ? table + note : table
}

export function formatChanges({ before, after, isCompared, changes }: Comparison): string {
  const since = `since ${formatTime(after.sinceMs)} (${after.traces} traces, and ${before.traces} before)`
  if (!isCompared) return `Too few traces to tell what changed ${since}.\n`
  if (changes.length === 0) return `Nothing changed ${since}.\n`
  return textLines([
    `What changed ${since}:`,
    ...changes.map(({ sentence, traceId }, i) => `${i + 1}. ${sentence} Trace: ${traceId}`),
  ])
}

export function formatServiceMap(links: readonly ServiceLink[]): string {
  if (links.length === 0) return 'no service is known to have called another\n'
  const rows = links.map(({ from, to, calls, failed, p50Ms }) => [
    from,
    to,
    calls,
    failed,
    formatDurationMs(p50Ms),
  ])
  return formatTable([['FROM', 'TO', 'CALLS', 'FAILED', 'P50'], ...rows])
}
