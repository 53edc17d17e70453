import { textHash } from '../../../core/base/text-hash.ts'
import type { Request } from '../actor-parts.ts'
import type { Silo } from '../hosting/silo.ts'
import { Receipts } from '../receipts/receipts.ts'
import { PartitionStore } from '../storage/partition-store.ts'
import type { OwnershipPhase } from './ownership-phases.ts'

/** One partition of an actor type, for as long as this host owns it under the fencing `token`. */
export class Partition {
  readonly index: number
  readonly token: number
  readonly receipts: Receipts
  readonly store: PartitionStore
  phase: OwnershipPhase = 'recovering'
  /** Calls that wait for the end of `recovering`. */
  readonly held: Request[] = []
  /** Actors that are still running at a former owner, with that owner's token. It only shrinks. */
  readonly elsewhere = new Map<string, number>()
  /** How many actors have changes that are not stored yet. */
  unstoredCount = 0

  constructor(silo: Silo, index: number, token: number) {
    this.index = index
    this.token = token
    this.receipts = new Receipts(textHash(silo.id))
    this.store = new PartitionStore(silo, this)
  }

  /** True while methods and deliveries may start. */
  get isOpen(): boolean {
    return this.phase === 'serving' || this.phase === 'recovering'
  }
}
