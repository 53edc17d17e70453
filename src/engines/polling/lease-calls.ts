import { AlthingError } from '../../core/contracts/errors.ts'
import type { CallOptions, LeaseGrant, LeaseId } from '../../core/contracts/store.ts'
import { leaseNotFound } from '../../core/model/txn.ts'
import { validateRenewals } from '../../core/model/validate.ts'
import type { LeaseStore } from '../../core/leases/renewal/renewal-runner.ts'
import type { Calls } from './calls.ts'
import type { ServerCommands } from './server.ts'

type RenewalCommands = Pick<ServerCommands<never, never, never, never>, 'keepAlive'>

/** Renews leases on a server. Both the store and the renewal thread use it. */
export class LeaseCalls implements LeaseStore {
  readonly #calls: Calls<never, unknown>
  readonly #commands: RenewalCommands

  constructor(calls: Calls<never, unknown>, commands: RenewalCommands) {
    this.#calls = calls
    this.#commands = commands
  }

  async keepLeaseAlive(lease: LeaseId, options: CallOptions): Promise<LeaseGrant> {
    const [renewed] = await this.keepLeasesAlive([lease], options)
    if (renewed instanceof AlthingError) throw renewed
    return renewed as LeaseGrant
  }

  async keepLeasesAlive(
    leases: readonly LeaseId[],
    options: CallOptions,
  ): Promise<readonly (LeaseGrant | AlthingError)[]> {
    validateRenewals(leases)
    if (leases.length === 0) return []
    const sent = [...leases]
    const ttls = await this.#calls.repeat(options, (attempt) => this.#commands.keepAlive(sent, attempt))
    return sent.map((lease, i) => {
      const ttlMs = ttls[i] as number
      return ttlMs === 0 ? leaseNotFound(lease) : { lease, ttlMs }
    })
  }
}
