import { refusal } from '../../../core/contracts/errors.ts'
import type { Timer, Timers } from '../../../core/contracts/world.ts'

const maxWaiting = 100_000

interface Waiting {
  isReady(): boolean
  go(): void
  readonly timer: Timer
}

/** Holds calls that wait for a shard's state to change, such as for a lock to be released or for an event. */
export class WaitingCalls {
  readonly #timers: Timers
  readonly #waiting = new Set<Waiting>()

  constructor(timers: Timers) {
    this.#timers = timers
  }

  /** Calls `go` once: when `isReady` returns true, or after `waitMs`. Throws `overloaded` if too many are waiting. */
  add(isReady: () => boolean, waitMs: number, go: () => void): void {
    if (waitMs === 0 || isReady()) return go()
    if (this.#waiting.size >= maxWaiting)
      throw refusal('overloaded', `the shard is at its limit of ${maxWaiting} waiting calls; try again later`)
    const waiting: Waiting = { isReady, go, timer: this.#timers.after(waitMs, () => this.#end(waiting)) }
    this.#waiting.add(waiting)
  }

  /** Resumes the calls that are ready. Call it whenever the state has changed. */
  check(): void {
    for (const waiting of this.#waiting) if (waiting.isReady()) this.#end(waiting)
  }

  endAll(): void {
    for (const waiting of [...this.#waiting]) this.#end(waiting)
  }

  #end(waiting: Waiting): void {
    waiting.timer.cancel()
    if (this.#waiting.delete(waiting)) waiting.go()
  }
}
