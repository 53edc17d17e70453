import type { World } from '../../core/contracts/world.ts'
import type { PolicyLimit } from './rate-limit.ts'

/** A rate limiter's decision about one call. */
export interface Allowance {
  /** Milliseconds to wait before trying again, or 0 if the call is allowed. */
  readonly waitMs: number
  /** How many more calls the limit allows now, as far as this process knows. */
  readonly left: number
}

/** A standalone rate limiter, such as for a server's incoming requests. */
export class CallLimit {
  readonly #world: Pick<World, 'clock'>
  readonly #limit: PolicyLimit

  constructor(world: Pick<World, 'clock'>, limit: PolicyLimit) {
    this.#world = world
    this.#limit = limit
  }

  /**
   * Consumes one call from the limit if it is available. Each key has its own limit.
   * @throws `invalid-argument` if a shared limit cannot store the key.
   */
  async take(key?: string): Promise<Allowance> {
    const { clock } = this.#world
    const tokens = this.#limit.of(key)
    for (;;) {
      const waitMs = tokens.take(clock.monotonicMs())
      const asked = waitMs > 0 ? tokens.ask?.(clock.monotonicMs()) : undefined
      if (asked === undefined) return { waitMs, left: waitMs > 0 ? 0 : tokens.left(clock.monotonicMs()) }
      await asked
    }
  }

  /**
   * Synchronous version of `take`. Returns 0 if the call is allowed, or else the milliseconds to wait. A
   * shared limit rejects a key until it has loaded it, and may then overshoot by `aloneShare`.
   */
  tryTake(key?: string): number {
    const nowMs = this.#world.clock.monotonicMs()
    const tokens = this.#limit.of(key)
    const waitMs = tokens.take(nowMs)
    if (waitMs === 0 || tokens.borrow?.(nowMs) === true) return 0
    void tokens.ask?.(nowMs)
    return waitMs
  }
}
