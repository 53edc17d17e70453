import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { AdaptiveLimit, type ConcurrencyLimit } from './adaptive-limit.ts'

/** Limits the number of concurrent calls. */
export interface BulkheadRules {
  /**
   * The concurrency limit. `'adaptive'` adjusts it automatically, lowering it when the dependency slows down.
   */
  readonly calls: number | 'adaptive'
  /** How many calls may wait for a free slot. Further ones fail with `overloaded`. Default: 0. */
  readonly queue?: number
  /** How long a call may wait for a free slot. Default `'1s'`. */
  readonly wait?: Duration
}

interface Waiter {
  readonly enter: () => void
}

/** Lets so many calls in at once; the others wait in the order of their coming. */
export class Bulkhead {
  readonly limit: ConcurrencyLimit
  readonly maxQueue: number
  readonly waitMs: number
  readonly #waiters = new Set<Waiter>()
  #underWay = 0

  constructor(limit: ConcurrencyLimit, maxQueue: number, waitMs: number) {
    this.limit = limit
    this.maxQueue = maxQueue
    this.waitMs = waitMs
  }

  get underWay(): number {
    return this.#underWay
  }

  get waiting(): number {
    return this.#waiters.size
  }

  /** False: it is full. */
  tryEnter(): boolean {
    if (this.#underWay >= this.limit.calls || this.#waiters.size > 0) return false
    this.#underWay += 1
    return true
  }

  /** `enter` is called once there is room. Returns the way to leave the queue (false: it is left already), or `undefined` when that is full. */
  queue(enter: () => void): (() => boolean) | undefined {
    if (this.#waiters.size >= this.maxQueue) return undefined
    const waiter = { enter }
    this.#waiters.add(waiter)
    return () => this.#waiters.delete(waiter)
  }

  /** `durationMs` undefined: the caller cut the call short, so it says nothing about the dependency. */
  leave(durationMs: number | undefined, isOverload: boolean): void {
    if (durationMs !== undefined) this.limit.record(durationMs, this.#underWay, isOverload)
    this.#underWay -= 1
    if (this.#waiters.size === 0) return
    for (const waiter of this.#waiters) {
      if (this.#underWay >= this.limit.calls) return
      this.#waiters.delete(waiter)
      this.#underWay += 1
      waiter.enter()
    }
  }
}

/** Throws `invalid-argument`. */
export function parseBulkhead(rules: BulkheadRules): Bulkhead {
  assertKnownOptions(rules, ['calls', 'queue', 'wait'])
  const { calls, queue = 0, wait = '1s' } = rules
  const limit =
    calls === 'adaptive'
      ? new AdaptiveLimit()
      : { calls: wholeNumber('bulkhead.calls', calls, 1, 1_000_000), record: () => {} }
  return new Bulkhead(
    limit,
    wholeNumber('bulkhead.queue', queue, 0, 1_000_000),
    durationArgument('bulkhead.wait', wait),
  )
}
