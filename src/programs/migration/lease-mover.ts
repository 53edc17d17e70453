import { isAlthingError } from '../../core/contracts/errors.ts'
import { type LeaseId, limitsOf, type Store } from '../../core/contracts/store.ts'
import type { KeySurvey } from './key-survey.ts'
import { patiently } from '../../server/migration/patiently.ts'
import type { MigrationTarget } from '../../server/migration/take-over.ts'

interface MovedLease {
  readonly endMs: number
  /** The full TTL of a renewable lease. If it were granted only the remainder, each renewal would be that short. */
  readonly wholeMs: number | undefined
  granted?: Promise<LeaseId> | undefined
}

/** Migrates leases that are only a TTL: each gets a successor in the new store, which expires at the same time. */
export class LeaseMover {
  readonly #stores: MigrationTarget & { readonly from: Store }
  readonly #leases = new Map<LeaseId, MovedLease>()

  constructor(stores: MigrationTarget & { readonly from: Store }) {
    this.#stores = stores
  }

  get isEmpty(): boolean {
    return this.#leases.size === 0
  }

  /** Reads the remaining time of the leases. Resolves with descriptions of what must stay behind. */
  async load(survey: KeySurvey): Promise<string[]> {
    const { from, world } = this.#stores
    if (survey.leased('ttl').size === 0) return []
    try {
      const statuses = await patiently(world, undefined, () => from.leases())
      // An engine that counts in steps rounds the remaining time down.
      const nowMs = world.clock.monotonicMs() + (from.capabilities.leaseTtlStepMs ?? 0)
      for (const { lease, ttlMs, remainingMs = ttlMs } of statuses) {
        const { isHeld = true, isRenewable = false } = survey.leases.get(lease) ?? {}
        if (!isHeld)
          this.#leases.set(lease, { endMs: nowMs + remainingMs, wholeMs: isRenewable ? ttlMs : undefined })
      }
      return []
    } catch (error) {
      if (!isAlthingError(error, 'permission-denied')) throw error
      return [`all keys with a time to live, because leases may not be listed: ${error.message}`]
    }
  }

  /** Grants or returns the new lease. No lease (0) stays 0, and `undefined` means that its keys do not move. */
  async successorOf(old: LeaseId): Promise<LeaseId | undefined> {
    const { to, world } = this.#stores
    const lease = this.#leases.get(old)
    if (lease === undefined) return old === 0 ? 0 : undefined
    const leftMs = Math.ceil(lease.endMs - world.clock.monotonicMs())
    if (leftMs <= 0) return await lease.granted
    const { leaseTtlMsMin, leaseTtlMsMax } = limitsOf(to.capabilities)
    const ttlMs = Math.min(leaseTtlMsMax, Math.max(leaseTtlMsMin, lease.wholeMs ?? leftMs))
    lease.granted ??= patiently(world, undefined, async () => (await to.grantLease({ ttlMs })).lease)
    return await lease.granted
  }

  /** Forgets the expired leases, and returns whether there were any. */
  dropEnded(): boolean {
    const { size } = this.#leases
    const nowMs = this.#stores.world.clock.monotonicMs()
    for (const [id, { endMs }] of this.#leases) if (endMs <= nowMs) this.#leases.delete(id)
    return this.#leases.size < size
  }
}
