import { createDeferred, type Deferred } from '../../core/base/deferred.ts'
import type { Place } from './place.ts'

/**
 * This client's waiters that have woken and are finding out whether their turn has come. Some need a read for that and
 * others do not, but those that are served together must go on in the order in which they came.
 */
export class AwakeWaiters {
  readonly #ends = new Map<Place, Deferred<void>>()

  add(place: Place): void {
    if (place.line.areManyServed) this.#ends.set(place, createDeferred())
  }

  /** It has got its turn, has given up, or sleeps again. */
  delete(place: Place): void {
    this.#ends.get(place)?.resolve()
    this.#ends.delete(place)
  }

  /** One promise for each that came earlier in the same line, which resolves when it is no longer awake. */
  before({ line, fence }: Place): Promise<void>[] {
    return [...this.#ends]
      .filter(([other]) => other.fence.token < fence.token && other.line.span.key === line.span.key)
      .map(([, end]) => end.promise)
  }
}
