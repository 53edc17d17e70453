import { BTree } from '../base/btree.ts'
import type { ByteString } from '../base/bytes.ts'
import type { LeaseId, LeaseStatus } from '../contracts/store.ts'
import { LeasedKeys } from './leased-keys.ts'
import { StateDigest } from './state-digest.ts'

export interface FrozenLeases {
  readonly nextLease: LeaseId
  readonly ttls: BTree<LeaseId, number>
}

/** The leases and the keys that hang on each. Time is no matter of the model: it is told when a lease has ended. */
export class LeaseTable {
  #nextLease: LeaseId
  readonly #ttls: BTree<LeaseId, number>
  /** Follows from the keys, so it is no part of a snapshot. */
  readonly keys: LeasedKeys
  readonly #digest: StateDigest

  /** `digest` is that of `state.ttls`. */
  constructor(state?: FrozenLeases, digest: StateDigest = new StateDigest(), keys = new LeasedKeys()) {
    this.keys = keys
    this.#nextLease = state?.nextLease ?? 1
    this.#ttls = state?.ttls.clone() ?? new BTree()
    this.#digest = digest
  }

  get nextLease(): LeaseId {
    return this.#nextLease
  }

  /** Of the leases and their times to live. */
  get digest(): StateDigest {
    return this.#digest
  }

  get size(): number {
    return this.#ttls.size
  }

  has(lease: LeaseId): boolean {
    return this.#ttls.has(lease)
  }

  grant(ttlMs: number): LeaseId {
    const lease = this.#nextLease++
    this.#ttls.set(lease, ttlMs)
    this.#digest.countLease(lease, ttlMs, 1)
    return lease
  }

  /** Forgets the lease, and returns its keys in order; `undefined` when there is no such lease. */
  end(lease: LeaseId): BTree<ByteString, true> | undefined {
    const ttlMs = this.#ttls.delete(lease)
    if (ttlMs === undefined) return undefined
    this.#digest.countLease(lease, ttlMs, -1)
    return this.keys.take(lease)
  }

  /** A key's lease has changed; 0 stands for none. */
  move(key: ByteString, from: LeaseId, to: LeaseId): void {
    this.keys.move(key, from, to)
  }

  get(lease: LeaseId): LeaseStatus | undefined {
    const ttlMs = this.#ttls.get(lease)
    return ttlMs === undefined ? undefined : { lease, ttlMs, keys: this.keys.of(lease) }
  }

  /** In the order of their ids, without their keys. */
  *ttls(): Generator<{ readonly lease: LeaseId; readonly ttlMs: number }, void, undefined> {
    for (const [lease, ttlMs] of this.#ttls.entries()) yield { lease, ttlMs }
  }

  /** In the order of their ids: those after `after`, until `hasRoom` says no. */
  list(after = 0, hasRoom: (status: LeaseStatus) => boolean = () => true): LeaseStatus[] {
    const statuses: LeaseStatus[] = []
    this.#ttls.scan(after + 1, null, (ttlMs, lease) => {
      const status = { lease, ttlMs, keys: this.keys.of(lease) }
      if (!hasRoom(status)) return false
      statuses.push(status)
      return true
    })
    return statuses
  }

  clone(keys = this.keys.clone()): LeaseTable {
    return new LeaseTable(this.freeze(), new StateDigest(this.#digest.lanes), keys)
  }

  freeze(): FrozenLeases {
    return { nextLease: this.#nextLease, ttls: this.#ttls.clone() }
  }
}
