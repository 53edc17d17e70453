import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { HashRing, hashRingDefaults } from '../../protocols/ring/hash-ring.ts'
import type { KeyHash } from '../../protocols/ring/key-hash.ts'
import {
  type Balancer,
  type BalancerName,
  type Candidate as WeightedCandidate,
  createBalancer,
  placeOnRing,
} from './balancing-policies.ts'
import { isEligible, type LiveSet, type ServiceInstance } from './discovery-types.ts'
import type { RequestScope } from './failure-spread.ts'
import { LatencyAverages } from './latency-averages.ts'
import { OutlierEjection } from './outlier-ejection.ts'

/** Maps each balancing policy to the gateway's name for the same algorithm. */
const policies = {
  'round-robin': 'round-robin',
  weighted: 'round-robin',
  random: 'random',
  'least-connections': 'least-connections',
  'power-of-two': 'two-choices',
  'consistent-hash': 'consistent-hash',
  'least-latency': 'least-latency',
  'ip-hash': 'ip-hash',
} as const satisfies Readonly<Record<string, BalancerName>>

/**
 * How a load balancer picks an instance:
 * - `round-robin`: each in turn, ignoring weights.
 * - `weighted`: smooth weighted round robin, as in nginx.
 * - `random`: at random, by weight.
 * - `least-connections`: the fewest calls in flight relative to weight.
 * - `power-of-two`: the less loaded of two random instances.
 * - `consistent-hash`: by key, with bounded loads.
 * - `ip-hash`: the same, with the client's address as the key.
 * - `least-latency`: the faster of two random instances, by recent latency and calls in flight.
 */
export type BalancingPolicy = keyof typeof policies

/** Options for client-side load balancing. */
export interface BalancerOptions {
  /** The load-balancing algorithm. Default: `'power-of-two'`. */
  readonly policy?: BalancingPolicy
  /** Prefers instances in this zone while enough of them are usable (see `zoneShareMin`). Default: no preference. */
  readonly zone?: string
  /** Traffic spills over to all zones when the usable share of the preferred zone falls below this. Default: 0.5. */
  readonly zoneShareMin?: number
  /** Picks only instances whose version equals this string or passes this test. Default: any version. */
  readonly version?: string | ((version: string) => boolean)
  /** The maximum number of calls in flight per instance. Full instances are skipped. Default: unlimited. */
  readonly maxPicksPerInstance?: number
  /** With `consistent-hash`, caps an instance's load at this multiple (above 1) of its fair share. Default: 1.25. */
  readonly loadFactor?: number
  /** The number of consecutive failures after which an instance is temporarily ejected. Default: 5. */
  readonly maxFailures?: number
}

/** A picked instance. Call `done()` or `failed()` afterwards, so that the balancer can track load and failures. */
export interface Picked {
  /** The instance to send the call to. */
  readonly instance: ServiceInstance
  /** Reports that the call succeeded. Only the first `done()` or `failed()` counts. */
  done(): void
  /** Reports a failed call. `isRefused` (unreachable) ejects the instance at once; `isShed` (overloaded) never does. */
  failed(cause?: string, options?: { readonly isRefused?: boolean; readonly isShed?: boolean }): void
}

interface Candidate extends WeightedCandidate {
  instance: ServiceInstance
  weight: number
  load: number
  latencyMs: number
}

const ejectionDefaults = { maxFailures: 5, ejectMs: 5_000, ejectMsMax: 60_000, shareMax: 0.5 } as const

/** A client-side load balancer, from `discovery.balancer()`. If the store is down, it uses the last known instances. */
export class ServiceBalancer {
  readonly service: string
  readonly #world: World
  readonly #liveSet: LiveSet & { readonly isClosed?: boolean }
  readonly #options: BalancerOptions
  readonly #policy: BalancingPolicy
  readonly #isHashed: boolean
  readonly #balancer: Balancer
  readonly #ring: HashRing
  readonly #ejection: OutlierEjection
  readonly #latencies = new LatencyAverages()
  readonly #candidates = new Map<string, Candidate>()
  /** The eligible instances: those in the preferred zone, and all of them. */
  #inZone: readonly Candidate[] = []
  #eligible: readonly Candidate[] = []
  /** The number of instances in the preferred zone, eligible or not. */
  #zoneSize = 0

