import { insist } from '../../../core/block/insist.ts'
import type { Operation, TxnReply } from '../../../core/contracts/store.ts'
import type { ActorParts } from '../actor-parts.ts'

/**
 * Reads the keys of a host's partitions without a round of consensus. Earlier owners wrote before this host's claim, and it knows
 * of every write since. So any replica that has reached the newest of those revisions is current.
 */
export class OwnerReads {
  readonly #parts: ActorParts
  readonly #signal: AbortSignal
  #revision = 0

  constructor(parts: ActorParts, signal: AbortSignal) {
    this.#parts = parts
    this.#signal = signal
  }

  /** Call it for each claim, write and tell, before anything depends on it. */
  saw(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  read(then: readonly Operation[]): Promise<TxnReply> {
    const { store, world } = this.#parts
    return insist(world, this.#signal, () => store.txn({ then }, { minRevision: this.#revision }))
  }
}
