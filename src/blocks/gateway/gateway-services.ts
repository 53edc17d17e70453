import { RequestGate } from '../../core/admission/request-gate.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { ProxyExchange, ProxyHandler, ProxyRequest } from '../../core/contracts/http.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { Clock, Logger, Random, Timers } from '../../core/contracts/world.ts'
import type { LiveSet, ServiceDirectory } from '../discovery/discovery-types.ts'
import type { ResilienceService } from '../resilience/resilience-service.ts'
import type { KeyHash } from '../../protocols/ring/key-hash.ts'
import { type ExchangeContext, GatewayExchange } from './requests/gateway-exchange.ts'
import { GatewayCounters } from './gateway-metrics.ts'
import type { RoutingConfig } from './gateway-options.ts'
import type { GatewayPlan } from './rules/gateway-plan.ts'
import { ActorOwners } from './balancing/actor-owners.ts'
import { GatewayPolicy } from './balancing/gateway-policy.ts'
import { fieldText } from './header-fields.ts'
import { recordedPath, type RecentRoutes } from './requests/recent-routes.ts'
import type { RequestIds } from './clients/request-ids.ts'
import type { RuleMatch } from './rules/rule-table.ts'
import { SessionSharing, type SessionSharingOptions } from './balancing/session-sharing.ts'
import { type Refusal, unroutedExchange } from './requests/unrouted-exchange.ts'

export interface GatewayParts {
  readonly clock: Clock
  readonly random: Random
  readonly timers: Timers | undefined
  readonly logger: Logger
  readonly hash: KeyHash
  readonly directory: Pick<ServiceDirectory, 'watch'>
  readonly recent: RecentRoutes
  readonly ids: RequestIds
  readonly resilience?: (() => Pick<ResilienceService, 'limit'>) | undefined
  /** The store through which gateways share session placements, if any. */
  readonly sharing: Pick<SessionSharingOptions, 'store' | 'world'> | undefined
}

interface RunningService {
  /** Replaced when the service's routing changes. Requests in flight keep the old one. */
  context: ExchangeContext
  readonly liveSet: LiveSet
  readonly sharing: SessionSharing | undefined
  addresses: readonly string[]
  unsubscribe: () => void
}

const maxHoldMs = 2_000

/** The services behind a gateway. Matches each request to a rule, and starts its exchange with that service. */
export class GatewayServices implements ProxyHandler {
  readonly counters = new GatewayCounters()
  readonly #parts: GatewayParts
  readonly #owners: ActorOwners
  readonly #running = new Map<string, RunningService>()
  readonly #onAddresses: (addresses: ReadonlySet<string>) => void
  #plan: GatewayPlan | undefined

  /** `onAddresses` is called with the addresses of all instances whenever they may have changed. */
  constructor(parts: GatewayParts, onAddresses: (addresses: ReadonlySet<string>) => void) {
    this.#parts = parts
    this.#owners = new ActorOwners(parts.sharing)
    this.#onAddresses = onAddresses
  }

