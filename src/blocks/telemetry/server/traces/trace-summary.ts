import type { Described } from '../../../../core/block/operation.ts'
import type { Span } from '../../tracing/span.ts'
import type { traceSummary } from './span-form.ts'

/** The summary that a list of traces shows for each. */
export type TraceSummary = Described<typeof traceSummary>

/** Summarises a trace. `spans` must not be empty. */
export function summaryOf(spans: readonly Span[]): TraceSummary {
  const root = spans.find(({ parentId }) => parentId === undefined)
  const first = root ?? spans.reduce((a, b) => (b.startMs < a.startMs ? b : a))
  const startMs = spans.reduce((least, span) => Math.min(least, span.startMs), first.startMs)
  const endMs = spans.reduce((most, span) => Math.max(most, endOf(span)), 0)
  const failed = spans.filter(({ error }) => error !== undefined)
  const { traceId, name, service } = first
  const subject = aboutOf(first)
  // The span that failed first is the likeliest cause of the other failures.
  const error = failed.toSorted((a, b) => endOf(a) - endOf(b))[0]?.error
  return {
    traceId,
    name,
    service,
    ...(subject === undefined ? {} : { subject }),
    startMs,
    durationMs: root === undefined ? endMs - startMs : root.durationMs,
    services: [...new Set(spans.map((span) => span.service))].sort(),
    spans: spans.length,
    failed: failed.length,
    ...(error === undefined ? {} : { error }),
    hasRoot: root !== undefined,
  }
}

/** A span's subject, route or path, unless its name already contains that. */
export function aboutOf({ name, attributes }: Span): string | undefined {
  const { 'althing.subject': subject, 'http.route': route, 'url.path': path } = attributes
  const about = String(subject ?? route ?? path ?? '')
  return name.includes(about) ? undefined : about
}

function endOf({ startMs, durationMs }: Span): number {
  return startMs + durationMs
}

/** Merges the summaries of traces whose spans are on several nodes, and sorts them newest first. */
export function mergedSummaries(all: readonly TraceSummary[]): TraceSummary[] {
  const merged = new Map<string, TraceSummary>()
  for (const summary of all) {
    const other = merged.get(summary.traceId)
    merged.set(summary.traceId, other === undefined ? summary : joined(other, summary))
  }
  return [...merged.values()].sort((a, b) => b.startMs - a.startMs)
}

function joined(a: TraceSummary, b: TraceSummary): TraceSummary {
  const main = b.hasRoot ? b : a
  const startMs = Math.min(a.startMs, b.startMs)
  const endMs = Math.max(a.startMs + a.durationMs, b.startMs + b.durationMs)
  return {
    ...a,
    ...b,
    ...main,
    startMs,
    durationMs: main.hasRoot ? main.durationMs : endMs - startMs,
    services: [...new Set([...a.services, ...b.services])].sort(),
    spans: a.spans + b.spans,
    failed: a.failed + b.failed,
  }
}
