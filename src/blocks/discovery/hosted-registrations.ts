import type { Duration } from '../../core/base/duration.ts'
import { isAsRead } from '../../core/block/key-operations.ts'
import { AlthingError, invalidArgument, refusal, retryableConflict } from '../../core/contracts/errors.ts'
import type { CallOptions, KeyValue, LeaseId, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { fenceCompare } from '../../core/block/fencing.ts'
import { leaseTtlMs, shortText } from '../../core/block/names.ts'
import { checkSpec, checkedByCluster } from './check-plan.ts'
import type { ActiveCheck } from './check-types.ts'
import type { RegisterOptions, ServiceInstance } from './discovery-types.ts'
import {
  decodeInstanceEntry,
  describeInstance,
  encodeInstanceEntry,
  type InstanceEntry,
  instanceKey,
  instanceOf,
  serviceRange,
  descriptionFields,
} from './instance-entry.ts'
import { assertKnownOptions, callOptions } from '../../core/contracts/known-options.ts'
import { didYouMean } from '../../core/contracts/no-such-name.ts'

/** Identifies an instance that is registered through a node, such as by a script or a client in another language. */
export interface HostedPlace {
  /** The name of the service. */
  readonly service: string
  /** The instance's id, unique within its service. */
  readonly id: string
}

export interface HostOptions
  extends HostedPlace,
    Pick<RegisterOptions, 'address' | 'zone' | 'version' | 'weight' | 'metadata' | 'takeOver'> {
  /** Removes the instance unless it is renewed within this time. Without it, `check` is required. */
  readonly ttl?: Duration
  /** The health check. The cluster always runs it, regardless of `by`. */
  readonly check?: ActiveCheck
}

const maxAttempts = 5

/**
 * Manages registrations for clients that cannot hold a lease. They renew within a TTL, are checked by the
 * cluster, or both. Any node can serve any call.
 */
export class HostedRegistrations {
  readonly #store: Store
  readonly #world: World

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
  }

  /**
   * Registers or updates an instance. Repeating the call renews it and keeps its health.
   * @throws `conflict` if a process has registered the id itself and `takeOver` is not set.
   */
  async register(options: HostOptions, call: CallOptions = {}): Promise<ServiceInstance> {
    assertKnownOptions(options, ['service', 'id', ...descriptionFields, 'takeOver', 'ttl', 'check'])
    call = callOptions(call)
    const { ttl, check } = options
    if (ttl === undefined && check === undefined)
      throw invalidArgument(
        'ttl',
        ttl,
        'set unless there is a check, so that a dead instance can be detected',
      )
    const ttlMs = ttl === undefined ? undefined : leaseTtlMs('ttl', ttl)
    const spec = check === undefined ? undefined : checkSpec({ ...check, by: 'cluster' })
    const described = describeInstance(options)
    const key = instanceKey(options.service, options.id)
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      const former = await this.#find(key, call)
      this.#assertMayReplace(options, former?.entry)
      if (former !== undefined && former.entry.registrar !== 'api') {
        // Take over from a process. Deleting its entry, rather than overwriting it, invalidates its fencing token.
        await this.#remove(former.kv, call)
        continue
      }
      const hasSameCheck = former !== undefined && JSON.stringify(former.entry.check) === JSON.stringify(spec)
      const state = spec === undefined ? 'healthy' : 'unknown'
      const entry: InstanceEntry = {
        ...described,
        state: 'up',
        health: hasSameCheck ? former.entry.health : { state, flapping: false, results: [] },
        registeredAtMs: former?.entry.registeredAtMs ?? this.#world.clock.wallMs(),
        registrar: 'api',
        check: spec,
      }
      const lease = ttlMs === undefined ? 0 : (await this.#store.grantLease({ ttlMs }, call)).lease
      const written = await this.#write(key, former?.kv, entry, lease, call)
      if (written !== undefined) return instanceOf(options.service, options.id, entry, written)
    }
    throw retryableConflict(`${options.service}/${options.id} is being changed by another client; try again`)
  }

  /**
   * Restarts the instance's TTL.
   * @throws `not-found` if it is no longer registered. Register it again.
   */
  async renew(place: HostedPlace, call: CallOptions = {}): Promise<{ readonly ttlMs: number | undefined }> {
    call = callOptions(call)
    const { kv } = await this.#findHosted(place, call)
    if (kv.lease === 0) return { ttlMs: undefined }
    return { ttlMs: (await this.#store.keepLeaseAlive(kv.lease, call)).ttlMs }
  }

  /**
   * Sets the instance's health immediately.
   * @throws `conflict` if the cluster checks this instance.
   */
  async report(place: HostedPlace, ok: boolean, note?: string, call: CallOptions = {}): Promise<void> {
    call = callOptions(call)
    const text = shortText('note', note, 256)
    await this.#change(place, call, (entry) => {
      if (entry.check !== undefined) throw checkedByCluster()
      const result = { ok, atMs: this.#world.clock.wallMs(), note: text }
      const results = [result, ...entry.health.results].slice(0, 8)
      return { ...entry, health: { state: ok ? 'healthy' : 'unhealthy', flapping: false, results } }
    })
  }

  /** Marks the instance as draining, so that it gets no new requests. */
  async drain(place: HostedPlace, call: CallOptions = {}): Promise<void> {
    call = callOptions(call)
    await this.#change(place, call, (entry) => ({ ...entry, state: 'draining' }))
  }

  /**
   * Removes the instance, and returns whether it was registered.
   * @throws `conflict` if a process has registered it itself.
   */
  async deregister(place: HostedPlace, call: CallOptions = {}): Promise<boolean> {
    call = callOptions(call)
    const key = instanceKey(place.service, place.id)
    const former = await this.#find(key, call)
    if (former === undefined) return false
    this.#assertMayReplace({ ...place, takeOver: false }, former.entry)
    const isRemoved = await this.#remove(former.kv, call)
    this.#dropLease(former.kv.lease)
    return isRemoved
  }

  async #remove({ key, createRevision }: KeyValue, call: CallOptions): Promise<boolean> {
    const reply = await this.#store.txn(
      { compare: [fenceCompare({ key, token: createRevision })], then: [{ op: 'delete', key }] },
      call,
    )
    return reply.succeeded
  }

  async #change(
    place: HostedPlace,
    call: CallOptions,
    change: (entry: InstanceEntry) => InstanceEntry,
  ): Promise<void> {
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      const { kv, entry } = await this.#findHosted(place, call)
      const value = encodeInstanceEntry(change(entry))
      const put = { op: 'put', key: kv.key, value, lease: 'keep' } as const
      const reply = await this.#store.txn({ compare: [isAsRead(kv.key, kv)], then: [put] }, call)
      if (reply.succeeded) return
    }
    throw retryableConflict(`${place.service}/${place.id} is being changed by another client; try again`)
  }

  async #findHosted(place: HostedPlace, call: CallOptions): Promise<{ kv: KeyValue; entry: InstanceEntry }> {
    const found = await this.#find(instanceKey(place.service, place.id), call)
    if (found === undefined) throw await notRegistered(this.#store, place, call)
    this.#assertMayReplace({ ...place, takeOver: false }, found.entry)
    return found
  }

  async #find(
    key: string,
    call: CallOptions,
  ): Promise<{ readonly kv: KeyValue; readonly entry: InstanceEntry } | undefined> {
    const [kv] = (await this.#store.range({ key }, call)).kvs
    const entry = kv === undefined ? undefined : decodeInstanceEntry(kv.value)
    return kv === undefined || entry === undefined ? undefined : { kv, entry }
  }

  #assertMayReplace(
    { service, id, takeOver = false }: HostedPlace & { readonly takeOver?: boolean },
    former: InstanceEntry | undefined,
  ): void {
    if (former === undefined || former.registrar === 'api' || takeOver) return
    throw refusal(
      'conflict',
      `${service}/${id} was registered by a process, and only that process can change it`,
      { service, id },
    )
  }

  /** Writes the entry, or returns `undefined` if it has changed since it was read. */
  async #write(
    key: string,
    former: KeyValue | undefined,
    entry: InstanceEntry,
    lease: LeaseId,
    call: CallOptions,
  ): Promise<{ readonly createRevision: number; readonly modRevision: number } | undefined> {
    try {
      const reply = await this.#store.txn(
        {
          compare: [isAsRead(key, former)],
          then: [{ op: 'put', key, value: encodeInstanceEntry(entry), ...(lease === 0 ? {} : { lease }) }],
        },
        call,
      )
      if (!reply.succeeded) {
        this.#dropLease(lease)
        return undefined
      }
      if (former !== undefined) this.#dropLease(former.lease)
      return { createRevision: former?.createRevision ?? reply.revision, modRevision: reply.revision }
    } catch (error) {
      this.#dropLease(lease)
      throw error
    }
  }

  /** Revokes a lease in the background. If that fails, the lease expires by itself. */
  #dropLease(lease: LeaseId): void {
    if (lease === 0) return
    this.#store.revokeLease(lease).catch((error: unknown) => {
      this.#world.logger.log('debug', 'could not revoke an unused lease; it will expire', {
        lease,
        error: String(error),
      })
    })
  }
}

/** A `not-found` error that suggests the nearest instance of the service. */
export async function notRegistered(
  store: Store,
  { service, id }: HostedPlace,
  call: CallOptions,
): Promise<AlthingError> {
  const range = serviceRange(service)
  const { kvs } = await store.range({ ...range, keysOnly: true, skipCount: true, limit: 1_000 }, call)
  const ids = kvs.map(({ key }) => key.slice(range.key.length))
  const hint = ids.length === 0 ? `; ${service} has no instances` : didYouMean(id, ids)
  return refusal('not-found', `${service}/${id} is not registered${hint}`)
}