  begin(request: ProxyRequest): ProxyExchange {
    const { ids, recent, clock } = this.#parts
    const requestId = ids.of(request)
    const match = this.match(request)
    if (match.kind === 'rule')
      return new GatewayExchange(this.contextOf(match.rule.service), request, requestId, match)
    const context = { counters: this.counters, recent, clock }
    return unroutedExchange(context, request, requestId, this.#refusal(match.kind, request))
  }

  match(request: Pick<ProxyRequest, 'method' | 'target' | 'headers'>): RuleMatch {
    return this.#plan?.table.match(request) ?? { kind: 'none' }
  }

  /** The context of a service that the current rules name. */
  contextOf(service: string): ExchangeContext {
    return (this.#running.get(service) as RunningService).context
  }

  /** The contexts of all services, ordered by name. */
  get contexts(): readonly ExchangeContext[] {
    const contexts = [...this.#running.values()].map(({ context }) => context)
    return contexts.toSorted((a, b) => (a.service < b.service ? -1 : 1))
  }

  /** Routes by this plan from now on. Services that remain keep their sessions, loads and health. */
  apply(plan: GatewayPlan): void {
    this.#owners.follow(plan.actorTypes)
    const added = [...plan.services.keys()].filter((service) => !this.#running.has(service))
    // This may throw, so it comes before any service is changed.
    const liveSets = added.map((service) => [service, this.#parts.directory.watch(service)] as const)
    const removed = [...this.#running].filter(([service]) => !plan.services.has(service))
    for (const [service, config] of plan.services) {
      const running = this.#running.get(service)
      if (running === undefined) continue
      running.context.policy.reconfigure(config)
      running.context = { ...running.context, config }
    }
    for (const [service, liveSet] of liveSets) {
      this.#start(service, liveSet, plan.services.get(service) as RoutingConfig)
    }
    this.#plan = plan
    for (const [service, running] of removed) {
      this.#running.delete(service)
      stop(running)
    }
    this.#publishAddresses()
  }

  close(): void {
    this.#owners.close()
    for (const running of this.#running.values()) stop(running)
  }

  /** Sets up routing for a service. Its instances are followed once the other gateways' sessions are known. */
  #start(service: string, liveSet: LiveSet, config: RoutingConfig): void {
    const { clock, random, logger, hash, recent, timers } = this.#parts
    const { sharing: sharingParts, resilience } = this.#parts
    const sharing =
      sharingParts && new SessionSharing({ ...sharingParts, service, idleMs: config.sessions.idleMs })
    const places = sharing?.places
    const policy = new GatewayPolicy(config, {
      hash,
      random,
      nowMs: clock.monotonicMs(),
      places,
      manage: resilience && ((rules) => resilience().limit(`gateway ${service}`, rules)),
    })
    const counters = new GatewayCounters(this.counters)
    // The gate queues requests while the gateway's event loop is overloaded.
    const gate =
      timers && new RequestGate({ clock, timers }, { place: 'gateway', sliceMs: Infinity, maxBurst: 9_500 })
    const context = { policy, config, counters, recent, clock, logger, service, gate, owners: this.#owners }
    const running: RunningService = { context, liveSet, sharing, addresses: [], unsubscribe: () => {} }
    this.#running.set(service, running)
    const followed = sharing?.start(policy).then((isOpen) => {
      if (isOpen) this.#follow(running)
    })
    if (followed === undefined) this.#follow(running)
    this.#holdRequests(running, Promise.all([followed, liveSet.ready]))
  }

  /** Holds requests briefly until the instances are known, or a new gateway would refuse what it can soon serve. */
  #holdRequests(running: RunningService, instancesKnown: Promise<unknown>): void {
    const { timers } = this.#parts
    if (timers === undefined) return
    const known = settledWithin({ timers }, instancesKnown, maxHoldMs).then(() => {
      running.context = { ...running.context, known: undefined }
    })
    running.context = { ...running.context, known }
  }

  #follow(running: RunningService): void {
    const { policy } = running.context
    running.unsubscribe = running.liveSet.subscribe(({ instances }) => {
      policy.setInstances(instances, this.#parts.clock.monotonicMs())
      running.addresses = instances.map(({ address }) => address)
      this.#publishAddresses()
    })
  }

  #publishAddresses(): void {
    this.#onAddresses(new Set([...this.#running.values()].flatMap(({ addresses }) => addresses)))
  }

  #refusal(kind: 'none' | 'ambiguous', { target, headers }: ProxyRequest): Refusal {
    if (kind === 'ambiguous') {
      const allowed = 'an unambiguous path and host'
      return { status: 400, error: invalidArgument('request target', recordedPath(target), allowed) }
    }
    if (this.#plan === undefined)
      return { status: 503, error: refusal('unavailable', 'the gateway has not been given any rules yet') }
    const place = `${fieldText(headers, 'host') ?? ''}${recordedPath(target)}`
    return { status: 404, error: refusal('not-found', `no gateway rule matches ${place}`) }
  }
}

function stop({ liveSet, sharing, unsubscribe }: RunningService): void {
  unsubscribe()
  sharing?.close()
  liveSet.close()
}
