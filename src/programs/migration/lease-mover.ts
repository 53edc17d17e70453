import { isAlthingError } from '../../core/contracts/errors.ts'
import { type LeaseId, limitsOf, type Store } from '../../core/contracts/store.ts'
import type { KeySurvey } from './key-survey.ts'
import { patiently } from '../../server/migration/patiently.ts'
import type { MigrationTarget } from '../../server/migration/take-over.ts'

interface MovedLease {
  readonly endMs: number
  /** Of a lease that is renewed by its own ttl. A shorter one would stay short for good. */
  readonly wholeMs: number | undefined
  granted?: Promise<LeaseId> | undefined
}

/** Gives each lease that is only a time to live a successor in the new store, which ends at the same time. */
export class LeaseMover {
  readonly #sides: MigrationTarget & { readonly from: Store }
  readonly #leases = new Map<LeaseId, MovedLease>()

  constructor(sides: MigrationTarget & { readonly from: Store }) {
    this.#sides = sides
  }

  get isEmpty(): boolean {
    return this.#leases.size === 0
  }

  /** Resolves with what must stay behind. */
  async load(survey: KeySurvey): Promise<string[]> {
    const { from, world } = this.#sides
    if (survey.leased(false).size === 0) return []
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

  /** 0 for 0. `undefined`: its keys do not move. */
  async successorOf(old: LeaseId): Promise<LeaseId | undefined> {
    const { to, world } = this.#sides
    const lease = this.#leases.get(old)
    if (lease === undefined) return old === 0 ? 0 : undefined
    const leftMs = Math.ceil(lease.endMs - world.clock.monotonicMs())
    if (leftMs <= 0) return await lease.granted
    const { leaseTtlMsMin, leaseTtlMsMax } = limitsOf(to.capabilities)
    const ttlMs = Math.min(leaseTtlMsMax, Math.max(leaseTtlMsMin, lease.wholeMs ?? leftMs))
    lease.granted ??= patiently(world, undefined, async () => (await to.grantLease({ ttlMs })).lease)
    return await lease.granted
  }

  /** Forgets the leases whose time is over. False: there was none. */
  dropEnded(): boolean {
    const { size } = this.#leases
    const nowMs = this.#sides.world.clock.monotonicMs()
    for (const [id, { endMs }] of this.#leases) if (endMs <= nowMs) this.#leases.delete(id)
    return this.#leases.size < size
  }
}
