import type { Timer, Timers } from '../../../core/contracts/world.ts'

/** A restartable timer, for one timeout at a time. */
export class WaitTimer {
  readonly #timers: Timers
  #timer: Timer | undefined

  constructor(timers: Timers) {
    this.#timers = timers
  }

  /** Starts the timer, and cancels any earlier one. */
  start(ms: number, onTimeout: () => void): void {
    this.#timer?.cancel()
    this.#timer = this.#timers.after(ms, onTimeout)
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
