import { settledWithin } from '../../core/contracts/waiting.ts'
import type { Duration } from '../../core/base/duration.ts'
import { errorText } from '../../core/base/error-text.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type {
  HttpProxyHost,
  HttpProxyOptions,
  HttpProxyServer,
  ProxyRequest,
  ServerTls,
} from '../../core/contracts/http.ts'
import type { Store } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ServiceDirectory } from '../discovery/discovery-types.ts'
import { registryName } from '../discovery/instance-entry.ts'
import { createKeyHash } from '../../protocols/ring/key-hash.ts'
import { type ClientIdentity, identifyClient } from './clients/client-identity.ts'
import type { GatewayMetrics } from './gateway-metrics.ts'
import { parseRoutingOptions, type RoutingConfig, type RoutingOptions } from './gateway-options.ts'
import { type GatewayPlan, gatewayPlan, serviceFields } from './rules/gateway-plan.ts'
import type { InstanceView, Route } from './balancing/gateway-policy.ts'
import type { GatewayRule } from './rules/gateway-rule.ts'
import { checkedRules } from './rules/gateway-rule-schema.ts'
import { type GatewayParts, GatewayServices } from './gateway-services.ts'
import { RecentRoutes, type RequestExplanation, type RouteRecord } from './requests/recent-routes.ts'
import { RequestIds } from './clients/request-ids.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { withCurrentRuleNames } from './migrations/rule-names.ts'
import { openedStores } from '../../core/block/opened-store.ts'

export interface GatewayDependencies {
  readonly world: Pick<World, 'clock' | 'random' | 'logger'> & Partial<Pick<World, 'timers'>>
  /** The HTTP transport. Use `new NodeHttpProxyHost()` outside the simulator. */
  readonly http: HttpProxyHost
  /** The source of service instances, usually `althing.discovery`. */
  readonly directory: Pick<ServiceDirectory, 'watch'>
  /**
   * The store (`althing.raw`) through which gateways share session placement and find the owners of actors.
   * Requires `world.timers`. Default: none.
   */
  readonly store?: Store
}

/** A source of rules that can change at run time, such as a config reader with the `gatewayRules` schema. */
export interface RuleSource {
  /** A promise for the first rules. `createGateway` waits up to 2 s for it. */
  readonly ready?: unknown
  /** Calls `listener` with the first rules and after each change. Returns a function that unsubscribes. */
  subscribe(
    listener: (state: { readonly values: { readonly routes?: unknown }; readonly version?: number }) => void,
  ): () => void
}

/** Options of a gateway for a single service. */
export interface GatewayOptions extends RoutingOptions {
  /** The service to route to, by its name in discovery. Its instances must serve plain HTTP at `host:port`. */
  readonly service: string
  /** The address to listen on, as `host:port`. Port 0 picks a free port. */
  readonly listen: string
  /** Size limits and timeouts for connections, requests and responses. */
  readonly limits?: Omit<HttpProxyOptions, 'address' | 'tls'>
  /** Enables HTTPS with HTTP/2 and HTTP/1.1. Default: unencrypted HTTP/1.1. */
  readonly tls?: ServerTls
  /** How many routes {@link Gateway.recentRoutes} remembers: 0..10,000. Default 256. */
  readonly maxRecentRoutes?: number
}

/** Options of a gateway for several services. They apply to all services unless a rule overrides them. */
export interface RoutedGatewayOptions extends Omit<GatewayOptions, 'service'> {
  /** The routing rules, or a source that updates them at run time. */
  readonly routes: readonly GatewayRule[] | RuleSource
}

/** One client and what the gateway would do with its next request. */
export interface RouteExplanation {
  /** The name of the matching rule. Absent, like `service`, if no rule matches. */
  readonly rule?: string
  readonly service?: string
  readonly identity: ClientIdentity
  readonly route: Route | { readonly kind: 'none'; readonly cause: 'no-rule' }
  /** The instances of the service. */
  readonly instances: readonly InstanceView[]
}

/** One service behind the gateway. */
export interface GatewayServiceView {
  readonly service: string
  readonly metrics: GatewayMetrics
  /** The instances of the service. */
  readonly instances: readonly InstanceView[]
}

/**
 * An HTTP and WebSocket reverse proxy for services in discovery. By default, each client sticks to one
 * instance, and a failed instance moves only its own clients.
 */
export interface Gateway extends AsyncDisposable {
  /** The `host:port` that the gateway is listening on. */
  readonly address: string
  /** Returns the gateway's current metrics. */
  metrics(): GatewayMetrics
  /** Lists the instances of all services, sorted by service and id. */
  instances(): readonly InstanceView[]
  /** Lists the services with their metrics and instances, sorted by name. */
  services(): readonly GatewayServiceView[]
  /** Explains how the request with this `x-request-id` was routed, or returns `undefined` if it is forgotten. */
  why(request: { readonly requestId: string }): RequestExplanation | undefined
  /** Where the next request of this client would go, and why. Changes nothing. */
  why(client: WhyQuestion): RouteExplanation
  /** The routes that the last requests took, newest first. */
  recentRoutes(): readonly RouteRecord[]
  /**
   * Replaces the routing rules. Requests in flight and open WebSockets are unaffected.
   * @throws `invalid-argument` if a rule is invalid. The old rules then stay.
   */
  setRoutes(routes: readonly GatewayRule[]): void
  /**
   * Stops accepting connections, and waits for requests in flight. Closes what remains after `within`
   * (default: `'30s'`). With `idle`, it checks at that interval for WebSockets and GET event streams that
   * have carried no data, and closes them early.
   */
  drain(options?: { readonly within?: Duration; readonly idle?: Duration }): Promise<void>
  /** Closes all connections immediately. Safe to call more than once. */
  close(): Promise<void>
}

