import { refusal } from '../../../core/contracts/errors.ts'
import type { Timer, Timers } from '../../../core/contracts/world.ts'

const maxWaiting = 100_000

interface Waiting {
  isReady(): boolean
  go(): void
  readonly timer: Timer
}

/** Calls that wait for the state of a shard to change: for a lock to go, or for an event. */
export class WaitingCalls {
  readonly #timers: Timers
  readonly #waiting = new Set<Waiting>()

  constructor(timers: Timers) {
    this.#timers = timers
  }

  /** Calls `go` once: when `isReady`, or after `waitMs` all the same. Throws `overloaded`. */
  add(isReady: () => boolean, waitMs: number, go: () => void): void {
    if (waitMs === 0 || isReady()) return go()
    if (this.#waiting.size >= maxWaiting)
      throw refusal('overloaded', `the shard is at its limit of ${maxWaiting} waiting calls; try again later`)
    const waiting: Waiting = { isReady, go, timer: this.#timers.after(waitMs, () => this.#end(waiting)) }
    this.#waiting.add(waiting)
  }

  /** The state has changed. */
  look(): void {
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
