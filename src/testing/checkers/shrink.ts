import type { Clock } from '../../core/contracts/world.ts'
import type { Operation } from '../history/operation.ts'
import { checkLinearizability } from './linearizability.ts'
import type { SequentialModel } from './sequential-model.ts'

/** Options for {@link shrinkViolation}. */
export interface ShrinkOptions {
  /** The clock that measures the time limit. */
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** The time limit for shrinking, in milliseconds. The best result so far is then used. Default: 5,000. */
  readonly timeLimitMs?: number
}

/**
 * Shrinks a non-linearizable history to a small counterexample. It drops only what cannot create a false
 * violation: the tail, read-only operations, and unobserved writes. Returns `operations` unchanged if no
 * failure is found in time.
 */
export function shrinkViolation<State, Op>(
  model: SequentialModel<State, Op>,
  operations: readonly Operation[],
  options: ShrinkOptions,
): readonly Operation[] {
  const shrinker = new Shrinker(model, options)
  if (!shrinker.fails(operations)) return operations
  return shrinker.leaveOut(shrinker.cut(operations))
}

class Shrinker<State, Op> {
  readonly #model: SequentialModel<State, Op>
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #endsAt: number

  constructor(model: SequentialModel<State, Op>, { clock, timeLimitMs = 5000 }: ShrinkOptions) {
    this.#model = model
    this.#clock = clock
    this.#endsAt = clock.monotonicMs() + timeLimitMs
  }

  fails(operations: readonly Operation[]): boolean {
    const timeLimitMs = this.#endsAt - this.#clock.monotonicMs()
    if (timeLimitMs <= 0) return false
    return (
      checkLinearizability(this.#model, operations, { clock: this.#clock, timeLimitMs }).verdict ===
      'violation'
    )
  }

  /** Cuts the history at the earliest return with which it fails. It bisects, since every longer prefix fails too. */
  cut(operations: readonly Operation[]): readonly Operation[] {
    const ends = operations
      .filter(({ outcome }) => outcome === 'ok')
      .map(({ returnedAt }) => returnedAt)
      .sort((a, b) => a - b)
    let best = operations
    let low = 0
    let high = ends.length - 1
    while (low < high) {
      const middle = (low + high) >>> 1
      const prefix = prefixUntil(operations, ends[middle] as number)
      if (this.fails(prefix)) {
        best = prefix
        high = middle
      } else {
        low = middle + 1
      }
    }
    return best
  }

  /** Tries to drop halves, quarters and so on, until a whole pass over single operations drops nothing. */
  leaveOut(operations: readonly Operation[]): readonly Operation[] {
    let kept = operations
    let size = Math.max(1, kept.length >>> 1)
    while (this.#clock.monotonicMs() < this.#endsAt) {
      const before = kept.length
      for (let start = 0; start < kept.length;) {
        const shorter = this.#without(kept, start, start + size)
        if (shorter.length < kept.length && this.fails(shorter)) kept = shorter
        else start += size
      }
      if (size === 1 && kept.length === before) break
      size = Math.max(1, size >>> 1)
    }
    return kept
  }

  /** Removes those operations of `kept[start..end)` whose absence cannot create a violation. */
  #without(kept: readonly Operation[], start: number, end: number): readonly Operation[] {
    const decoded = kept.map((operation) => ({ operation, op: this.#model.decode(operation) }))
    const rest = decoded.filter(
      ({ operation, op }, i) =>
        operation.outcome !== 'fail' && (i < start || i >= end || !this.#model.isObservation(op)),
    )
    const isUnobserved = this.#model.unobserved?.(rest) ?? (() => false)
    const chunk = new Set(kept.slice(start, end))
    return rest
      .filter(({ operation, op }) => !chunk.has(operation) || !isUnobserved(op))
      .map(({ operation }) => operation)
  }
}

function prefixUntil(operations: readonly Operation[], time: number): Operation[] {
  return operations
    .filter(({ calledAt }) => calledAt <= time)
    .map((operation): Operation => {
      if (operation.returnedAt <= time || operation.outcome === 'unknown') return operation
      return { ...operation, outcome: 'unknown', output: undefined, returnedAt: Number.POSITIVE_INFINITY }
    })
}
