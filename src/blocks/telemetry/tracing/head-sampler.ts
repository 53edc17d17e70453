import { detached } from '../../../core/base/async-context.ts'
import { parseTraceparent } from '../../../core/contracts/trace-context.ts'
import type { Sampler } from '../../../core/contracts/tracing.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

/** A sampled request is traced for at most this long, so one that never ends cannot keep promise hooks on. */
const maxFollowedMs = 60_000
/** The most consecutive requests that are sampled together. */
const maxRun = 32
/** Runs get longer if they come less than `min` apart, and shorter if they come more than `max` apart. */
const cycleMs = { min: 100, max: 400 }
/** Matches a `traceparent` header whose "sampled" flag is off. */
const unsampled = /^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f][02468ace]$/

/**
 * Decides at the start of a request whether to trace it, and follows the caller's decision if there is one. A busy
 * process samples runs of consecutive requests. These overlap, so the costly promise hooks are on for much less time.
 */
export class HeadSampler implements Sampler {
  readonly hear: Sampler['hear']
  readonly #world: Pick<World, 'clock' | 'random' | 'timers'>
  readonly #share: number
  /** The functions that stop tracing the sampled requests in flight. */
  readonly #ends = new Set<() => void>()
  /** How many requests to pass over before the next run. */
  #skips = 0
  #runLength = 1
  #leftInRun = 0
  #plannedMs = -Infinity

  constructor(world: Pick<World, 'clock' | 'random' | 'timers'>, share: number, hear: Sampler['hear']) {
    this.hear = hear
    this.#world = world
    this.#share = share
    this.#planRun()
  }

  samples(traceparent: unknown): boolean {
    if (typeof traceparent === 'string') {
      if (unsampled.test(traceparent)) return false
      const caller = parseTraceparent(traceparent)
      if (caller !== undefined) return (caller.flags & 1) === 1
    }
    if (this.#share === 0 || this.#skips-- > 0) return false
    if (--this.#leftInRun === 0) this.#planRun()
    return true
  }

  /** Calls `end` if a sampled request takes too long, or the sampler stops. Cancel the result when the request ends. */
  limit(end: () => void): Timer {
    const timer = detached(() => this.#world.timers.after(maxFollowedMs, end))
    this.#ends.add(end)
    return {
      cancel: () => {
        this.#ends.delete(end)
        timer.cancel()
      },
    }
  }

  /** Stops tracing the unfinished requests, whose timers would keep the process alive. */
  stop(): void {
    for (const end of this.#ends) end()
  }

  /** Plans the next run. Each of its requests adds one gap of skipped requests, so the sampled share stays the same. */
  #planRun(): void {
    const nowMs = this.#world.clock.monotonicMs()
    const elapsedMs = nowMs - this.#plannedMs
    const factor = elapsedMs < cycleMs.min ? 2 : Math.min(1, cycleMs.max / elapsedMs)
    this.#runLength = Math.min(maxRun, Math.max(1, Math.floor(this.#runLength * factor)))
    this.#plannedMs = nowMs
    this.#leftInRun = this.#runLength
    this.#skips = 0
    for (let i = 0; i < this.#runLength; i++) this.#skips += this.#gap()
  }

  /** Draws how many requests lie between two sampled ones. This is cheaper than a draw for each request. */
  #gap(): number {
    return Math.floor(Math.log1p(-this.#world.random.float()) / Math.log1p(-this.#share))
  }
}
