import { isAlthingError } from '../contracts/errors.ts'
import { limitsOf, type LeaseId, type Store } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'

/** Stores bound the keys on one lease. */
const maxKeys = 4_000
const windowShare = 1 / 8

interface SharedLease {
  readonly granting: Promise<LeaseId>
  readonly untilMs: number
  keysLeft: number
}

/**
 * Leases on which entries leave the store by themselves. Nobody renews them. Entries that are written within a while and are to last about as long share one, so that an entry costs no lease of
 * its own; each stays for at least its time, and at most for little more than twice that.
 */
export class EntryLeases {
  readonly #store: Store
  readonly #world: Pick<World, 'clock'>
  readonly #leases = new Map<number, SharedLease>()

  constructor(store: Store, world: Pick<World, 'clock'>) {
    this.#store = store
    this.#world = world
  }

  /** Writes so many keys that are to last `keepMs`: twice where the lease turns out to be gone. */
  async write<T>(keepMs: number, keys: number, write: (lease: LeaseId) => Promise<T>): Promise<T> {
    try {
      return await write(await this.leaseFor(keepMs, keys))
    } catch (error) {
      if (!isAlthingError(error, 'lease-not-found')) throw error
      this.forget()
      return await write(await this.leaseFor(keepMs, keys))
    }
  }

  /** A lease for so many keys that are to last `keepMs`. Who writes them calls {@link forget} on `lease-not-found`. */
  async leaseFor(keepMs: number, keys: number): Promise<LeaseId> {
    const { leaseTtlMsMin, leaseTtlMsMax } = limitsOf(this.#store.capabilities)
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

  /** One of them is gone. */
  forget(): void {
    this.#leases.clear()
  }
}
