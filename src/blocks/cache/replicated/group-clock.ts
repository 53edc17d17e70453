import type { Clock } from '../../../core/contracts/world.ts'
import { HybridClock, type HybridTimestamp, hybridWallMs } from '../../../protocols/clocks/hybrid-clock.ts'

/**
 * Hybrid time that the members of a cache have in common. It begins as the wall clock's, runs by the steady one, and is set forward to the latest that another member shows. So it never goes back, no step of a wall clock moves it,
 * and what has expired for one member has expired for all that hear from it.
 */
export class GroupClock {
  readonly #clock: Clock
  readonly #hybrid = new HybridClock({ maxSkewMs: 2 ** 47 })
  #offsetMs: number
  /** Whether the time is already the group's, or was used. Until then a wrong wall clock here does nobody harm. */
  #isSettled = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#offsetMs = clock.wallMs() - clock.monotonicMs()
  }

  nowMs(): number {
    return this.#clock.monotonicMs() + this.#offsetMs
  }

  /** The time of a write. */
  tick(): HybridTimestamp {
    this.#isSettled = true
    return this.#hybrid.now(this.nowMs())
  }

  /** For others to hear; 0n: this member has no say yet. */
  shown(): HybridTimestamp {
    return this.#isSettled ? this.tick() : 0n
  }

  /** The last timestamp of `ms` ago; 0n while this member has no say. */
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
