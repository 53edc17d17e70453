import type { Clock } from '../../../core/contracts/world.ts'
import { HybridClock, type HybridTimestamp, hybridWallMs } from '../../../protocols/clocks/hybrid-clock.ts'

// The hybrid clock that the members of a replicated cache share. It starts from the wall clock, runs by the monotonic
// one, and jumps forward to the latest time that another member sends. So it never goes back, steps of a wall clock
// do not move it, and an entry that has expired for one member has expired for all that hear from it.
export class GroupClock {
  readonly #clock: Clock
  readonly #hybrid = new HybridClock({ maxSkewMs: 2 ** 47 })
  #offsetMs: number
  /** True once the time has been used, or taken from the group. Until then, a wrong wall clock here does no harm. */
  #isSettled = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#offsetMs = clock.wallMs() - clock.monotonicMs()
  }

  nowMs(): number {
    return this.#clock.monotonicMs() + this.#offsetMs
  }

  /** Returns the timestamp for a write. */
  tick(): HybridTimestamp {
    this.#isSettled = true
    return this.#hybrid.now(this.nowMs())
  }

  /** The time to send to other members, or 0n if it is not settled yet. */
  shown(): HybridTimestamp {
    return this.#isSettled ? this.tick() : 0n
  }

  /** The timestamp of `ms` ago, or 0n if the time is not settled yet. */
  ago(ms: number): HybridTimestamp {
    return this.#isSettled ? BigInt(Math.max(0, Math.floor(this.nowMs() - ms))) << 16n : 0n
  }

  hear(remote: HybridTimestamp): void {
    if (remote === 0n) return
    const aheadMs = hybridWallMs(remote) - this.nowMs()
    if (aheadMs > 0 || !this.#isSettled) this.#offsetMs += aheadMs
    this.#isSettled = true
    this.#hybrid.receive(remote, this.nowMs())
  }
}
