import { dominantShare, noResources, plus, type Resources } from '../resources.ts'
import type { SchedulerSettings, TenantSettings } from './settings.ts'

/** Tracks each tenant's share of the pool during planning, and applies the scheduling policy to it. */
export class Shares {
  readonly #settings: SchedulerSettings
  readonly #total: Resources
  readonly #held = new Map<string, Resources>()

  constructor(settings: SchedulerSettings, total: Resources) {
    this.#settings = settings
    this.#total = total
  }

  add(tenant: string, needs: Resources, times = 1): void {
    this.#held.set(tenant, plus(this.#held.get(tenant) ?? noResources, needs, times))
  }

  /** The tenant's dominant share, if it also held `more`. */
  of(tenant: string, more = noResources): number {
    return dominantShare(plus(this.#held.get(tenant) ?? noResources, more), this.#total)
  }

  /** The tenant with the lowest rank goes first. */
  rank(tenant: string): number {
    const { policy } = this.#settings
    if (policy === 'fifo') return 0
    const filled = this.#filled(tenant, noResources)
    return policy === 'capacity' ? Math.min(1, filled) : filled
  }

  allows(tenant: string, more: Resources): boolean {
    return this.isWithinMax(tenant, plus(this.#held.get(tenant) ?? noResources, more))
  }

  /** Whether the tenant may hold this much in all. */
  isWithinMax(tenant: string, all: Resources): boolean {
    const { most = 1 } = this.#rulesOf(tenant)
    return most === 1 || dominantShare(all, this.#total) <= most
  }

  /** Whether one tenant may preempt another. The loser must not fall behind the winner, or they would swap forever. */
  mayTake(winner: string, gained: Resources, loser: string, lost: Resources): boolean {
    const { policy } = this.#settings
    if (policy === 'fifo' || winner === loser) return false
    const won = this.#filled(winner, gained)
    const left = this.#filled(loser, plus(noResources, lost, -1))
    return policy === 'fair' ? won <= left : won <= 1 && left >= 1
  }

  /** The tenant's share divided by its entitlement: its weight, or its guaranteed share. */
  #filled(tenant: string, more: Resources): number {
    const { weight = 1, guaranteed = 0 } = this.#rulesOf(tenant)
    const entitlement = this.#settings.policy === 'fair' ? weight : guaranteed
    return entitlement === 0 ? Infinity : this.of(tenant, more) / entitlement
  }

  #rulesOf(tenant: string): TenantSettings {
    const { tenants } = this.#settings
    return Object.hasOwn(tenants, tenant) ? (tenants[tenant] as TenantSettings) : {}
  }
}
