import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import {
  type CallOptions,
  type LeaseGrant,
  type LeaseId,
  type LeaseStatus,
  type ReadOptions,
  readsOwnCopy,
} from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { leaseNotFound } from '../../core/model/txn.ts'
import { type Attempt, type EtcdCalls, unary } from './calls.ts'
import type { Endpoint } from './endpoint.ts'
import { etcdRange } from './key-ranges.ts'
import { methods } from './messages.ts'
import { revisionOf } from './txn-plan.ts'

/** The number of leases whose status is read concurrently. */
const statusBatchSize = 64

/** Grants, renews and lists etcd's leases. Their TTLs are whole seconds, and the client chooses their ids. */
export class EtcdLeases {
  readonly #world: World
  readonly #calls: EtcdCalls

  constructor(world: World, calls: EtcdCalls) {
    this.#world = world
    this.#calls = calls
  }

  /** Grants a lease of at least `ttlMs`. The id is random, so a conflict on a retry means an earlier attempt won. */
  async grant(ttlMs: number, options: CallOptions): Promise<LeaseGrant> {
    const remaining = this.#calls.sharing(options)
    const lease = this.#world.random.integer(1, Number.MAX_SAFE_INTEGER)
    let isRepeated = false
    const grant = await this.#calls.make<LeaseGrant | undefined>({
      repetition: 'repeatable',
      options,
      attempt: (endpoint, headers, done) => {
        const wasRepeated = isRepeated
        isRepeated = true
        const request = { ttl: Math.ceil(ttlMs / 1_000), id: lease }
        return endpoint.unary(methods.leaseGrant, request, headers, (error, response) => {
          if (response !== undefined) done(undefined, { lease, ttlMs: response.ttl * 1_000 })
          else if (wasRepeated && error?.code === 'conflict') done(undefined, undefined)
          else done(error)
        })
      },
    })
    // If an earlier attempt granted the lease, its answer was lost, so a renewal must read the TTL.
    return grant ?? (await this.keepAlive(lease, remaining()))
  }

  async keepAlive(lease: LeaseId, options: CallOptions): Promise<LeaseGrant> {
    const [result] = await this.keepManyAlive([lease], options)
    if (isAlthingError(result)) throw result
    return result as LeaseGrant
  }

  /** Renews all leases over one stream. A member answers in order, but etcd's proxy does not. */
  async keepManyAlive(
    leases: readonly LeaseId[],
    options: CallOptions,
  ): Promise<readonly (LeaseGrant | AlthingError)[]> {
    if (leases.length === 0) return []
    return await this.#calls.make({ repetition: 'repeatable', options, attempt: renewalOf(leases) })
  }

  /** Revokes a lease. After a retry, `lease-not-found` may mean that an earlier attempt succeeded. */
  async revoke(lease: LeaseId, options: CallOptions): Promise<{ readonly revision: number }> {
    const attempt = unary(methods.leaseRevoke, { id: lease })
    return { revision: revisionOf(await this.#calls.make({ repetition: 'repeatable', options, attempt })) }
  }

  /** Lists a member's leases, then reads each status. The member first catches up, unless a stale read is allowed. */
  async list(options: ReadOptions, wanted?: readonly LeaseId[]): Promise<readonly LeaseStatus[]> {
    const needsLeader = !readsOwnCopy(options)
    const remaining = this.#calls.sharing(options)
    const all = await this.#calls.read(needsLeader ? listCaughtUp : listLocal, remaining(), needsLeader)
    const ids = all.filter((id) => wanted?.includes(Number(id)) ?? true)
    const statuses: LeaseStatus[] = []
    for (let first = 0; first < ids.length; first += statusBatchSize) {
      const page = ids.slice(first, first + statusBatchSize)
      const found = await Promise.all(page.map((id) => this.#status(id, remaining())))
      for (const status of found) if (status !== undefined) statuses.push(status)
    }
    return statuses.toSorted((a, b) => a.lease - b.lease)
  }

  /** Returns `undefined` for a lease that has ended meanwhile. */
  async #status(id: bigint, options: CallOptions): Promise<LeaseStatus | undefined> {
    const attempt = unary(methods.leaseTimeToLive, { id, keys: true })
    const { ttl, grantedTtl, keys } = await this.#calls.read(attempt, options)
    if (ttl < 0) return undefined
    return { lease: Number(id), ttlMs: grantedTtl * 1_000, keys: keys.toSorted(), remainingMs: ttl * 1_000 }
  }
}

type Listed = Attempt<readonly bigint[]>

const listLocal: Listed = (endpoint, headers, done) =>
  endpoint.unary(methods.leaseLeases, {}, headers, (error, response) => {
    const ids = response?.leases.map(({ id }) => id)
    done(error, ids)
  })

const listCaughtUp: Listed = (endpoint, headers, done) => {
  const barrier = { ...etcdRange({ key: '' }), countOnly: true }
  let cancel = endpoint.unary(methods.range, barrier, headers, (error) => {
    // etcd checks permissions only after it has caught up, so a denial serves as well.
    if (error === undefined || error.code === 'permission-denied') cancel = listLocal(endpoint, headers, done)
    else done(error)
  })
  return () => cancel()
}

function renewalOf(leases: readonly LeaseId[]): Attempt<readonly (LeaseGrant | AlthingError)[]> {
  return (endpoint, headers, done) => {
    const requested = new Set(leases)
    const answers = new Map<LeaseId, LeaseGrant | AlthingError>()
    const stream = endpoint.stream(methods.leaseKeepAlive, headers, {
      message: ({ id, ttl }) => {
        if (!requested.has(id)) return
        answers.set(id, ttl > 0 ? { lease: id, ttlMs: ttl * 1_000 } : leaseNotFound(id))
        if (answers.size < requested.size) return
        // Finish only now, or etcd's proxy would drop the renewals in flight.
        stream.finish()
        const results = leases.map((lease) => answers.get(lease) as LeaseGrant | AlthingError)
        done(undefined, results)
      },
      ended: (error) => done(error ?? endedEarly(endpoint)),
    })
    for (const id of requested) stream.write({ id })
    return () => stream.cancel()
  }
}

function endedEarly(endpoint: Endpoint): AlthingError {
  const message = `etcd at ${endpoint.address} ended the gRPC stream that renews leases`
  return new AlthingError('unavailable', message, { outcome: 'unknown' })
}
