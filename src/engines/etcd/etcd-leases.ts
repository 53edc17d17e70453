import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type {
  CallOptions,
  LeaseGrant,
  LeaseId,
  LeaseStatus,
  ReadOptions,
} from '../../core/contracts/store.ts'
import { readsOwnCopy } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { leaseNotFound } from '../../core/model/txn.ts'
import { type Attempt, type EtcdCalls, unary } from './calls.ts'
import type { CallHeaders, Endpoint } from './endpoint.ts'
import { etcdRange } from './key-ranges.ts'
import { methods } from './messages.ts'
import { revisionOf } from './txn-plan.ts'

/** Leases whose time and keys are asked for at once. */
const askedAtOnce = 64

/** The leases of etcd: whole seconds, ids that the client chooses. */
export class EtcdLeases {
  readonly #world: World
  readonly #calls: EtcdCalls

  constructor(world: World, calls: EtcdCalls) {
    this.#world = world
    this.#calls = calls
  }

  /**
   * The id is random, so asking again for the same one is harmless: that it exists already means that an earlier copy of the request was served. The time
   * that the server gives is at least what is asked for.
   */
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
    // Granted by a request whose answer was lost, and with it the time that the server gave.
    return grant ?? (await this.keepAlive(lease, remaining()))
  }

  async keepAlive(lease: LeaseId, options: CallOptions): Promise<LeaseGrant> {
    const [result] = await this.keepManyAlive([lease], options)
    if (isAlthingError(result)) throw result
    return result as LeaseGrant
  }

  /** All over one stream. A member answers in the order in which it was asked; etcd's proxy does not. */
  async keepManyAlive(
    leases: readonly LeaseId[],
    options: CallOptions,
  ): Promise<readonly (LeaseGrant | AlthingError)[]> {
    if (leases.length === 0) return []
    return await this.#calls.make({ repetition: 'repeatable', options, attempt: renewalOf(leases) })
  }

  /** Repeated where no answer came; that there is no such lease then leaves open whether an earlier copy of the request ended it. */
  async revoke(lease: LeaseId, options: CallOptions): Promise<{ readonly revision: number }> {
    const response = await this.#calls.make({
      repetition: 'repeatable',
      options,
      attempt: unary(methods.leaseRevoke, { id: lease }),
    })
    return { revision: revisionOf(response) }
  }

  /**
   * A member lists the leases of its own copy, so it is first made to catch up with the quorum, where that is asked for. Time and keys come from the
   * leader, lease by lease, each of its own moment.
   */
  async list(options: ReadOptions, wanted?: readonly LeaseId[]): Promise<readonly LeaseStatus[]> {
    const needsLeader = !readsOwnCopy(options)
    const remaining = this.#calls.sharing(options)
    const all = await this.#calls.make({
      repetition: 'read',
      needsLeader,
      options: remaining(),
      attempt: needsLeader ? listCaughtUp : listOwn,
    })
    const ids = all.filter((id) => wanted?.includes(Number(id)) ?? true)
    const statuses: LeaseStatus[] = []
    for (let first = 0; first < ids.length; first += askedAtOnce) {
      const page = ids.slice(first, first + askedAtOnce)
      const found = await Promise.all(page.map((id) => this.#status(id, remaining())))
      for (const status of found) if (status !== undefined) statuses.push(status)
    }
    return statuses.toSorted((a, b) => a.lease - b.lease)
  }

  /** `undefined` for one that has ended meanwhile. */
  async #status(id: bigint, options: CallOptions): Promise<LeaseStatus | undefined> {
    const attempt = unary(methods.leaseTimeToLive, { id, keys: true })
    const { ttl, grantedTtl, keys } = await this.#calls.make({ repetition: 'read', options, attempt })
    if (ttl < 0) return undefined
    return {
      lease: Number(id),
      ttlMs: grantedTtl * 1_000,
      keys: keys.toSorted(),
      remainingMs: ttl * 1_000,
    }
  }
}

type Listed = Attempt<readonly bigint[]>

const listOwn: Listed = (endpoint, headers, done) =>
  endpoint.unary(methods.leaseLeases, {}, headers, (error, response) => {
    done(
      error,
      response?.leases.map(({ id }) => id),
    )
  })

const listCaughtUp: Listed = (endpoint, headers, done) => {
  const barrier = { ...etcdRange({ key: '' }), countOnly: true }
  let cancel = endpoint.unary(methods.range, barrier, headers, (error) => {
    // etcd looks at the rights on a key after it has caught up.
    if (error === undefined || error.code === 'permission-denied') cancel = listOwn(endpoint, headers, done)
    else done(error)
  })
  return () => cancel()
}

function renewalOf(leases: readonly LeaseId[]): Attempt<readonly (LeaseGrant | AlthingError)[]> {
  return (endpoint: Endpoint, headers: CallHeaders, done) => {
    const asked = new Set(leases)
    const answers = new Map<LeaseId, LeaseGrant | AlthingError>()
    const stream = endpoint.stream(methods.leaseKeepAlive, headers, {
      message: ({ id, ttl }) => {
        if (!asked.has(id)) return
        answers.set(id, ttl > 0 ? { lease: id, ttlMs: ttl * 1_000 } : leaseNotFound(id))
        if (answers.size < asked.size) return
        // Not before: etcd's proxy would give up what is under way.
        stream.finish()
        done(
          undefined,
          leases.map((lease) => answers.get(lease) as LeaseGrant | AlthingError),
        )
      },
      ended: (error) => done(error ?? endedEarly(endpoint)),
    })
    for (const id of asked) stream.write({ id })
    return () => stream.cancel()
  }
}

function endedEarly(endpoint: Endpoint): AlthingError {
  const message = `etcd at ${endpoint.address} ended the gRPC stream that renews leases`
  return new AlthingError('unavailable', message, { outcome: 'unknown' })
}