/** A hypothetical request to explain. The first of `userId`, `deviceId` and `address` identifies the client. */
export interface WhyQuestion {
  /** The client's user id. */
  readonly userId?: string
  /** The client's device id. */
  readonly deviceId?: string
  /** The client's IP address. */
  readonly address?: string
  /** Whether the request is a WebSocket upgrade. */
  readonly isUpgrade?: boolean
  /** The HTTP method. Default: `'GET'`. */
  readonly method?: string
  /** The request's host name. */
  readonly host?: string
  /** The request path. Default: `'/'`. */
  readonly path?: string
  /** Request headers for rules to match, by lower-case name. */
  readonly headers?: Readonly<Record<string, string>>
}

const maxRulesMs = 2_000
const optionNames = [
  'service',
  'routes',
  'listen',
  'limits',
  'tls',
  'maxRecentRoutes',
  'trustedProxies',
  'cookie',
  'token',
  'userOf',
  'priority',
  'priorityOf',
  ...Object.keys(serviceFields),
]

/** Starts a gateway on any transport. The public `createGateway` in adapters/node-gateway.ts wraps this. */
export async function createGateway(
  dependencies: GatewayDependencies,
  options: GatewayOptions | RoutedGatewayOptions,
): Promise<Gateway> {
  assertKnownOptions(options, optionNames)
  const maxRecentRoutes = wholeNumber('maxRecentRoutes', options.maxRecentRoutes ?? 256, 0, 10_000)
  const config = parseRoutingOptions(options)
  const { service, routes } = options as Partial<GatewayOptions & RoutedGatewayOptions>
  if ((service === undefined) === (routes === undefined))
    throw invalidArgument('service', service, 'set if routes is not, and omitted otherwise')
  const rules = isSource(routes)
    ? undefined
    : (routes ?? [{ service: registryName('service', service ?? '') }])
  // Validate the rules before the port is opened.
  if (rules !== undefined) planOf(rules, options)
  const { clock, random, logger, timers } = dependencies.world
  const { store, directory } = dependencies
  if (store !== undefined && timers === undefined)
    throw invalidArgument('world.timers', timers, 'provided when store is set')
  const sharing = store && timers && { store, world: { clock, random, logger, timers } }
  const ids = new RequestIds(random, config.identity.trustedProxies)
  const recent = new RecentRoutes(maxRecentRoutes)
  const hash = await createKeyHash()
  const parts = { clock, random, logger, timers, hash, directory, recent, ids, sharing }
  const resilience = managingLimits(store)
  const services = new GatewayServices({ ...parts, resilience }, (addresses) => server.retain(addresses))
  const { listen: address, tls } = options
  const proxyOptions = { ...options.limits, address, ...(tls === undefined ? {} : { tls }) }
  const server = await dependencies.http.listen(proxyOptions, services)
  const gateway = new RunningGateway(parts, options, config, services, server)
  try {
    if (rules !== undefined) gateway.setRoutes(rules)
    if (isSource(routes)) gateway.follow(routes)
  } catch (error) {
    await gateway.close()
    throw error
  }
  if (isSource(routes) && timers !== undefined)
    await settledWithin({ timers }, Promise.resolve(routes.ready), maxRulesMs)
  return gateway
}

function isSource(routes: RoutedGatewayOptions['routes'] | undefined): routes is RuleSource {
  return typeof routes === 'object' && routes !== null && 'subscribe' in routes
}

function planOf(routes: readonly GatewayRule[], options: RoutingOptions): GatewayPlan {
  return gatewayPlan(checkedRules(routes), options)
}

/** @internal Replaces the cookie and token keys. Throws `invalid-argument`, and then keeps the old ones. */
export function replaceKeys(gateway: Gateway, keys: Pick<RoutingOptions, 'cookie' | 'token'>): void {
  if (gateway instanceof RunningGateway) gateway.replaceKeys(keys)
}

class RunningGateway implements Gateway {
  readonly #parts: GatewayParts
  #options: RoutingOptions
  #routes: readonly GatewayRule[] | undefined
  readonly #config: RoutingConfig
  readonly #services: GatewayServices
  readonly #server: HttpProxyServer
  #isClosed = false
  #unfollow: () => void = () => {}

  constructor(
    parts: GatewayParts,
    options: RoutingOptions,
    config: RoutingConfig,
    services: GatewayServices,
    server: HttpProxyServer,
  ) {
    this.#parts = parts
    this.#options = options
    this.#config = config
    this.#services = services
    this.#server = server
  }

