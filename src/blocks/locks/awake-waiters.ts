import type { Place } from './place.ts'

/**
 * Tracks this client's semaphore waiters that have woken and are checking whether their turn has come. Some need a
 * read for that and others do not, yet waiters that get permits together must continue in arrival order.
 */
export class AwakeWaiters {
  readonly #ends = new Map<Place, PromiseWithResolvers<void>>()

  add(place: Place): void {
    if (place.queue.isSemaphore) this.#ends.set(place, Promise.withResolvers())
  }

  /** Call it when the waiter has got its turn, has given up, or sleeps again. */
  delete(place: Place): void {
    this.#ends.get(place)?.resolve()
    this.#ends.delete(place)
  }

  /** One promise for each awake waiter that came earlier in the same queue. It resolves when that waiter is deleted. */
  before({ queue, fence }: Place): Promise<void>[] {
    return [...this.#ends]
      .filter(([other]) => other.fence.token < fence.token && other.queue.span.key === queue.span.key)
      .map(([, end]) => end.promise)
  }
}
