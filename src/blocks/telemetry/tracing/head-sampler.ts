import { detached } from '../../../core/base/async-context.ts'
import { parseTraceparent } from '../../../core/contracts/trace-context.ts'
import type { Sampler } from '../../../core/contracts/tracing.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

/** A request that never ends must not keep the promise hooks on. */
const maxFollowedMs = 60_000
const maxRun = 32
/** Runs grow when they come faster than this, and shrink when they come slower. */
const cycleMs = { min: 100, max: 400 }
const unsampled = /^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f][02468ace]$/

/**
 * Decides at the start of a request. It follows the caller's decision, if there is one.
 * A busy process samples runs of consecutive requests. They overlap, so the promise hooks are on for a much shorter time.
 */
export class HeadSampler implements Sampler {
  readonly hear: Sampler['hear']
  readonly #world: Pick<World, 'clock' | 'random' | 'timers'>
  readonly #share: number
  /** Ends each sample that is still followed. */
  readonly #ends = new Set<() => void>()
  #skips = 0
  #run = 1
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

  /** The timers of unfinished requests would keep the process alive. */
  stop(): void {
    for (const end of this.#ends) end()
  }

  /** Each sampled request brings its own gap, so the length of a run does not change the share. */
  #planRun(): void {
    const nowMs = this.#world.clock.monotonicMs()
    if (nowMs - this.#plannedMs < cycleMs.min) this.#run = Math.min(2 * this.#run, maxRun)
    else this.#run = Math.max(1, Math.floor(this.#run * Math.min(1, cycleMs.max / (nowMs - this.#plannedMs))))
    this.#plannedMs = nowMs
    this.#leftInRun = this.#run
    this.#skips = 0
    for (let i = 0; i < this.#run; i++) this.#skips += this.#gap()
  }

  /** Geometric gaps equal an independent draw for each request, but cost an unsampled one only a decrement. */
  #gap(): number {
    return Math.floor(Math.log1p(-this.#world.random.float()) / Math.log1p(-this.#share))
  }
}
