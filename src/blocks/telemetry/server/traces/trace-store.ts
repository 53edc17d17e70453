import type { Clock } from '../../../../core/contracts/world.ts'
import { SlowThreshold } from '../../tracing/slow-threshold.ts'
import type { Span } from '../../tracing/span.ts'
import type { TraceQuestion } from './span-form.ts'
import { aboutOf, summaryOf, type TraceSummary } from './trace-summary.ts'

export interface TraceStoreOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** The estimated memory that the spans may use. Default: 64 MiB. */
  readonly bytesMax?: number
  /** How long a trace is kept after its first span has arrived. Default: a day. */
  readonly maxAgeMs?: number
}

interface StoredTrace {
  readonly spans: Map<string, Span>
  readonly arrivedMs: number
  /** Whether the trace was picked by its arrival time alone, as an unbiased sample of what is usual. */
  readonly isBaseline: boolean
  bytes: number
  /** Computed on demand, and cleared when a span arrives. */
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
/** One arriving trace in each such interval becomes a baseline trace. */
const baselineEveryMs = 300

/** Keeps a node's traces in memory. It evicts whole traces, oldest first, and keeps failed and slow ones longer. */
export class TraceStore {
  readonly #options: Required<TraceStoreOptions>
  readonly #slow = new SlowThreshold(slowShare)
  readonly #ordinary: Tier = { traces: new Map(), bytes: 0 }
  /** The failed and the slow traces. */
  readonly #remarkable: Tier = { traces: new Map(), bytes: 0 }
  /** The evicted traces that have `isBaseline`. Only `sample` reads them. */
  readonly #baseline: Tier = { traces: new Map(), bytes: 0 }
  #baselineDueMs = -Infinity
  /** Evictions have reached this arrival time, so the earlier traces that remain are mostly slow or failed. */
  #evictedUntilMs = -Infinity
  /** The spans dropped because their trace was full. */
  #leftOut = 0

  constructor({ clock, bytesMax = defaults.bytesMax, maxAgeMs = defaults.maxAgeMs }: TraceStoreOptions) {
    this.#options = { clock, bytesMax, maxAgeMs }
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
    const tiers = question.outcome === 'remarkable' ? [this.#remarkable] : [this.#ordinary, this.#remarkable]
    for (const { traces } of tiers)
      for (const trace of traces.values())
        if (matches(question, trace)) found.push(trace.summary as TraceSummary)
    return found.sort((a, b) => b.startMs - a.startMs).slice(0, question.limit)
  }

  /** The spans of matching traces, spread evenly over the window, whatever their outcome. */
  sample(question: TraceQuestion, maxSpans: number): Span[] {
    const found = [this.#baseline, this.#ordinary, this.#remarkable]
      .flatMap(({ traces }) => [...traces.values()])
      .filter(
        (trace) => (trace.isBaseline || trace.arrivedMs > this.#evictedUntilMs) && matches(question, trace),
      )
    // Take every `step`th trace, so that about `maxSpans` spans remain.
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
    insert(this.#remarkable, traceId, trace)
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
      this.#evictedUntilMs = Math.max(this.#evictedUntilMs, trace.arrivedMs)
      if (trace.isBaseline && !this.#baseline.traces.has(first)) insert(this.#baseline, first, trace)
    }
    for (const traceId of this.#baseline.traces.keys()) {
      if (this.#baseline.bytes <= bytesMax * baselineShare) break
      remove(this.#baseline, traceId)
    }
  }
}

function insert(tier: Tier, traceId: string, trace: StoredTrace): void {
  tier.traces.set(traceId, trace)
  tier.bytes += trace.bytes
}

function remove(tier: Tier, traceId: string): void {
  tier.bytes -= tier.traces.get(traceId)?.bytes ?? 0
  tier.traces.delete(traceId)
}

/** Estimates a span's size in memory. */
function bytesOf({ name, error = '', attributes, links }: Span): number {
  // The numbers are the rough overhead of a span, a link and an attribute.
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

/** One span must meet all three conditions. `attribute` is `NAME=VALUE`, or `NAME` for any value. */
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
