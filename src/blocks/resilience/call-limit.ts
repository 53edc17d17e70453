import type { World } from '../../core/contracts/world.ts'
import type { PolicyLimit } from './rate-limit.ts'

export interface Allowance {
  /** 0: the call may be made. Else milliseconds until it is worth trying again. */
  readonly waitMs: number
  /** Further calls that would fit now, as far as this instance knows. */
  readonly left: number
}

/** A rate limit by itself, for calls that others make: of the clients of a server, say. */
export class CallLimit {
  readonly #world: Pick<World, 'clock'>
  readonly #limit: PolicyLimit

  constructor(world: Pick<World, 'clock'>, limit: PolicyLimit) {
    this.#world = world
    this.#limit = limit
  }

  /** Takes a call if there is one. Each key has a limit of its own. Rejects with `invalid-argument` where a shared limit cannot store the key. */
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

  /** Answers at once: 0 if the call was taken, else the milliseconds to wait. A shared limit refuses until it has read the key once, and then runs up to `aloneShare` ahead of the store. */
  tryTake(key?: string): number {
    const nowMs = this.#world.clock.monotonicMs()
    const tokens = this.#limit.of(key)
    const waitMs = tokens.take(nowMs)
    if (waitMs === 0 || tokens.borrow?.(nowMs) === true) return 0
    void tokens.ask?.(nowMs)
    return waitMs
  }
}
