import type { AlthingError } from '../contracts/errors.ts'
import { OverloadDetector } from './overload-detector.ts'
import { overloaded } from './overloaded.ts'
import type { Place } from './places.ts'

/** Admission control for a queue that keeps its own order, such as a mailbox. It decides which requests to shed. */
export class Backlog {
  readonly error: AlthingError
  readonly #place: Place
  readonly #detector = new OverloadDetector()
  /** Recent arrivals by caller, and recent starts. They decay together. */
  readonly #arrivals = new Map<unknown, number>()
  #starts = 0

  constructor(place: Place) {
    this.#place = place
    this.error = overloaded(place.name)
  }

  /** Call this for each request that joins `waiting` others. If it returns true, call `shed`. */
  arrived(nowMs: number, waiting: number, deadlineMs: number, caller: unknown): boolean {
    this.#arrivals.set(caller, (this.#arrivals.get(caller) ?? 0) + 1)
    // `shed` scans the queue, so it waits until the queue is a tenth too long.
    return this.#detector.arrived(nowMs, waiting, deadlineMs) && waiting + 1 >= 1.1 * this.#detector.room
  }

  /** Call this for each request that starts. All counts are halved after about ten full queues. */
  started(nowMs: number): void {
    this.#detector.started(nowMs)
    if (++this.#starts < 10 * this.#detector.room) return
    this.#starts /= 2
    for (const [caller, count] of this.#arrivals) {
      if (count < 1) this.#arrivals.delete(caller)
      else this.#arrivals.set(caller, count / 2)
    }
  }

  /** Picks the requests to refuse: the last ones of callers that send more than their fair share. */
  shed<Item>(nowMs: number, queue: readonly Item[], callerOf: (item: Item) => unknown): Set<Item> {
    // A request's rank is its position among those of its caller. The lowest ranks fill the room.
    const counts = new Map<unknown, number>()
    const ranked = queue.map((item) => {
      const rank = counts.get(callerOf(item)) ?? 0
      counts.set(callerOf(item), rank + 1)
      return { item, rank }
    })
    const fairShare = this.#starts / this.#arrivals.size
    const excess = ranked
      .sort((a, b) => a.rank - b.rank)
      .slice(Math.ceil(this.#detector.room))
      .filter(({ item }) => (this.#arrivals.get(callerOf(item)) ?? Infinity) > fairShare)
    for (let left = excess.length; left > 0; left--) this.#place.countShed(nowMs)
    return new Set(excess.map(({ item }) => item))
  }
}
