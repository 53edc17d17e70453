import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { Clock } from '../../core/contracts/world.ts'

/** What an ID generator does when the system clock moves backwards. */
export type OnUuidClockBack = 'borrow' | 'restart' | 'throw'

/** The last millisecond that a UUID version 7 or a ULID can hold. It is in the year 10889. */
const maxUuidTime = 2 ** 48 - 1

/** The timestamp of UUIDs and ULIDs, in milliseconds. It never goes back, unless `onClockBack` is `'restart'`. */
export class MonotonicTime {
  readonly #clock: Clock
  readonly #onClockBack: OnUuidClockBack
  #last = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, onClockBack: OnUuidClockBack = 'borrow') {
    if (!['borrow', 'restart', 'throw'].includes(onClockBack))
      throw invalidArgument('onClockBack', onClockBack, "'borrow', 'restart' or 'throw'")
    this.#clock = clock
    this.#onClockBack = onClockBack
  }

  get last(): number {
    return this.#last
  }

  /** Reads the clock. Returns true if {@link last} has changed. */
  advance(): boolean {
    const now = Math.floor(this.#clock.wallMs())
    if (now > this.#last) return this.#enter(now)
    if (now === this.#last || this.#onClockBack === 'borrow') return false
    if (this.#onClockBack === 'restart') return this.#enter(now)
    const backMs = this.#last - now
    throw refusal(
      'unavailable',
      `the clock stepped back by ${backMs} ms; no IDs are generated until it catches up`,
      { cause: 'clock-back', backMs },
    )
  }

  /** Moves to the next millisecond, ahead of the clock, because the current one has no IDs left. */
  borrow(): void {
    this.#enter(this.#last + 1)
  }

  #enter(time: number): true {
    if (time < 0 || time > maxUuidTime)
      throw new AlthingError(
        'unavailable',
        `the clock reads ${time} ms since 1970, beyond the largest ID timestamp, 2^48 - 1`,
        { outcome: 'none', retryable: false, details: { cause: 'clock-out-of-range' } },
      )
    this.#last = time
    return true
  }
}
