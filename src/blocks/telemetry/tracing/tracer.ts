import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { detached } from '../../../core/base/async-context.ts'
import type { TraceContext } from '../../../core/contracts/trace-context.ts'
import {
  abandonedAttribute,
  addSampler,
  operationsChannel,
  pollingAttribute,
  type TracedOperation,
} from '../../../core/contracts/tracing.ts'
import type { World } from '../../../core/contracts/world.ts'
import { bounded, textOf } from '../../../core/metrics/plain-fields.ts'
import { busyAttribute, measuredMs, waitAttributes } from '../analysis/bottleneck.ts'
import { exportedAttributes } from './exported-attributes.ts'
import { FewPerSecond } from './few-per-second.ts'
import { HeadSampler } from './head-sampler.ts'
import { KnownTraces } from './known-traces.ts'
import { LocalTrace, Place, type TraceHome } from './local-trace.ts'
import { LoopBlocks } from './loop-blocks.ts'
import { RandomIds } from './random-ids.ts'
import { SentRequests } from './sent-requests.ts'
import { SlowThreshold } from './slow-threshold.ts'
import type { Span, SpanLink } from './span.ts'

/** Of the traces, unless a program says otherwise. */
export const sampledShare = 0.1

/** A request that takes so many times the median of its name is an outlier. */
const outlierFactor = 5
/** The two clocks may differ by this much through rounding and scheduling alone. */
const maxDriftMs = 5
const outwaitMs = 1_000
const idleReadMs = 0.1

export interface TracerOptions {
  readonly world: Pick<World, 'clock' | 'random' | 'timers'>
  /** Name of the program, and of this process of it. */
  readonly service: string
  readonly instance: string
  /** Share of the traces that are kept whatever comes of them, the same ones in every process: 0..1. */
  readonly share: number
  /** Default `'tail'`. */
  readonly sampling?: 'head' | 'tail'
  /** Takes what is kept. */
  keep(spans: readonly Span[]): void
  /** This process keeps a trace for what came of it. The others that have a part in it should, too. */
  chosen(traceId: string): void
}

/**
 * Makes traces of the operations that all blocks publish. Tail sampling decides at the end, and keeps the sampled, the failed and the slowest.
 * Head sampling hears only sampled requests, and keeps them all. With several tracers in a process, an operation belongs to the one that was started first.
 */
export class Tracer implements TraceHome {
  readonly share: number
  readonly program: string
  readonly ids: RandomIds
  readonly #options: TracerOptions
  readonly #slow = new SlowThreshold()
  readonly #blocks: LoopBlocks
  readonly #sent: SentRequests
  readonly #known = new KnownTraces()
  readonly #median = new SlowThreshold(0.5, outlierFactor)
  /** Requests that are kept besides the sampled ones. */
  readonly #few = new FewPerSecond()
  readonly #outliers = new FewPerSecond()
  /** Wall time of the zero of the monotonic clock. */
  #originMs: number
  readonly #idle = { totalMs: 0, readMs: -Infinity }
  #removeSampler: (() => void) | undefined

  constructor(options: TracerOptions) {
    this.#options = options
    this.share = options.sampling === 'head' ? 1 : options.share
    this.program = `${options.service} (${options.instance})`
    const { clock, random } = options.world
    this.ids = new RandomIds(random)
    this.#sent = new SentRequests()
    this.#blocks = new LoopBlocks(options.world)
    this.#originMs = clock.wallMs() - clock.monotonicMs()
  }

  start(): void {
    const { world, sampling, share } = this.#options
    if (sampling === 'head') {
      const sampler = new HeadSampler(world, share, this.#listen)
      const remove = addSampler(sampler)
      this.#removeSampler = () => {
        remove()
        sampler.stop()
      }
    } else subscribe(operationsChannel, this.#listen)
    this.#sent.start()
    this.#blocks.start()
  }

  stop(): void {
    unsubscribe(operationsChannel, this.#listen)
    this.#removeSampler?.()
    this.#sent.stop()
    this.#blocks.stop()
  }

  /** Another process keeps this trace: its part here is kept too, ended or not. */
  choose(traceId: string): void {
    const trace = this.#known.get(traceId)
    if (trace === undefined || trace.isKept) return
    trace.isKept = true
    this.#flush(trace)
  }

  tell(trace: LocalTrace): void {
    // Those that are kept are told so with the id.
    if (!trace.isKept) this.#known.add(trace)
  }

  readonly #listen = (message: unknown): void => {
    const operation = message as TracedOperation
    const { context } = operation
    if (operation.outcome === undefined) {
      if (context === undefined) this.#begin(operation)
    } else if (context instanceof Place && context.trace.home === this && !context.isUnfinished)
      this.#end(operation, context)
  }

  #begin(operation: TracedOperation): void {
    const cause = operation.cause?.context
    // A loop or a timer that outlives its trace begins new ones, or that trace would never end.
    const above = cause instanceof Place && cause.trace.underWay > 0 ? cause : undefined
    // What such a loop asks of others by itself is its own upkeep.
    if (cause !== undefined && above === undefined && operation.kind === 'client') return
    const trace = above?.trace ?? this.#traceOf(operation)
    trace.underWay += 1
    if (operation.kind === 'client') trace.lastCall = operation
    const nowMs = this.#options.world.clock.monotonicMs()
    this.#blocks.began(nowMs)
    const startedMs = nowMs - (operation.earlierMs ?? 0)
    const place = new Place(trace, above, operation.remote, startedMs)
    place.idleMs = this.#idleMs(nowMs) - (operation.earlierMs ?? 0)
    operation.context = place
    operation.startedMs = startedMs
  }

