import { BTree } from '../base/btree.ts'
import type { ByteString } from '../base/bytes.ts'
import type { LeaseId, LeaseStatus } from '../contracts/store.ts'
import { LeasedKeys } from './leased-keys.ts'
import { StateDigest } from './state-digest.ts'

export interface FrozenLeases {
  readonly nextLease: LeaseId
  readonly ttls: BTree<LeaseId, number>
}

/** The leases and their attached keys. It has no clock: leases expire by explicit command. */
export class LeaseTable {
  #nextLease: LeaseId
  readonly #ttls: BTree<LeaseId, number>
  /** The index of keys by lease. It is derived from the keys, so snapshots omit it. */
  readonly keys: LeasedKeys
  readonly #digest: StateDigest

  /** `digest` must describe `state.ttls`. */
  constructor(state?: FrozenLeases, digest: StateDigest = new StateDigest(), keys = new LeasedKeys()) {
    this.keys = keys
    this.#nextLease = state?.nextLease ?? 1
    this.#ttls = state?.ttls.clone() ?? new BTree()
    this.#digest = digest
  }

  /** The next lease id to assign. It is greater than every id used so far. */
  get nextLease(): LeaseId {
    return this.#nextLease
  }

  /** The digest of the lease ids and their TTLs. */
  get digest(): StateDigest {
    return this.#digest
  }

  get size(): number {
    return this.#ttls.size
  }

  has(lease: LeaseId): boolean {
    return this.#ttls.has(lease)
  }

  /** Creates a lease and returns its id. */
  grant(ttlMs: number): LeaseId {
    const lease = this.#nextLease++
    this.#ttls.set(lease, ttlMs)
    this.#digest.countLease(lease, ttlMs, 1)
    return lease
  }

  /** Removes the lease, and returns its keys. Returns `undefined` if there is no such lease. */
  end(lease: LeaseId): BTree<ByteString, true> | undefined {
    const ttlMs = this.#ttls.delete(lease)
    if (ttlMs === undefined) return undefined
    this.#digest.countLease(lease, ttlMs, -1)
    return this.keys.take(lease)
  }

  /** Moves a key from one lease to another. Lease 0 means no lease. */
  move(key: ByteString, from: LeaseId, to: LeaseId): void {
    this.keys.move(key, from, to)
  }

  /** Returns a lease's status, or `undefined` if it does not exist. */
  get(lease: LeaseId): LeaseStatus | undefined {
    const ttlMs = this.#ttls.get(lease)
    return ttlMs === undefined ? undefined : { lease, ttlMs, keys: this.keys.of(lease) }
  }

  /** Yields each lease's id and TTL, sorted by id. */
  *ttls(): Generator<{ readonly lease: LeaseId; readonly ttlMs: number }, void, undefined> {
    for (const [lease, ttlMs] of this.#ttls.entries()) yield { lease, ttlMs }
  }

  /** Lists the leases with ids above `after`, in order, until `hasRoom` returns false. */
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

  /** Returns an independent copy. */
  clone(keys = this.keys.clone()): LeaseTable {
    return new LeaseTable(this.freeze(), new StateDigest(this.#digest.lanes), keys)
  }

  /** Returns an immutable snapshot of the leases. */
  freeze(): FrozenLeases {
    return { nextLease: this.#nextLease, ttls: this.#ttls.clone() }
  }
}
