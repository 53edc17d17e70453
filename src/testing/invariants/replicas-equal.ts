import type { StoreModel } from '../../core/model/store-model.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { type CommittedLog, summaryOf } from './committed-log.ts'
import { InvariantViolation } from './violation.ts'

/** Entries between two comparisons of the whole state. */
const hashEvery = 128

/**
 * Checks that replicas at the same log index have the same state, despite snapshots and restarts (Schneider,
 * 1990, section 2). It compares sizes and revisions with a reference store after each entry, and the full
 * state hash periodically.
 */
export class ReplicasEqual {
  readonly name = 'replicas-equal'
  readonly #log: CommittedLog
  readonly #hashedAt = new Map<NodeId, number>()

  /** Creates a checker with `log` as its reference. */
  constructor(log: CommittedLog) {
    this.#log = log
  }

  /** Compares a member's store, applied up to `index`, with the reference store. */
  checkApplied(id: NodeId, index: number, model: StoreModel): InvariantViolation | undefined {
    const expected = this.#log.summaryAt(index)
    const found = summaryOf(model)
    for (const field of ['revision', 'compactRevision', 'keys', 'leases', 'sessions'] as const) {
      if (expected === undefined || found[field] === expected[field]) continue
      const what = `node ${id} at index ${index} has ${field} ${found[field]}`
      return new InvariantViolation(this.name, `${what}, but replaying the log gives ${expected[field]}`)
    }
    const isDue = index - (this.#hashedAt.get(id) ?? 0) >= hashEvery
    if (!isDue || index !== this.#log.index) return undefined
    this.#hashedAt.set(id, index)
    return this.checkWhole(id, index, model)
  }

  /** Compares a member's entire store with the reference store. It must have applied the whole log. */
  checkWhole(id: NodeId, index: number, model: StoreModel): InvariantViolation | undefined {
    if (model.hash() === this.#log.model.hash()) return undefined
    return new InvariantViolation(
      this.name,
      `node ${id} at index ${index} is not in the state that replaying the log produces`,
    )
  }
}
