import type { Clock } from '../../../../core/contracts/world.ts'
import { SlowThreshold } from '../../tracing/slow-threshold.ts'
import type { Span } from '../../tracing/span.ts'
import { aboutOf, summaryOf, type TraceSummary } from './trace-summary.ts'

export interface TraceStoreOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** Memory for spans, as estimated (default 64 MiB). */
  readonly bytesMax?: number
  /** Traces leave so long after their first span has come (default a day). */
  readonly maxAgeMs?: number
}

/** What is looked for; absent fields match all. */
export interface TraceQuestion {
  /** With `operation` and `attribute`: one span has all of them. */
  readonly service?: string | undefined
  /** Part of a span's name, or of what it is about. */
  readonly operation?: string | undefined
  /** `NAME=VALUE`, or `NAME` with any value. */
  readonly attribute?: string | undefined
  /** `failed`: some operation in it did. `remarkable`: that, or it was slow for its name. */
  readonly outcome?: 'succeeded' | 'failed' | 'remarkable' | undefined
  /** Of the whole trace. */
  readonly durationMsMin?: number | undefined
  readonly durationMsMax?: number | undefined
  /** When it began, in milliseconds since 1970. */
  readonly sinceMs?: number | undefined
  readonly untilMs?: number | undefined
  readonly limit: number
}

interface StoredTrace {
  readonly spans: Map<string, Span>
  readonly cameMs: number
  /** Picked by its time of arrival alone, to show later what was usual. */
  readonly isBaseline: boolean
  bytes: number
  summary: TraceSummary | undefined
}

/** Traces by id, in the order in which they leave. */
interface Shelf {
  readonly traces: Map<string, StoredTrace>
  bytes: number
}

const defaults = { bytesMax: 64 * 1_024 * 1_024, maxAgeMs: 24 * 3_600_000 }
/** Of one trace; what comes after them is left out. */
const spansMax = 10_000
/** Of the memory, this share is for traces that are neither slow nor failed, however many of the others come. */
const ordinaryShare = 0.25
/** Of the traces that come, so many count as slow: most of the slow ones are sent for being slow, so they are no small part. */
const slowShare = 0.1
/** Baseline traces that have lost their place get this much more memory. */
const baselineShare = 0.125
const baselineEveryMs = 300

/** Traces in memory. Whole traces leave, the first that came first; failed and slow ones stay longer than the others. */
export class TraceStore {
  readonly #options: Required<TraceStoreOptions>
  readonly #slow = new SlowThreshold(slowShare)
  readonly #ordinary: Shelf = { traces: new Map(), bytes: 0 }
  readonly #remarkable: Shelf = { traces: new Map(), bytes: 0 }
  readonly #baseline: Shelf = { traces: new Map(), bytes: 0 }
  #baselineDueMs = -Infinity
  /** Of the traces that came up to then, mostly the slow and failed ones are left. */
  #thinnedMs = -Infinity
  #leftOut = 0

