import type { LeaseId, Operation, Store } from '../../../core/contracts/store.ts'

/** The keys whose lease gives its holder an exclusive right. */
const exclusiveKey = /^\/althing\/(locks|elections|semaphores|cron\/runs)\//

/** A longer lease of another kind is the lifetime of an entry, such as a session. A pause beyond it shows nothing. */
const maxTtlMs = { exclusive: 300_000, other: 40_000 } as const

/** Tracks the leases of one process's locks, leaderships, jobs and actors, so that a pause can outlast them. */
export class HeldLeases {
  readonly #leases = new Map<LeaseId, { readonly ttlMs: number; kind?: keyof typeof maxTtlMs }>()

  /** Wraps the methods of `store`, to see its calls from now on. */
  constructor(store: Store) {
    const grant = store.grantLease.bind(store)
    const revoke = store.revokeLease.bind(store)
    const txn = store.txn.bind(store)
    store.grantLease = (...call) => {
      const granting = grant(...call)
      granting.then(({ lease, ttlMs }) => this.#leases.set(lease, { ttlMs })).catch(() => {})
      return granting
    }
    store.revokeLease = (...call) => {
      this.#leases.delete(call[0])
      return revoke(...call)
    }
    store.txn = (...call) => {
      const writing = txn(...call)
      writing.then(({ succeeded }) => this.#applied(call[0][succeeded ? 'then' : 'else'])).catch(() => {})
      return writing
    }
  }

  /** A pause this long makes the process lose everything that it holds. 0 if it holds nothing. */
  get longestMs(): number {
    let longestMs = 0
    for (const { ttlMs, kind } of this.#leases.values())
      if (kind !== undefined && ttlMs <= maxTtlMs[kind]) longestMs = Math.max(longestMs, ttlMs)
    return longestMs
  }

  /** Classifies each lease by the keys that a transaction has put under it. */
  #applied(operations: readonly Operation[] = []): void {
    for (const operation of operations) {
      if (operation.op !== 'put' || typeof operation.lease !== 'number') continue
      const lease = this.#leases.get(operation.lease)
      if (lease !== undefined)
        lease.kind = exclusiveKey.test(operation.key) ? 'exclusive' : (lease.kind ?? 'other')
    }
  }
}