  /** The loop's total idle time. Spans in quick succession share one reading. */
  #idleMs(nowMs: number): number {
    if (nowMs - this.#idle.readMs > idleReadMs) {
      this.#idle.readMs = nowMs
      this.#idle.totalMs = this.#options.world.clock.idleMs?.() ?? 0
    }
    return this.#idle.totalMs
  }

  #traceOf({ remote, kind }: TracedOperation): LocalTrace {
    const known = remote === undefined ? undefined : this.#known.get(remote.traceId)
    if (known !== undefined) return known
    const trace = new LocalTrace(this, remote)
    if (remote !== undefined) this.tell(trace)
    else if (!trace.isKept && kind === 'server') trace.isKept = this.#isAmongFew()
    return trace
  }

  /** Where few requests come, a sample of them would say little: the first ones of each second are kept. */
  #isAmongFew(): boolean {
    return this.share > 0 && this.#few.admits(this.#options.world.clock.monotonicMs())
  }

  #end(operation: TracedOperation, place: Place): void {
    const { trace } = place
    place.durationMs = this.#options.world.clock.monotonicMs() - place.startedMs
    place.idleMs = this.#idleMs(place.startedMs + place.durationMs) - place.idleMs
    this.#blocks.ended(place.startedMs + place.durationMs)
    trace.underWay -= 1
    if (!trace.isKept && this.#isRemarkable(operation, place)) {
      trace.isKept = true
      if (trace.isKnown) detached(() => this.#options.chosen(trace.id))
    }
    if (trace.isKept || trace.isKnown || trace.underWay > 0) {
      const isAdded = trace.add(operation, place)
      if (isAdded && trace.isKnown) this.#known.count(1)
      if (!isAdded) trace.dropped += 1
    }
    if (trace.underWay > 0) return place.above === undefined ? this.#outwait(operation, trace) : undefined
    if (trace.isKept) this.#flush(trace)
    else if (!trace.isKnown) trace.take()
  }

  /** A call that hangs, as on an exhausted pool, must not hide its request. If the request gave up, it is the likely cause. */
  #outwait({ outcome, attributes }: TracedOperation, trace: LocalTrace): void {
    const { lastCall } = trace
    if (!trace.isKept || lastCall === undefined || lastCall.outcome !== undefined) return
    const hanging = outcome === 'failed' || abandonedAttribute in attributes ? lastCall : undefined
    const record = (): void => {
      for (
        let open = hanging;
        open?.context instanceof Place && open.outcome === undefined;
        open = open.cause
      ) {
        if (open.context.isUnfinished) break
        open.context.isUnfinished = true
        this.#end(open, open.context)
      }
      this.#flush(trace)
    }
    detached(() => this.#options.world.timers.after(outwaitMs, record))
  }

  /** Only whole requests, and what was asked of others: a part that was slow or failed in one that did well matters to nobody. */
  #isRemarkable({ outcome, kind, name }: TracedOperation, { above, startedMs, durationMs }: Place): boolean {
    if (outcome === 'failed' && (above === undefined || kind !== 'internal')) return true
    if (above !== undefined) return false
    // After one incident, the slowest hundredth is so slow that it would hide the next.
    const isOutlier = kind === 'server' && this.#median.isSlow(name, durationMs)
    return this.#slow.isSlow(name, durationMs) || (isOutlier && this.#outliers.admits(startedMs + durationMs))
  }

  #flush(trace: LocalTrace): void {
    const ended = trace.take()
    if (trace.isKnown) this.#known.count(-ended.length)
    if (ended.length === 0 || ended.at(-1)?.attributes?.[pollingAttribute] === true) return
    this.#followWallClock()
    const spans = ended.map((operation) => this.#spanOf(operation))
    detached(() => this.#options.keep(spans))
  }

  /** The monotonic clock stands still while the machine sleeps, and the wall clock can be set. */
  #followWallClock(): void {
    const { clock } = this.#options.world
    const originMs = clock.wallMs() - clock.monotonicMs()
    if (Math.abs(originMs - this.#originMs) > maxDriftMs) this.#originMs = originMs
  }

  #spanOf(operation: TracedOperation): Span {
    const { name, kind = 'internal', cause, remote, error } = operation
    const { trace, spanId, above, startedMs, durationMs } = operation.context as Place
    const parentId = (above ?? remote)?.spanId
    // On Node.js 20, fields after a spread are many times slower.
    return {
      traceId: trace.id,
      spanId,
      name: bounded(name),
      kind,
      service: this.#options.service,
      instance: this.#options.instance,
      startMs: this.#originMs + startedMs,
      durationMs,
      attributes: this.#attributesOf(operation),
      links: linksOf(operation, above === undefined ? cause?.context : undefined),
      ...(parentId !== undefined && { parentId }),
      ...(operation.outcome === 'failed' && { error: bounded(textOf(error)) }),
    }
  }

  #attributesOf(operation: TracedOperation): Span['attributes'] {
    const { startedMs, durationMs, idleMs, above, trace, isUnfinished } = operation.context as Place
    const all = exportedAttributes(operation)
    const blocked = this.#blocks.between(startedMs, startedMs + durationMs)
    if (blocked !== '') all[waitAttributes.loop] ??= blocked
    if (durationMs >= measuredMs && this.#options.world.clock.idleMs !== undefined)
      all[busyAttribute] = Math.max(0, Math.round(10 * (durationMs - idleMs)) / 10)
    if (above === undefined && trace.dropped > 0) all['althing.spans.dropped'] = trace.dropped
    if (isUnfinished) all['althing.unfinished'] = true
    return all
  }
}

/** `left`: what began this one had ended, with its whole trace. */
function linksOf({ links = [] }: TracedOperation, left: TraceContext | undefined): readonly SpanLink[] {
  const all = left === undefined ? links : [left, ...links]
  return all.map(({ traceId, spanId }) => ({ traceId, spanId }))
}
