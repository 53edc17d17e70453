import type { Duration } from '../../core/base/duration.ts'
import type { CheckSpec, HealthCheck } from './check-types.ts'
import type { MaybeStale } from '../../core/block/last-known.ts'

/** An instance's lifecycle state. A `draining` instance finishes its work, and should get no new requests. */
export type InstanceState = 'up' | 'draining'

/** An instance's health. It is `unknown` until its check first decides, and always `healthy` without a check. */
export type HealthState = 'healthy' | 'unhealthy' | 'unknown'

/** The result of a health check or of a health report. */
export interface HealthResult {
  readonly ok: boolean
  /** When the result was recorded, in milliseconds since the Unix epoch. For display only. */
  readonly atMs: number
  /** Details of the result, such as an error message, up to 256 characters. */
  readonly note?: string
}

export interface InstanceHealth {
  readonly state: HealthState
  /** True if the health changed too often recently. The instance stays `unhealthy` until it stabilises. */
  readonly flapping: boolean
  /** Up to 8 check results, newest first, as of the last health change. */
  readonly results: readonly HealthResult[]
}

/** A registered instance of a service. */
export interface ServiceInstance {
  readonly service: string
  /** The instance's id, unique within its service. */
  readonly id: string
  /** `host:port`, as registered. */
  readonly address: string
  /** The instance's zone, such as a rack or data centre. Default: `''`. */
  readonly zone: string
  /** The application version that the instance runs. Default: `''`. */
  readonly version: string
  /** The load-balancing weight, from 0 (no traffic) to 10,000. Default: 100. */
  readonly weight: number
  /** Application-defined metadata, up to 64 entries. */
  readonly metadata: Readonly<Record<string, string>>
  readonly state: InstanceState
  readonly health: InstanceHealth
  /** The HTTP, TCP or script check. Absent if the instance has a function check or none. */
  readonly check?: CheckSpec
  /** `'process'` if the instance registered itself, or `'api'` if a script or other client did so over HTTP. */
  readonly registrar: 'process' | 'api'
  /** When the instance registered, in Unix milliseconds by its own machine's clock. */
  readonly registeredAtMs: number
  /** Increases each time this id is registered, so it identifies the newer of two registrations. */
  readonly registrationRevision: number
  /** Store revision of the last change of this entry. */
  readonly revision: number
}

/** Whether an instance may get new work: it is up, healthy, and has a weight above 0. */
export function isEligible(instance: ServiceInstance): boolean {
  return instance.state === 'up' && instance.health.state === 'healthy' && instance.weight > 0
}

/** Options for registering a service instance. */
export interface RegisterOptions {
  /** The service name, 1 to 128 characters of `A-Z a-z 0-9 . _ -`. */
  readonly service: string
  /** The instance id, formatted like `service`. Without `takeOver`, a used id is a `conflict`. Default: random. */
  readonly id?: string
  /** `host:port`, with an IPv6 host in brackets. */
  readonly address: string
  /** The instance's zone, such as a rack or data centre. Default: `''`. */
  readonly zone?: string
  /** The application version that the instance runs. Default: `''`. */
  readonly version?: string
  /** The load-balancing weight, from 0 (no traffic) to 10,000. Default: 100. */
  readonly weight?: number
  /** Application-defined metadata, up to 64 entries. */
  readonly metadata?: Readonly<Record<string, string>>
  /** How long the instance stays listed after its process dies. Default: `'15s'`. */
  readonly ttl?: Duration
  /** The health check. Without one, the instance counts as healthy while it is registered. */
  readonly check?: HealthCheck
  /** Replaces a live registration with the same id, as when restarting with a fixed id. Default: false. */
  readonly takeOver?: boolean
  /** Register again, under a new lease, when the registration was lost. Default true. */
  readonly reregister?: boolean
  /** Aborts the call. */
  readonly signal?: AbortSignal
}

/** The fields of a registration that `update()` can change. */
export type InstanceUpdate = Partial<
  Pick<RegisterOptions, 'address' | 'zone' | 'version' | 'weight' | 'metadata'>
>

/** This process's entry in the service registry, renewed automatically until `deregister()`. */
export interface Registration {
  readonly service: string
  readonly id: string
  /** The instance's registry entry, as last written. */
  readonly instance: ServiceInstance
  /** Whether the entry is certain to be in the registry now. False from a lost lease until re-registration. */
  readonly isRegistered: boolean
  /**
   * Aborts with a `lost` error when the registration has ended for good: it expired and `reregister` is
   * false, or another process registered the same id.
   */
  readonly lost: AbortSignal
  /** Updates the given fields of the registration, and keeps the others. */
  update(changes: InstanceUpdate): Promise<void>
  /**
   * Reports a health result, which counts as one run of the check.
   * @throws `conflict` if the cluster checks this instance.
   */
  reportHealth(ok: boolean, note?: string): Promise<void>
  /** Marks the instance as draining. Idempotent. */
  drain(): Promise<void>
  /** Removes the entry and its lease. With `drainFor`, marks it as draining and waits that long first. Idempotent. */
  deregister(options?: { readonly drainFor?: Duration }): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

/** A snapshot of a service's known instances. Each change produces a new object. */
export interface LiveSetState {
  /** The instances, sorted by id. */
  readonly instances: readonly ServiceInstance[]
  /** True if the store has been unreachable for longer than `staleAfter`, so the data may be outdated. */
  readonly stale: boolean
  /** The store revision at which this list of instances was current. */
  readonly revision: number
}

export interface WatchServiceOptions {
  /** Stops watching when aborted. */
  readonly signal?: AbortSignal
  /** How long the store may be unreachable before the data is marked stale. Default: `'10s'`. */
  readonly staleAfter?: Duration
}

/** A live list of a service's instances. It keeps its last state while the store is unreachable. */
export interface LiveSet {
  readonly service: string
  /** The latest known instances. Before the first load, the list is empty and stale, at revision 0. */
  readonly current: LiveSetState
  /**
   * Resolves once the instances have first loaded, from a single replica if the store has no quorum. Rejects
   * with `closed` if the watch is closed first.
   */
  readonly ready: Promise<void>
  /** Yields the current state and then each change, until `close()`. A slow consumer skips to the latest state. */
  readonly changes: AsyncIterable<LiveSetState>
  /** Calls `listener` synchronously with the current state, if any, and each change. Returns an unsubscriber. */
  subscribe(listener: (state: LiveSetState) => void): () => void
  /** Stops watching the service. Safe to call more than once. */
  close(): void
}

/** Registers and finds service instances. `althing.discovery` implements this interface. */
export interface ServiceDirectory {
  /** Registers an instance, and renews it until it is deregistered. */
  register(options: RegisterOptions): Promise<Registration>
  /** Lists a service's instances by id, including draining and unhealthy ones. */
  instances(
    service: string,
    options?: { readonly signal?: AbortSignal },
  ): Promise<readonly ServiceInstance[] & MaybeStale>
  /** Lists the names of all services that have an instance, sorted. */
  services(options?: { readonly signal?: AbortSignal }): Promise<readonly string[] & MaybeStale>
  /** Returns a live list of a service's instances. Close it when you are done. */
  watch(service: string, options?: WatchServiceOptions): LiveSet
  /** Stops all watches and deregisters all instances that were registered through this object. Idempotent. */
  close(): Promise<void>
}