  constructor({ clock, bytesMax, maxAgeMs }: TraceStoreOptions) {
    this.#options = {
      clock,
      bytesMax: bytesMax ?? defaults.bytesMax,
      maxAgeMs: maxAgeMs ?? defaults.maxAgeMs,
    }
  }

  get stats(): { readonly traces: number; readonly bytes: number; readonly leftOut: number } {
    const traces = this.#ordinary.traces.size + this.#remarkable.traces.size
    return { traces, bytes: this.#bytes, leftOut: this.#leftOut }
  }

  /** A span that comes again is kept once. */
  add(spans: readonly Span[]): void {
    // A string that was cut from a message or a longer text keeps all of that in memory, uncounted. A copy does not.
    for (const span of structuredClone(spans)) this.#add(span)
    this.#makeRoom()
  }

  /** Empty where there is no such trace. */
  get(traceId: string): readonly Span[] {
    this.#makeRoom()
    const trace = this.#remarkable.traces.get(traceId) ?? this.#ordinary.traces.get(traceId)
    return [...(trace?.spans.values() ?? [])]
  }

  /** The newest that match, newest first. */
  find(question: TraceQuestion): TraceSummary[] {
    this.#makeRoom()
    const found: TraceSummary[] = []
    const { outcome } = question
    for (const { traces } of outcome === 'remarkable'
      ? [this.#remarkable]
      : [this.#ordinary, this.#remarkable])
      for (const trace of traces.values())
        if (matches(question, trace)) found.push(trace.summary as TraceSummary)
    return found.sort((a, b) => b.startMs - a.startMs).slice(0, question.limit)
  }

  /** The spans of matching traces, spread evenly over the window, whatever their outcome. */
  sample(question: TraceQuestion, maxSpans: number): Span[] {
    const found = [this.#baseline, this.#ordinary, this.#remarkable]
      .flatMap(({ traces }) => [...traces.values()])
      .filter((trace) => (trace.isBaseline || trace.cameMs > this.#thinnedMs) && matches(question, trace))
    const step = Math.max(1, found.reduce((sum, { spans }) => sum + spans.size, 0) / maxSpans)
    return found.filter((_, i) => i % step < 1).flatMap(({ spans }) => [...spans.values()])
  }

  get #bytes(): number {
    return this.#ordinary.bytes + this.#remarkable.bytes
  }

  #add(span: Span): void {
    const { traceId, spanId } = span
    const isKnownRemarkable = this.#remarkable.traces.has(traceId)
    const shelf = isKnownRemarkable ? this.#remarkable : this.#ordinary
    const trace = shelf.traces.get(traceId) ?? this.#begin(traceId)
    if (trace.spans.has(spanId)) return
    if (trace.spans.size >= spansMax) {
      this.#leftOut += 1
      return
    }
    const bytes = bytesOf(span)
    trace.spans.set(spanId, span)
    trace.summary = undefined
    trace.bytes += bytes
    shelf.bytes += bytes
    // Asked of each first operation, so that it learns what is usual.
    const isSlow = span.parentId === undefined && this.#slow.isSlow(span.name, span.durationMs)
    if (!isKnownRemarkable && (isSlow || span.error !== undefined)) this.#keepLonger(traceId, trace)
  }

  #begin(traceId: string): StoredTrace {
    const cameMs = this.#options.clock.monotonicMs()
    const isBaseline = cameMs >= this.#baselineDueMs
    if (isBaseline) this.#baselineDueMs = cameMs + baselineEveryMs
    const trace: StoredTrace = { spans: new Map(), cameMs, isBaseline, bytes: 0, summary: undefined }
    this.#ordinary.traces.set(traceId, trace)
    return trace
  }

  #keepLonger(traceId: string, trace: StoredTrace): void {
    remove(this.#ordinary, traceId)
    this.#remarkable.traces.set(traceId, trace)
    this.#remarkable.bytes += trace.bytes
  }

  #makeRoom(): void {
    const { clock, bytesMax, maxAgeMs } = this.#options
    const oldestMs = clock.monotonicMs() - maxAgeMs
    for (const shelf of [this.#ordinary, this.#remarkable, this.#baseline])
      for (const [traceId, { cameMs }] of shelf.traces) {
        if (cameMs > oldestMs) break
        remove(shelf, traceId)
      }
    while (this.#bytes > bytesMax) {
      const isOrdinaryNext = this.#ordinary.bytes > bytesMax * ordinaryShare || this.#remarkable.bytes === 0
      const shelf = isOrdinaryNext ? this.#ordinary : this.#remarkable
      const [first = ''] = shelf.traces.keys()
      const trace = shelf.traces.get(first) as StoredTrace
      remove(shelf, first)
      this.#thinnedMs = Math.max(this.#thinnedMs, trace.cameMs)
      if (!trace.isBaseline || this.#baseline.traces.has(first)) continue
      this.#baseline.traces.set(first, trace)
      this.#baseline.bytes += trace.bytes
    }
    for (const traceId of this.#baseline.traces.keys()) {
      if (this.#baseline.bytes <= bytesMax * baselineShare) break
      remove(this.#baseline, traceId)
    }
  }
}

function remove(shelf: Shelf, traceId: string): void {
  shelf.bytes -= shelf.traces.get(traceId)?.bytes ?? 0
  shelf.traces.delete(traceId)
}

/** About what a span takes in memory. */
function bytesOf({ name, error = '', attributes, links }: Span): number {
  let bytes = 400 + name.length + error.length + links.length * 150
  for (const [key, value] of Object.entries(attributes))
    bytes += 40 + key.length + (typeof value === 'string' ? value.length : 0)
  return bytes
}

function matches(question: TraceQuestion, trace: StoredTrace): boolean {
  trace.summary ??= summaryOf([...trace.spans.values()])
  return isMeant(question, trace.summary) && hasMeant(question, trace.spans)
}

function isMeant(question: TraceQuestion, { startMs, durationMs, failed }: TraceSummary): boolean {
  const { outcome, durationMsMin = 0, durationMsMax = Infinity, sinceMs = 0, untilMs = Infinity } = question
  if (outcome !== undefined && outcome !== 'remarkable' && outcome !== (failed > 0 ? 'failed' : 'succeeded'))
    return false
  if (durationMs < durationMsMin || durationMs > durationMsMax) return false
  return startMs >= sinceMs && startMs <= untilMs
}

function hasMeant(
  { service, operation, attribute }: TraceQuestion,
  spans: ReadonlyMap<string, Span>,
): boolean {
  if (service === undefined && operation === undefined && attribute === undefined) return true
  const [key = '', ...rest] = attribute?.split('=') ?? []
  const value = attribute?.includes('=') === true ? rest.join('=') : undefined
  for (const span of spans.values()) {
    if (service !== undefined && span.service !== service) continue
    if (operation !== undefined && !`${span.name} ${aboutOf(span) ?? ''}`.includes(operation)) continue
    if (attribute === undefined) return true
    const own = Object.hasOwn(span.attributes, key) ? span.attributes[key] : undefined
    if (own !== undefined && (value === undefined || String(own) === value)) return true
  }
  return false
}
