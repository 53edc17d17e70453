import { detached } from '../../../core/base/async-context.ts'
import { parseTraceparent } from '../../../core/contracts/trace-context.ts'
import type { Sampler } from '../../../core/contracts/tracing.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

/** A request that never ends must not keep the promise hooks on. */
const followedMsMax = 60_000
const unsampled = /^00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f][02468ace]$/

/** Decides at the start of a request. It follows the caller's decision, if there is one. */
export class HeadSampler implements Sampler {
  readonly hear: Sampler['hear']
  readonly #world: Pick<World, 'random' | 'timers'>
  readonly #share: number
  #skips: number

  constructor(world: Pick<World, 'random' | 'timers'>, share: number, hear: Sampler['hear']) {
    this.hear = hear
    this.#world = world
    this.#share = share
    this.#skips = this.#gap()
  }

  samples(traceparent: unknown): boolean {
    if (typeof traceparent === 'string') {
      if (unsampled.test(traceparent)) return false
      const caller = parseTraceparent(traceparent)
      if (caller !== undefined) return (caller.flags & 1) === 1
    }
    if (this.#share === 0 || this.#skips-- > 0) return false
    this.#skips = this.#gap()
    return true
  }

  limit(end: () => void): Timer {
    return detached(() => this.#world.timers.after(followedMsMax, end))
  }

  /** Geometric gaps equal an independent draw for each request, but cost an unsampled one only a decrement. */
  #gap(): number {
    return Math.floor(Math.log1p(-this.#world.random.float()) / Math.log1p(-this.#share))
  }
}
