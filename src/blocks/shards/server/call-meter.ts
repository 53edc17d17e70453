import type { Clock } from '../../../core/contracts/world.ts'

const windowMs = 2_000

/** Counts calls, and reports their rate over the last two to four seconds. */
export class CallMeter {
  readonly #clock: Clock
  #total = 0
  #older: { readonly atMs: number; readonly total: number }
  #newer: { readonly atMs: number; readonly total: number }

  constructor(clock: Clock) {
    this.#clock = clock
    this.#older = this.#newer = { atMs: clock.monotonicMs(), total: 0 }
  }

  get total(): number {
    return this.#total
  }

  get perSecond(): number {
    const spanMs = this.#rotate() - this.#older.atMs
    return Math.round(((this.#total - this.#older.total) * 1_000) / Math.max(1_000, spanMs))
  }

  count(): void {
    this.#rotate()
    this.#total++
  }

  #rotate(): number {
    const nowMs = this.#clock.monotonicMs()
    const ageMs = nowMs - this.#newer.atMs
    if (ageMs < windowMs) return nowMs
    // All calls since the newer sample came within one window of it.
    this.#older = ageMs < 2 * windowMs ? this.#newer : { atMs: nowMs - windowMs, total: this.#total }
    this.#newer = { atMs: nowMs, total: this.#total }
    return nowMs
  }
}
