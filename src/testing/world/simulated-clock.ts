import type { Clock } from '../../core/contracts/world.ts'

/** The wall time at which a simulation starts: 2030-01-01T00:00:00Z. */
export const epochMs = 1_893_456_000_000

/** A program that reads its clock this often without time passing is in a busy loop. */
const maxReadings = 1_000_000

/** A simulated machine's clock, which can drift and jump. It keeps running while the process is paused or down. */
export class SimulatedClock implements Clock {
  readonly #nowUs: () => number
  #rate = 1
  /** The simulated time at the last change of rate, and what this clock showed then. Readings extrapolate from both. */
  #anchorTrueUs: number
  #anchorLocalUs: number
  /** The wall time at which the monotonic clock shows zero. */
  #wallOffsetMs: number
  readonly #stuck: (message: string) => void
  #readAtUs = -1
  #readings = 0

  /**
   * Creates a clock whose monotonic time starts at `originMs`. Calls `stuck` if a busy loop keeps reading it
   * without yielding.
   */
  constructor(nowUs: () => number, originMs: number, stuck: (message: string) => void = () => {}) {
    this.#nowUs = nowUs
    this.#stuck = stuck
    this.#anchorTrueUs = nowUs()
    this.#anchorLocalUs = originMs * 1000
    this.#wallOffsetMs = epochMs + nowUs() / 1000 - originMs
  }

  /** The clock's speed relative to simulated time, where 1 is exact. */
  get rate(): number {
    return this.#rate
  }

  /** Sets the clock's speed without changing its current time. For example, 1.01 runs 1% fast. */
  setRate(rate: number): void {
    this.#anchorLocalUs = this.#localUs()
    this.#anchorTrueUs = this.#nowUs()
    this.#rate = rate
  }

  /** Steps the wall clock, forwards or back. The monotonic clock is not moved. */
  stepWall(byMs: number): void {
    this.#wallOffsetMs += byMs
  }

  /** Returns the machine's monotonic time, in milliseconds. */
  monotonicMs(): number {
    this.#countReading()
    return this.#localUs() / 1000
  }

  /** Returns the machine's wall-clock time, in Unix milliseconds. */
  wallMs(): number {
    return Math.floor(this.#wallOffsetMs + this.monotonicMs())
  }

  /** Returns the simulated microseconds until this clock reaches `monotonicMs`, or 0 if it already has. */
  trueUsUntil(monotonicMs: number): number {
    return Math.max(0, Math.ceil((monotonicMs * 1000 - this.#localUs()) / this.#rate - 1e-3))
  }

  #countReading(): void {
    const nowUs = this.#nowUs()
    if (nowUs !== this.#readAtUs) this.#readings = 0
    this.#readAtUs = nowUs
    if (++this.#readings <= maxReadings) return
    const message = `the clock was read ${maxReadings} times without time advancing; look for a loop that never yields`
    this.#stuck(message)
    throw new Error(message)
  }

  #localUs(): number {
    return this.#anchorLocalUs + (this.#nowUs() - this.#anchorTrueUs) * this.#rate
  }
}
