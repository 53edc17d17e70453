// Formats traces, latency reports and the service map as text for the CLI.
import { formatDurationMs } from '../../../../core/base/duration.ts'
import { formatList, formatTable } from '../../../../core/base/format-table.ts'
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
  return formatList(traces, 'no trace matches\n', {
    TRACE: 'traceId',
    BEGAN: ({ startMs }) => formatTime(startMs),
    TOOK: ({ durationMs }) => formatDurationMs(durationMs),
    SERVICE: 'service',
    OPERATION: ({ name, subject = '' }) => `${name} ${subject}`.trim(),
    SPANS: 'spans',
    ERROR: ({ error = '' }) => error,
  })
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
  const table = formatList(reports, 'no trace matches\n', {
    SERVICE: 'service',
    ROUTE: 'route',
    REQUESTS: ({ requests, isSampled }) => (isSampled ? `${requests}*` : requests),
    FAILED: 'failed',
    P50: ({ p50Ms }) => formatDurationMs(p50Ms),
    P99: ({ p99Ms }) => formatDurationMs(p99Ms),
    'THE SLOWEST': ({ slowest }) => slowest[0]?.sentence ?? '',
  })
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
  return formatList(links, 'no service is known to have called another\n', {
    FROM: 'from',
    TO: 'to',
    CALLS: 'calls',
    FAILED: 'failed',
    P50: ({ p50Ms }) => formatDurationMs(p50Ms),
  })
}
