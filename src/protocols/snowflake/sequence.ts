import { composeSnowflake, type SnowflakeLayout } from './layout.ts'

/** What an ID generator does when the system clock moves backwards. */
export type OnClockBack = 'wait' | 'borrow' | 'throw'

/** Why no ID can be issued now. Times are in milliseconds. */
export type Refusal =
  /** A burst has pushed the IDs' time `maxAheadMs` ahead of the clock. */
  | { readonly kind: 'ahead'; readonly waitMs: number }
  /** The clock stepped back by `backMs`. */
  | { readonly kind: 'clock-back'; readonly backMs: number }
  /** The ID's time would be beyond the window that this worker has reserved. */
  | { readonly kind: 'window'; readonly time: number }
  /** The clock is before the layout's epoch, or after its last timestamp. */
  | { readonly kind: 'out-of-range'; readonly time: number }

export interface SequenceOptions {
  readonly layout: SnowflakeLayout
  readonly onClockBack: OnClockBack
  /** How far the IDs' time may run ahead of the clock: in a burst, and with `borrow` after the clock steps back. */
  readonly maxAheadMs: number
}

/** The times `from <= time < until` that one process has reserved for a worker ID, in ms since the layout's epoch. */
export interface IdWindow {
  readonly from: number
  readonly until: number
}

/**
 * Generates one worker's Snowflake IDs in order, as a pure state machine. Each call passes the time.
 *
 * IDs only grow, and each one's time is inside the current window. So two generators whose windows for a worker ID do
 * not overlap never issue the same ID, whatever their clocks show.
 *
 * When a millisecond's sequence runs out, it borrows the next one, up to `maxAheadMs` ahead of the clock. So a loop
 * makes up for a short pause, and averages 2^sequenceBits IDs per millisecond.
 */
export class SnowflakeSequence {
  readonly #options: SequenceOptions
  readonly #node: { readonly datacentre: number; worker: number }
  readonly #maxSequence: number
  readonly #timeEnd: number
  /** The time and sequence of the last ID. `#sequence` is at its maximum if no ID was issued at `#time`. */
  #time = -1
  #sequence: number
  #id = -1n
  #until = 0
  /** The latest time that the clock has shown. */
  #maxClock = Number.NEGATIVE_INFINITY
  #refusal: Refusal = { kind: 'window', time: 0 }

  constructor(options: SequenceOptions, datacentre: number) {
    this.#options = options
    this.#node = { datacentre, worker: 0 }
    this.#maxSequence = 2 ** options.layout.sequenceBits - 1
    this.#timeEnd = 2 ** options.layout.timeBits
    this.#sequence = this.#maxSequence
  }

  /** The time of the last ID, or -1 before the first. */
  get time(): number {
    return this.#time
  }

  get until(): number {
    return this.#until
  }

  /** Why the last call of {@link next} returned no ID. */
  get refusal(): Refusal {
    return this.#refusal
  }

  /** Switches to a newly claimed worker ID. It uses only those times of `window` that are later than any so far. */
  enter(worker: number, window: IdWindow): void {
    this.#node.worker = worker
    this.#time = Math.max(this.#time, window.from - 1)
    this.#sequence = this.#maxSequence
    this.#until = window.until
  }

  /** Extends the window to `until`. */
  extend(until: number): void {
    if (until > this.#until) this.#until = until
  }

  /** Stops issuing IDs until the next {@link enter}. */
  leave(): void {
    this.#until = 0
  }

  /** Returns the next ID, or `undefined` (see {@link refusal}). `now` is in milliseconds since the layout's epoch. */
  next(now: number): bigint | undefined {
    if (now > this.#time) return this.#enterTime(now, now)
    if (now < this.#maxClock && !this.#mayBorrowOver(now)) return undefined
    if (this.#sequence < this.#maxSequence)
      return this.nextInTime() ?? this.#refuse({ kind: 'window', time: this.#time })
    const waitMs = this.#time + 1 - now - this.#options.maxAheadMs
    if (waitMs > 0) return this.#refuse({ kind: 'ahead', waitMs })
    return this.#enterTime(this.#time + 1, now)
  }

  /** Returns another ID in the last one's millisecond, if any is left. Use it when the time has not changed. */
  nextInTime(): bigint | undefined {
    if (this.#sequence >= this.#maxSequence || this.#time >= this.#until) return undefined
    this.#sequence++
    this.#id += 1n
    return this.#id
  }

  #enterTime(time: number, now: number): bigint | undefined {
    if (time < 0 || time >= this.#timeEnd) return this.#refuse({ kind: 'out-of-range', time })
    if (now > this.#maxClock) this.#maxClock = now
    if (time >= this.#until) return this.#refuse({ kind: 'window', time })
    this.#time = time
    this.#sequence = 0
    this.#id = composeSnowflake(this.#options.layout, { time, ...this.#node, sequence: 0 })
    return this.#id
  }

  #mayBorrowOver(now: number): boolean {
    const { onClockBack, maxAheadMs } = this.#options
    if (onClockBack === 'borrow' && this.#time - now <= maxAheadMs) return true
    this.#refuse({ kind: 'clock-back', backMs: this.#maxClock - now })
    return false
  }

  #refuse(refusal: Refusal): undefined {
    this.#refusal = refusal
  }
}
