import { prefixRange } from '../../core/base/bytes.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { abortedError, untilAborted } from '../../core/contracts/waiting.ts'
import { createKeyHash } from '../../protocols/ring/key-hash.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import type {
  LiveSet,
  RegisterOptions,
  Registration,
  ServiceDirectory,
  ServiceInstance,
  WatchServiceOptions,
} from './discovery-types.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { checkFields, checkSpec, checkTiming } from './check-plan.ts'
import { HealthTracker } from './health-tracker.ts'
import {
  describeInstance,
  type InstanceEntry,
  instanceDefaults,
  registryName,
  serviceOfKey,
  serviceRange,
  servicesPrefix,
} from './instance-entry.ts'
import { WatchedLiveSet } from './live-set.ts'
import { leaseTtlMs, randomId } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { RegistrationHandle } from './registration.ts'
import { assertBalancerOptions, type BalancerOptions, ServiceBalancer } from './service-balancer.ts'
import { instancesIn } from './service-view.ts'
import { SharedLeases } from './shared-leases.ts'
import { type MaybeStale, readOrLastKnown } from '../../core/block/last-known.ts'
import { assertKnownOptions, callOptions } from '../../core/contracts/known-options.ts'
import { type Listing, listing } from '../../core/contracts/listing.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { assertResident } from '../../core/contracts/shifts.ts'

/** The guarantees that this block requires from the storage engine. */
export const discoveryRequirements: Requirements = {
  recipe: 'discovery',
  needs: ['linearizable', 'lease-survives-failover', 'fencing', 'watch-resume'],
}

export const discoveryDefaults = { staleAfter: '10s' } as const

export type DiscoveryOptions = ServiceOptions

/** Service discovery: a registry of leased instances, with live lists that stay usable during a store outage. */
export class Discovery extends Service implements ServiceDirectory {
  readonly #leases: SharedLeases

  constructor(options: DiscoveryOptions) {
    super('discovery', discoveryRequirements, options, [RegistrationHandle])
    const { store, world, keeper } = this
    this.#leases = new SharedLeases({ store, world, keeper })
  }

  /**
   * Registers an instance, and renews it until it is deregistered.
   * @throws `conflict` if the id is in use and `takeOver` is not set, or `invalid-argument` for an invalid
   * option.
   *
   * @example
   * ```ts
   * const registration = await althing.discovery.register({ service: 'orders', address: '10.0.0.5:8080' })
   * await registration.deregister({ drainFor: '5s' })
   * ```
   */
  async register(options: RegisterOptions): Promise<Registration & { close(): Promise<void> }> {
    assertResident(this.world, 'registering a service')
    this.assertOpen()
    assertKnownOptions(options, [
      'service',
      'id',
      'address',
      'metadata',
      'check',
      'takeOver',
      'reregister',
      'signal',
      ...Object.keys(instanceDefaults),
    ])
    const { check, signal } = options
    if (signal?.aborted === true) throw abortedError(signal)
    if (check !== undefined) assertKnownOptions(check, checkFields)
    const spec = check === undefined ? undefined : checkSpec(check)
    const tracker = new HealthTracker(check === undefined ? 'healthy' : 'unknown', checkTiming(check ?? {}))
    const nonce = randomId(this.world)
    const entry: InstanceEntry = {
      ...describeInstance(options),
      nonce,
      check: spec,
      state: 'up',
      health: tracker.health,
      registeredAtMs: this.world.clock.wallMs(),
    }
    const registration = new RegistrationHandle({
      store: this.store,
      world: this.world,
      keeper: this.keeper,
      leases: this.#leases,
      nonce,
      service: registryName('service', options.service),
      id: registryName('id', options.id ?? randomId(this.world)),
      ttlMs: leaseTtlMs('ttl', options.ttl ?? instanceDefaults.ttl),
      entry,
      check: check !== undefined && 'run' in check && check.run !== undefined ? check : undefined,
      tracker,
      reregister: options.reregister ?? true,
      onEnd: () => this.held.delete(registration),
    })
    await registration.start({ takeOver: options.takeOver ?? false, signal })
    this.held.set(registration, () => registration.deregister())
    if (this.closing.aborted) {
      await registration.deregister()
      this.assertOpen()
    }
    return registration
  }

  /** Lists a service's instances by id, including draining and unhealthy ones. */
  instances(
    service: string,
    options: CallOptions = {},
  ): Listing<ServiceInstance, readonly ServiceInstance[] & MaybeStale> {
    return listing(async () => {
      options = callOptions(options)
      this.assertOpen()
      const read = async (call: CallOptions) =>
        instancesIn((await readWholeRange(this.store, serviceRange(service), call)).kvs)
      return await readOrLastKnown(options, read, ({ length }) => length > 0)
    })
  }

  /** Lists the names of all services that have an instance, sorted. */
  services(options: CallOptions = {}): Listing<string, readonly string[] & MaybeStale> {
    return listing(async () => {
      options = callOptions(options)
      const range = { ...prefixRange(servicesPrefix), keysOnly: true }
      this.assertOpen()
      return await readOrLastKnown(
        options,
        async (call) => {
          const { kvs } = await readWholeRange(this.store, range, call)
          return [...new Set(kvs.map((kv) => serviceOfKey(kv.key)))].sort()
        },
        ({ length }) => length > 0,
      )
    })
  }

  /**
   * Returns a live list of a service's instances. Close it when you are done.
   *
   * @example
   * ```ts
   * const orders = althing.discovery.watch('orders')
   * orders.subscribe(({ instances }) => console.log(instances.map(({ address }) => address)))
   * ```
   */
  watch(service: string, options: WatchServiceOptions = {}): LiveSet & AsyncDisposable {
    assertKnownOptions(options, ['signal', 'staleAfter'])
    this.assertOpen()
    const staleAfterMs = durationArgument(
      'staleAfter',
      options.staleAfter ?? discoveryDefaults.staleAfter,
      100,
    )
    const { signal } = options
    const onAbort = (): void => liveSet.close()
    const liveSet = new WatchedLiveSet({
      store: this.store,
      world: this.world,
      service,
      staleAfterMs,
      onClose: () => {
        this.held.delete(liveSet)
        signal?.removeEventListener('abort', onAbort)
      },
    })
    this.held.set(liveSet, () => liveSet.close())
    if (signal?.aborted === true) liveSet.close()
    else signal?.addEventListener('abort', onAbort, { once: true })
    return liveSet
  }

  /**
   * Creates a client-side load balancer, and resolves once the instances have loaded. Close it when you are done.
   * @throws `invalid-argument` for an invalid option, or `aborted` if the signal aborts.
   *
   * @example
   * ```ts
   * const balancer = await althing.discovery.balancer('orders')
   * const picked = balancer.pick()
   * await fetch(`http://${picked.instance.address}/orders`).then(() => picked.done(), () => picked.failed())
   * ```
   */
  async balancer(
    service: string,
    options: BalancerOptions & WatchServiceOptions = {},
  ): Promise<ServiceBalancer> {
    assertBalancerOptions(options)
    const liveSet = this.watch(service, { signal: options.signal, staleAfter: options.staleAfter })
    try {
      await untilAborted(liveSet.ready, options.signal)
      return new ServiceBalancer(this.world, liveSet, await createKeyHash(), options)
    } catch (error) {
      liveSet.close()
      throw error
    }
  }
}