  get address(): string {
    return this.#server.address
  }

  metrics(): GatewayMetrics {
    const { contexts, counters } = this.#services
    return counters.snapshot(contexts.reduce((sum, { policy }) => sum + policy.sessions.size, 0))
  }

  instances(): readonly InstanceView[] {
    return this.services().flatMap(({ instances }) => instances)
  }

  services(): readonly GatewayServiceView[] {
    return this.#services.contexts.map((context) => ({
      service: context.service,
      metrics: context.counters.snapshot(context.policy.sessions.size),
      instances: context.policy.view(this.#parts.clock.monotonicMs()),
    }))
  }

  why(request: { readonly requestId: string }): RequestExplanation | undefined
  why(client: WhyQuestion): RouteExplanation
  why(
    query: WhyQuestion | { readonly requestId: string },
  ): RequestExplanation | RouteExplanation | undefined {
    if ('requestId' in query && query.requestId !== undefined) return this.#parts.recent.find(query.requestId)
    return this.#whyNext(query as WhyQuestion)
  }

  recentRoutes(): readonly RouteRecord[] {
    return this.#parts.recent.list()
  }

  setRoutes(routes: readonly GatewayRule[]): void {
    if (this.#isClosed) throw refusal('closed', 'the gateway was closed')
    this.#services.apply(planOf(routes, this.#options))
    this.#routes = routes
  }

  replaceKeys(keys: Pick<RoutingOptions, 'cookie' | 'token'>): void {
    parseRoutingOptions(keys)
    this.#options = { ...this.#options, ...keys }
    if (this.#routes !== undefined) this.setRoutes(this.#routes)
  }

  /** Applies each new version of the rules. An invalid one is logged, and the last valid rules stay. */
  follow(source: RuleSource): void {
    const { logger } = this.#parts
    /** Avoids repeating the warning on every change of the configuration. */
    let hasWarned = false
    this.#unfollow = source.subscribe(({ values: { routes }, version }) => {
      if (routes === undefined) {
        // Keep the rules if the store has lost the whole configuration, since nobody removed them.
        if (version === 0 && this.#routes !== undefined) return
        if (!hasWarned)
          logger.log(
            'warn',
            "the gateway's configuration has no rules, so no request is routed; add rules under the key routes",
          )
        hasWarned = true
        if (this.#routes !== undefined && !this.#isClosed) this.setRoutes([])
        return
      }
      hasWarned = false
      try {
        this.setRoutes(withCurrentRuleNames(routes) as readonly GatewayRule[])
      } catch (error) {
        logger.log('error', 'the new gateway rules are invalid; keeping the last valid ones', {
          error: errorText(error),
        })
      }
    })
  }

  async drain(options: { readonly within?: Duration; readonly idle?: Duration } = {}): Promise<void> {
    assertKnownOptions(options, ['within', 'idle'])
    const idleMs = options.idle === undefined ? undefined : durationArgument('idle', options.idle, 1)
    await this.#server.drain(durationArgument('within', options.within ?? '30s'), idleMs)
    this.#stopFollowing()
  }

  async close(): Promise<void> {
    this.#stopFollowing()
    await this.#server.close()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.drain()
  }

  #whyNext(client: WhyQuestion): RouteExplanation {
    const { method = 'GET', host, path = '/', headers, address = '', isUpgrade = false } = client
    const request = { method, target: path, headers: { ...headers, host }, remoteAddress: address, isUpgrade }
    const match = this.#services.match(request)
    if (match.kind !== 'rule') {
      const identity = identifyClient(withIds(request, client, this.#config), this.#config.identity)
      return { identity, route: { kind: 'none', cause: 'no-rule' }, instances: [] }
    }
    const { policy, config, service, owners } = this.#services.contextOf(match.rule.service)
    const identity = policy.identify(withIds(request, client, config), this.#parts.clock.wallMs())
    const ownerId = owners.ownerOf(match.rule, withIds(request, client, config), identity)
    const question = { identity, isUpgrade, ownerId, failedIds: new Set<string>(), keepSession: false }
    const nowMs = this.#parts.clock.monotonicMs()
    const route = policy.route(question, nowMs)
    return { rule: match.rule.name, service, identity, route, instances: policy.view(nowMs) }
  }

  #stopFollowing(): void {
    this.#isClosed = true
    this.#unfollow()
    this.#services.close()
  }
}

/** Puts the question's user and device ids into the headers that this service reads them from. */
function withIds(
  request: ProxyRequest,
  { userId, deviceId }: WhyQuestion,
  { identity: { userHeader, deviceHeader } }: RoutingConfig,
): ProxyRequest {
  return { ...request, headers: { ...request.headers, [userHeader]: userId, [deviceHeader]: deviceId } }
}

/** The resilience service, through which operators manage client limits. A login with only a role may not use it. */
function managingLimits(store: Store | undefined): GatewayParts['resilience'] {
  if (store === undefined || store.hasRole === true) return undefined
  return (openedStores.get(store)?.parts as Pick<GatewayParts, 'resilience'> | undefined)?.resilience
}
