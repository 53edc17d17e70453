import { isAlthingError } from '../contracts/errors.ts'
import { limitsOf, type LeaseId, type Store } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'

/** Stores bound the keys on one lease. */
const maxKeys = 4_000
/** A lease accepts new entries for this share of its TTL. */
const windowShare = 1 / 8

interface SharedLease {
  readonly granting: Promise<LeaseId>
  readonly untilMs: number
  keysLeft: number
}

/**
 * Provides shared leases that are never renewed, so that entries expire by themselves. Entries with similar TTLs and
 * write times share one. Each stays for at least its TTL, and at most for a little over twice that.
 */
export class EntryLeases {
  readonly #store: Store
  readonly #world: Pick<World, 'clock'>
  readonly #leases = new Map<number, SharedLease>()

  constructor(store: Store, world: Pick<World, 'clock'>) {
    this.#store = store
    this.#world = world
  }

  /** Writes this many keys that should last `keepMs`. It retries once if the lease turns out to be gone. */
  async write<T>(keepMs: number, keys: number, write: (lease: LeaseId) => Promise<T>): Promise<T> {
    try {
      return await write(await this.leaseFor(keepMs, keys))
    } catch (error) {
      if (!isAlthingError(error, 'lease-not-found')) throw error
      this.forget()
      return await write(await this.leaseFor(keepMs, keys))
    }
  }

  /** Returns a lease for this many keys that should last `keepMs`. On `lease-not-found`, call {@link forget}. */
  async leaseFor(keepMs: number, keys: number): Promise<LeaseId> {
    const { leaseTtlMsMin, leaseTtlMsMax } = limitsOf(this.#store.capabilities)
    // TTLs are rounded up to a power of two, so that similar ones share a lease.
    const classMs = 2 ** Math.ceil(Math.log2(Math.max(keepMs, leaseTtlMsMin, 1_000)))
    const windowMs = classMs * windowShare
    const nowMs = this.#world.clock.monotonicMs()
    let lease = this.#leases.get(classMs)
    if (lease === undefined || lease.untilMs <= nowMs || lease.keysLeft < keys) {
      const ttlMs = Math.min(leaseTtlMsMax, classMs + windowMs)
      const granting = this.#store.grantLease({ ttlMs }).then((grant) => grant.lease)
      lease = { granting, untilMs: nowMs + windowMs, keysLeft: maxKeys }
      this.#leases.set(classMs, lease)
      granting.catch(() => this.forget())
    }
    lease.keysLeft -= keys
    return await lease.granting
  }

  /** Forgets all leases, because one of them is gone. */
  forget(): void {
    this.#leases.clear()
  }
}