  constructor(world: World, liveSet: LiveSet, hash: KeyHash, options: BalancerOptions) {
    this.service = liveSet.service
    this.#world = world
    this.#liveSet = liveSet
    this.#options = options
    this.#policy = options.policy ?? 'power-of-two'
    this.#ring = new HashRing(hash)
    const maxFailures = options.maxFailures ?? ejectionDefaults.maxFailures
    this.#ejection = new OutlierEjection({ ...ejectionDefaults, maxFailures }, world.random)
    this.#isHashed = this.#policy === 'consistent-hash' || this.#policy === 'ip-hash'
    this.#balancer = createBalancer(policies[this.#policy], {
      random: world.random,
      ring: this.#ring,
      sessionsOn: (id) => this.#candidates.get(id)?.load ?? 0,
      loadFactor: options.loadFactor ?? hashRingDefaults.loadFactor,
    })
    liveSet.subscribe(({ instances }) => this.#setInstances(instances))
  }

  /** True if the store is unreachable, so the instance list may be outdated. */
  get isStale(): boolean {
    return this.#liveSet.current.stale
  }

  /** The number of instances currently available for selection. */
  get size(): number {
    return this.#eligible.length
  }

  /**
   * Picks an instance. The hash policies use `key` (default: random). Instances whose ids are in `tried` are
   * a last resort. With a `route`, such as `'GET /orders'`, failures of that route alone do not eject an
   * instance that serves the others.
   * @throws `unavailable` if no instance is usable or all are full. `details.instances` is the number
   * registered.
   */
  pick(key?: string, tried?: ReadonlySet<string>, route?: string): Picked {
    if (this.#liveSet.isClosed === true)
      throw refusal('closed', `the balancer of "${this.service}" is closed`)
    const nowMs = this.#world.clock.monotonicMs()
    const usable = this.#usable(nowMs)
    const untried = tried === undefined ? usable : usable.filter(({ id }) => !tried.has(id))
    const candidates = untried.length > 0 ? untried : usable
    const hashKey = key ?? (this.#isHashed ? String(this.#world.random.float()) : '')
    if (this.#policy === 'least-latency')
      for (const each of candidates) each.latencyMs = this.#latencies.of(each.id, nowMs)
    const chosen = this.#balancer.pick(candidates, hashKey) as Candidate | undefined
    if (chosen === undefined) throw this.#noInstanceError()
    return this.#pickOf(chosen, route === undefined ? undefined : { route, client: key })
  }

  /** Stops watching the service. Calls in flight can still report their result. Safe to call more than once. */
  close(): void {
    this.#liveSet.close()
  }

  /** Calls `close()` at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }

  [Symbol.dispose](): void {
    this.close()
  }

  #setInstances(instances: readonly ServiceInstance[]): void {
    const present = new Set(instances.map(({ id }) => id))
    for (const id of this.#candidates.keys()) if (!present.has(id)) this.#candidates.delete(id)
    const eligible: Candidate[] = []
    const { zone } = this.#options
    this.#zoneSize = 0
    for (const instance of instances) {
      if (!this.#hasVersion(instance)) continue
      if (zone !== undefined && instance.zone === zone) this.#zoneSize++
      const candidate = this.#candidateOf(instance)
      if (isEligible(instance)) eligible.push(candidate)
    }
    this.#eligible = eligible
    this.#inZone = zone === undefined ? [] : eligible.filter(({ instance }) => instance.zone === zone)
    this.#ejection.retain(new Set(eligible.map(({ id }) => id)))
    this.#latencies.retain(present)
    if (this.#isHashed) placeOnRing(this.#ring, new Map(eligible.map(({ id, weight }) => [id, weight])))
  }

  #candidateOf(instance: ServiceInstance): Candidate {
    const { id } = instance
    const weight = this.#policy === 'round-robin' ? 100 : instance.weight
    const known = this.#candidates.get(id)
    if (known?.instance.registrationRevision === instance.registrationRevision) {
      known.instance = instance
      known.weight = weight
      return known
    }
    // A new process has this id, so the previous one's failures and latency no longer count.
    this.#ejection.forget(id)
    this.#latencies.forget(id)
    const candidate = { id, weight, load: 0, latencyMs: 0, instance }
    this.#candidates.set(id, candidate)
    return candidate
  }

  #hasVersion({ version }: ServiceInstance): boolean {
    const wanted = this.#options.version
    if (wanted === undefined) return true
    return typeof wanted === 'string' ? version === wanted : wanted(version)
  }

  /** Prefers the zone while enough of it is usable. Returns ejected instances only if there are no others. */
  #usable(nowMs: number): readonly Candidate[] {
    const inZone = this.#available(this.#inZone, nowMs)
    const share = this.#zoneSize === 0 ? 0 : inZone.length / this.#zoneSize
    if (inZone.length > 0 && share >= (this.#options.zoneShareMin ?? 0.5)) return inZone
    const available = this.#available(this.#eligible, nowMs)
    return available.length > 0 ? available : this.#eligible.filter((candidate) => this.#hasRoom(candidate))
  }

  #available(candidates: readonly Candidate[], nowMs: number): readonly Candidate[] {
    return candidates.filter(
      (candidate) => !this.#ejection.isEjected(candidate.id, nowMs) && this.#hasRoom(candidate),
    )
  }

  #hasRoom({ load }: Candidate): boolean {
    return load < (this.#options.maxPicksPerInstance ?? Number.POSITIVE_INFINITY)
  }

  #pickOf(candidate: Candidate, scope: RequestScope | undefined): Picked {
    candidate.load++
    const begunMs = this.#world.clock.monotonicMs()
    let hasEnded = false
    const end = (outcome: 'success' | 'failure' | 'refused' | 'shed', cause: string): void => {
      if (hasEnded) return
      hasEnded = true
      candidate.load--
      // The result says nothing about a new process that has taken the id since.
      if (this.#candidates.get(candidate.id) !== candidate) return
      const nowMs = this.#world.clock.monotonicMs()
      if (outcome !== 'shed') this.#ejection.record(candidate.id, outcome, cause, nowMs, scope)
      this.#latencies.record(candidate.id, nowMs - begunMs, outcome !== 'success', nowMs)
    }
    return {
      instance: candidate.instance,
      done: () => end('success', ''),
      failed: (cause = 'failed', { isRefused = false, isShed = false } = {}) => {
        if (isRefused) end('refused', cause)
        else end(isShed ? 'shed' : 'failure', cause)
      },
    }
  }

  #noInstanceError(): AlthingError {
    const { instances, stale } = this.#liveSet.current
    let why = 'all are at their limit of calls in flight (maxPicksPerInstance)'
    if (instances.length === 0) why = 'it has none'
    else if (this.#eligible.length === 0)
      why = 'none is healthy, has the requested version and has a weight above 0'
    return refusal('unavailable', `no instance of service "${this.service}" can be picked: ${why}`, {
      instances: instances.length,
      stale,
    })
  }
}

export function assertBalancerOptions(options: BalancerOptions): void {
  assertKnownOptions(options, [
    'policy',
    'zone',
    'zoneShareMin',
    'version',
    'maxPicksPerInstance',
    'maxFailures',
    'loadFactor',
    'staleAfter',
    'signal',
  ])
  // These stand-ins for absent options only have to be valid. They are not the defaults.
  const { policy = 'random', zoneShareMin = 0, loadFactor = 2 } = options
  if (!Object.hasOwn(policies, policy)) {
    throw invalidArgument('policy', policy, `one of ${Object.keys(policies).join(', ')}`)
  }
  if (!(zoneShareMin >= 0 && zoneShareMin <= 1)) {
    throw invalidArgument('zoneShareMin', zoneShareMin, 'a number from 0 to 1')
  }
  if (!(loadFactor > 1)) throw invalidArgument('loadFactor', loadFactor, 'a number greater than 1')
  for (const field of ['maxPicksPerInstance', 'maxFailures'] as const) {
    wholeNumber(field, options[field] ?? 1, 1, Infinity)
  }
}
