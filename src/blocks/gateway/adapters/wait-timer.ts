import type { Timer, Timers } from '../../../core/contracts/world.ts'

/** One wait at a time: for the other side to connect, to answer, or to go on. */
export class WaitTimer {
  readonly #timers: Timers
  #timer: Timer | undefined

  constructor(timers: Timers) {
    this.#timers = timers
  }

  /** Replaces the wait before it. */
  start(ms: number, onOver: () => void): void {
    this.#timer?.cancel()
    this.#timer = this.#timers.after(ms, onOver)
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
