import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { AdaptiveLimit, type ConcurrencyLimit } from './adaptive-limit.ts'

/** Limits the number of concurrent calls. */
export interface BulkheadRules {
  /** The concurrency limit. `'adaptive'` adjusts it automatically, lowering it when the dependency slows down. */
  readonly calls: number | 'adaptive'
  /** How many calls may wait for a free slot. Further ones fail with `overloaded`. Default: 0. */
  readonly queue?: number
  /** How long a call may wait for a free slot. Default `'1s'`. */
  readonly wait?: Duration
}

/** Limits the number of concurrent calls to a dependency. Further calls wait in a bounded FIFO queue. */
export class Bulkhead {
  readonly limit: ConcurrencyLimit
  readonly maxQueue: number
  readonly waitMs: number
  readonly #waiters = new Set<{ readonly enter: () => void }>()
  #inFlight = 0

  constructor(limit: ConcurrencyLimit, maxQueue: number, waitMs: number) {
    this.limit = limit
    this.maxQueue = maxQueue
    this.waitMs = waitMs
  }

  get inFlight(): number {
    return this.#inFlight
  }

  get waiting(): number {
    return this.#waiters.size
  }

  /** Takes a slot. Returns false if none is free, or if other calls are waiting. */
  tryEnter(): boolean {
    if (this.#inFlight >= this.limit.calls || this.#waiters.size > 0) return false
    this.#inFlight += 1
    return true
  }

  /**
   * Queues a call, and calls `enter` once it has a slot. Returns `undefined` if the queue is full, or else a function
   * that dequeues the call and returns whether it was still waiting.
   */
  queue(enter: () => void): (() => boolean) | undefined {
    if (this.#waiters.size >= this.maxQueue) return undefined
    const waiter = { enter }
    this.#waiters.add(waiter)
    return () => this.#waiters.delete(waiter)
  }

  /** Frees a slot. `durationMs` is undefined if the caller aborted, which says nothing about the dependency. */
  leave(durationMs: number | undefined, isOverload: boolean): void {
    if (durationMs !== undefined) this.limit.record(durationMs, this.#inFlight, isOverload)
    this.#inFlight -= 1
    if (this.#waiters.size === 0) return
    for (const waiter of this.#waiters) {
      if (this.#inFlight >= this.limit.calls) return
      this.#waiters.delete(waiter)
      this.#inFlight += 1
      waiter.enter()
    }
  }
}

/** Creates a bulkhead from its rules. Throws `invalid-argument`. */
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
