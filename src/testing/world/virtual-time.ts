import { assert } from '../../core/base/assert.ts'
import { Heap } from '../../core/base/heap.ts'

/** An event scheduled in simulated time. Events with the same time run in the order they were scheduled. */
export interface ScheduledEvent {
  readonly atUs: number
  readonly sequence: number
  /** The function to run, or `undefined` once it has run or been cancelled. */
  action: (() => void) | undefined
}

/** The simulator's event queue. Time jumps from one event to the next, in whole microseconds. */
export class VirtualTime {
  nowUs = 0
  readonly #events = new Heap<ScheduledEvent>(
    (a, b) => a.atUs < b.atUs || (a.atUs === b.atUs && a.sequence < b.sequence),
  )
  #sequence = 0

  get nowMs(): number {
    return this.nowUs / 1_000
  }

  /** True if no event is scheduled. */
  get isOver(): boolean {
    return this.#events.size === 0
  }

  schedule(delayUs: number, action: () => void): ScheduledEvent {
    assert(Number.isSafeInteger(delayUs) && delayUs >= 0, 'a delay must be a whole number of microseconds', {
      delayUs,
    })
    const event = { atUs: this.nowUs + delayUs, sequence: this.#sequence++, action }
    this.#events.push(event)
    return event
  }

  /** Returns a function that cancels the event. */
  after(delayMs: number, action: () => void): () => void {
    const event = this.schedule(Math.max(0, Math.ceil(delayMs * 1_000)), action)
    return () => {
      event.action = undefined
    }
  }

  /** Advances to the next event and returns its action, unless there is none up to `endUs`. */
  next(endUs: number): (() => void) | undefined {
    for (;;) {
      const event = this.#events.peek()
      if (event === undefined || event.atUs > endUs) return undefined
      this.#events.pop()
      const { action } = event
      if (action === undefined) continue
      event.action = undefined
      this.nowUs = event.atUs
      return action
    }
  }

  /** Runs events up to this time, or until `isDone` holds after one of them. Returns whether it does. */
  runUntil(timeMs: number, isDone?: () => boolean): boolean {
    const endUs = Math.round(timeMs * 1_000)
    for (let action = this.next(endUs); action !== undefined; action = this.next(endUs)) {
      action()
      if (isDone?.() === true) return true
    }
    this.nowUs = Math.max(this.nowUs, endUs)
    return isDone?.() ?? false
  }
}
