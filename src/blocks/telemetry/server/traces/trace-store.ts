import type { Clock } from '../../../../core/contracts/world.ts'
import { SlowThreshold } from '../../tracing/slow-threshold.ts'
import type { Span } from '../../tracing/span.ts'
import { aboutOf, summaryOf, type TraceSummary } from './trace-summary.ts'

export interface TraceStoreOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** The estimated memory that the spans may use. Default: 64 MiB. */
  readonly bytesMax?: number
  /** How long a trace is kept after its first span has arrived. Default: a day. */
  readonly maxAgeMs?: number
}

/** A trace search. An absent field matches all traces. */
export interface TraceQuestion {
  /** One span must match all of `service`, `operation` and `attribute`. */
  readonly service?: string | undefined
  /** Text to find in a span's name or subject. */
  readonly operation?: string | undefined
  /** `NAME=VALUE`, or `NAME` with any value. */
  readonly attribute?: string | undefined
  /** `failed` means that some span failed. `remarkable` also includes traces that were slow for their name. */
  readonly outcome?: 'succeeded' | 'failed' | 'remarkable' | undefined
  /** The range of the whole trace's duration. */
  readonly durationMsMin?: number | undefined
  readonly durationMsMax?: number | undefined
  /** The range of the trace's start, in milliseconds since 1970. */
  readonly sinceMs?: number | undefined
  readonly untilMs?: number | undefined
  readonly limit: number
}

interface StoredTrace {
  readonly spans: Map<string, Span>
  readonly arrivedMs: number
  /** Whether the trace was picked by its arrival time alone, as an unbiased sample of what is usual. */
  readonly isBaseline: boolean
  bytes: number
  summary: TraceSummary | undefined
}

/** A group of traces by id, in the order in which they will be evicted. */
interface Tier {
  readonly traces: Map<string, StoredTrace>
  bytes: number
}

const defaults = { bytesMax: 64 * 1_024 * 1_024, maxAgeMs: 24 * 3_600_000 }
/** The most spans of one trace. Later ones are dropped. */
const maxSpansPerTrace = 10_000
/** This fraction of the memory is reserved for traces that are neither slow nor failed. */
const ordinaryShare = 0.25
/** The fraction of arriving traces that count as slow. It is large, since many are sent because they are slow. */
const slowShare = 0.1
/** Evicted baseline traces are kept in this much extra memory, as a fraction of the limit. */
const baselineShare = 0.125
const baselineEveryMs = 300

/** Keeps a node's traces in memory. It evicts whole traces, oldest first, and keeps failed and slow ones longer. */
export class TraceStore {
  readonly #options: Required<TraceStoreOptions>
  readonly #slow = new SlowThreshold(slowShare)
  readonly #ordinary: Tier = { traces: new Map(), bytes: 0 }
  readonly #remarkable: Tier = { traces: new Map(), bytes: 0 }
  readonly #baseline: Tier = { traces: new Map(), bytes: 0 }
  #baselineDueMs = -Infinity
  /** Evictions have reached this arrival time, so the earlier traces that remain are mostly slow or failed. */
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

  /** Adds spans. A span that arrives twice is kept once. */
  add(spans: readonly Span[]): void {
    // Copy the spans: a string sliced from a longer text would keep all of that text in memory, uncounted.
    for (const span of structuredClone(spans)) this.#add(span)
    this.#makeRoom()
  }

  /** Returns a trace's spans, or none if the trace is unknown. */
  get(traceId: string): readonly Span[] {
    this.#makeRoom()
    const trace = this.#remarkable.traces.get(traceId) ?? this.#ordinary.traces.get(traceId)
    return [...(trace?.spans.values() ?? [])]
  }

  /** Returns the newest matching traces, newest first. */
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
      .filter((trace) => (trace.isBaseline || trace.arrivedMs > this.#thinnedMs) && matches(question, trace))
    const step = Math.max(1, found.reduce((sum, { spans }) => sum + spans.size, 0) / maxSpans)
    return found.filter((_, i) => i % step < 1).flatMap(({ spans }) => [...spans.values()])
  }

  get #bytes(): number {
    return this.#ordinary.bytes + this.#remarkable.bytes
  }

  #add(span: Span): void {
    const { traceId, spanId } = span
    const isKnownRemarkable = this.#remarkable.traces.has(traceId)
    const tier = isKnownRemarkable ? this.#remarkable : this.#ordinary
    const trace = tier.traces.get(traceId) ?? this.#begin(traceId)
    if (trace.spans.has(spanId)) return
    if (trace.spans.size >= maxSpansPerTrace) {
      this.#leftOut += 1
      return
    }
    const bytes = bytesOf(span)
    trace.spans.set(spanId, span)
    trace.summary = undefined
    trace.bytes += bytes
    tier.bytes += bytes
    // Ask for every root span, so that the threshold learns what is usual.
    const isSlow = span.parentId === undefined && this.#slow.isSlow(span.name, span.durationMs)
    if (!isKnownRemarkable && (isSlow || span.error !== undefined)) this.#keepLonger(traceId, trace)
  }

  #begin(traceId: string): StoredTrace {
    const arrivedMs = this.#options.clock.monotonicMs()
    const isBaseline = arrivedMs >= this.#baselineDueMs
    if (isBaseline) this.#baselineDueMs = arrivedMs + baselineEveryMs
    const trace: StoredTrace = { spans: new Map(), arrivedMs, isBaseline, bytes: 0, summary: undefined }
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
    for (const tier of [this.#ordinary, this.#remarkable, this.#baseline])
      for (const [traceId, { arrivedMs }] of tier.traces) {
        if (arrivedMs > oldestMs) break
        remove(tier, traceId)
      }
    while (this.#bytes > bytesMax) {
      const isOrdinaryNext = this.#ordinary.bytes > bytesMax * ordinaryShare || this.#remarkable.bytes === 0
      const tier = isOrdinaryNext ? this.#ordinary : this.#remarkable
      const [first = ''] = tier.traces.keys()
      const trace = tier.traces.get(first) as StoredTrace
      remove(tier, first)
      this.#thinnedMs = Math.max(this.#thinnedMs, trace.arrivedMs)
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

function remove(tier: Tier, traceId: string): void {
  tier.bytes -= tier.traces.get(traceId)?.bytes ?? 0
  tier.traces.delete(traceId)
}

/** Estimates a span's size in memory. */
function bytesOf({ name, error = '', attributes, links }: Span): number {
  let bytes = 400 + name.length + error.length + links.length * 150
  for (const [key, value] of Object.entries(attributes))
    bytes += 40 + key.length + (typeof value === 'string' ? value.length : 0)
  return bytes
}

function matches(question: TraceQuestion, trace: StoredTrace): boolean {
  trace.summary ??= summaryOf([...trace.spans.values()])
  return summaryMatches(question, trace.summary) && anySpanMatches(question, trace.spans)
}

function summaryMatches(question: TraceQuestion, { startMs, durationMs, failed }: TraceSummary): boolean {
  const { outcome, durationMsMin = 0, durationMsMax = Infinity, sinceMs = 0, untilMs = Infinity } = question
  if (outcome !== undefined && outcome !== 'remarkable' && outcome !== (failed > 0 ? 'failed' : 'succeeded'))
    return false
  if (durationMs < durationMsMin || durationMs > durationMsMax) return false
  return startMs >= sinceMs && startMs <= untilMs
}

function anySpanMatches(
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
