import { settledWithin } from '../../core/contracts/waiting.ts'
import { warnOfUnknownOptions } from '../../core/contracts/known-options.ts'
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
import { type GatewayPlan, gatewayPlan } from './rules/gateway-plan.ts'
import type { InstanceView, Route } from './balancing/gateway-policy.ts'
import type { GatewayRule } from './rules/gateway-rule.ts'
import { checkedRules, serviceOptionNames } from './rules/gateway-rule-schema.ts'
import { type GatewayParts, GatewayServices } from './gateway-services.ts'
import { RecentRoutes, type RequestExplanation, type RouteRecord } from './requests/recent-routes.ts'
import { RequestIds } from './clients/request-ids.ts'

export interface GatewayDependencies {
  readonly world: Pick<World, 'clock' | 'random' | 'logger'> & Partial<Pick<World, 'timers'>>
  /** The data path: `NodeHttpProxyHost` in a real process. */
  readonly http: HttpProxyHost
  readonly directory: Pick<ServiceDirectory, 'watch'>
  /** `althing.raw`: through it, gateways tell each other where sessions are that they could not find by themselves. Needs `world.timers`. Default: they do not. */
  readonly store?: Store
}

/** Rules that change while the gateway runs. A reader of `althing.config` with the schema `gatewayRules` is one. */
export interface RuleSource {
  /** A promise for the first rules. `createGateway` waits up to 2 s for it. */
  readonly ready?: unknown
  /** Calls `listener` with the rules as soon as they are known, and with each later state. Returns the way to stop. */
  subscribe(listener: (state: { readonly values: { readonly routes?: unknown } }) => void): () => void
}

export interface GatewayOptions extends RoutingOptions {
  /** The service, as its instances registered it with discovery; their addresses are `host:port` of plain HTTP. */
  readonly service: string
  /** `host:port`; port 0 takes a free one. */
  readonly listen: string
  /** Bounds and times of the data path. */
  readonly limits?: Omit<HttpProxyOptions, 'address' | 'tls'>
  /** Serves HTTPS, by HTTP/2 and HTTP/1.1. Default: plain HTTP/1.1. */
  readonly tls?: ServerTls
  /** How many routes {@link Gateway.recentRoutes} remembers: 0..10,000. Default 256. */
  readonly recentRoutesMax?: number
}

/** For several services. The options count for all of them, where a rule does not say otherwise. */
export interface RoutedGatewayOptions extends Omit<GatewayOptions, 'service'> {
  readonly routes: readonly GatewayRule[] | RuleSource
}

/** One client and what the gateway would do with its next request. */
export interface RouteExplanation {
  /** Both absent: no rule fits, and `route.cause` is `no-rule`. */
  readonly rule?: string
  readonly service?: string
  readonly identity: ClientIdentity
  readonly route: Route | { readonly kind: 'none'; readonly cause: 'no-rule' }
  /** Of the service. */
  readonly instances: readonly InstanceView[]
}

/** One service behind the gateway. */
export interface GatewayServiceView {
  readonly service: string
  readonly metrics: GatewayMetrics
  /** Ordered by id. */
  readonly instances: readonly InstanceView[]
}

/**
 * A reverse proxy for HTTP and WebSocket before the instances of one service or several, which discovery names. A client (its user id, else
 * device id, else address) stays on one instance of a service while that lives; the death of an instance moves only its own clients.
 */
export interface Gateway extends AsyncDisposable {
  /** `host:port` as bound. */
  readonly address: string
  metrics(): GatewayMetrics
  /** Of all services, ordered by service and id. */
  instances(): readonly InstanceView[]
  /** Ordered by name. */
  services(): readonly GatewayServiceView[]
  /** The way of one request, by its `x-request-id`. `undefined`: it is not remembered. */
  why(request: { readonly requestId: string }): RequestExplanation | undefined
  /** Where the next request of this client would go, and why. Changes nothing. */
  why(client: WhyQuestion): RouteExplanation
  /** The routes that the last requests took, newest first. */
  recentRoutes(): readonly RouteRecord[]
  /**
   * New requests go by these rules; requests and WebSockets under way go on as they began. Throws `invalid-argument`, and changes nothing then.
   */
  setRoutes(routes: readonly GatewayRule[]): void
  /** Takes no new connections and waits for what is under way; after `within` (default 30 s) the rest is cut. Idempotent. */
  drain(options?: { readonly within?: Duration }): Promise<void>
  /** Cuts everything. Idempotent. */
  close(): Promise<void>
}

/** Of `userId`, `deviceId` and `address`, the first that is given counts. */
export interface WhyQuestion {
  readonly userId?: string
  readonly deviceId?: string
  readonly address?: string
  readonly isUpgrade?: boolean
  /** Default `GET`. */
  readonly method?: string
  readonly host?: string
  /** Default `/`. */
  readonly path?: string
  /** Other fields that rules look at, by lower-case name. */
  readonly headers?: Readonly<Record<string, string>>
}

const rulesMsMax = 2_000
const optionNames = [
  'service',
  'routes',
  'listen',
  'limits',
  'tls',
  'recentRoutesMax',
  'trustedProxies',
  'cookie',
  'token',
  'userOf',
  'priority',
  'priorityOf',
  ...serviceOptionNames,
]

/** Rejects with `invalid-argument`, or `unavailable` when the address to listen on is taken. Until discovery has answered, requests wait, for 2 s at most; then they get 503. */
export async function createGateway(
  dependencies: GatewayDependencies,
  options: GatewayOptions | RoutedGatewayOptions,
): Promise<Gateway> {
  warnOfUnknownOptions(options, optionNames)
  const recentRoutesMax = wholeNumber('recentRoutesMax', options.recentRoutesMax ?? 256, 0, 10_000)
  const config = parseRoutingOptions(options)
  const { service, routes } = options as Partial<GatewayOptions & RoutedGatewayOptions>
  if ((service === undefined) === (routes === undefined))
    throw invalidArgument('service', service, 'given, or routes in its place')
  const rules = isSource(routes)
    ? undefined
    : (routes ?? [{ service: registryName('service', service ?? '') }])
  const plan = rules === undefined ? undefined : planOf(rules, options)
  const { clock, random, logger, timers } = dependencies.world
  const { store, directory } = dependencies
  if (store !== undefined && timers === undefined)
    throw invalidArgument('world.timers', timers, 'given where a store is')
  const sharing = store && timers && { store, world: { clock, random, logger, timers } }
  const ids = new RequestIds(random, config.identity.trustedProxies)
  const recent = new RecentRoutes(recentRoutesMax)
  const hash = await createKeyHash()
  const parts = { clock, random, logger, timers, hash, directory, recent, ids, sharing }
  const services = new GatewayServices(parts, (addresses) => server.retain(addresses))
  const { listen: address, tls } = options
  const proxyOptions = { ...options.limits, address, ...(tls === undefined ? {} : { tls }) }
  const server = await dependencies.http.listen(proxyOptions, services)
  const gateway = new RunningGateway(parts, options, config, services, server)
  try {
    if (plan !== undefined) services.apply(plan)
    if (isSource(routes)) gateway.follow(routes)
  } catch (error) {
    await gateway.close()
    throw error
  }
  if (isSource(routes) && timers !== undefined)
    await settledWithin({ timers }, Promise.resolve(routes.ready), rulesMsMax)
  return gateway
}

function isSource(routes: RoutedGatewayOptions['routes'] | undefined): routes is RuleSource {
  return typeof routes === 'object' && routes !== null && 'subscribe' in routes
}

function planOf(routes: readonly GatewayRule[], options: RoutingOptions): GatewayPlan {
  return gatewayPlan(checkedRules(routes), options)
}

class RunningGateway implements Gateway {
  readonly #parts: GatewayParts
  readonly #options: RoutingOptions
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
    asked: WhyQuestion | { readonly requestId: string },
  ): RequestExplanation | RouteExplanation | undefined {
    if ('requestId' in asked && asked.requestId !== undefined) return this.#parts.recent.find(asked.requestId)
    return this.#whyNext(asked as WhyQuestion)
  }

  recentRoutes(): readonly RouteRecord[] {
    return this.#parts.recent.list()
  }

  setRoutes(routes: readonly GatewayRule[]): void {
    if (this.#isClosed) throw refusal('closed', 'the gateway was closed')
    this.#services.apply(planOf(routes, this.#options))
  }

  follow(source: RuleSource): void {
    const { logger } = this.#parts
    /** Each change of the configuration tells the same again. */
    let isLackTold = false
    this.#unfollow = source.subscribe(({ values: { routes } }) => {
      if (routes === undefined) {
        if (!isLackTold)
          logger.log('warn', 'the configuration of the gateway has no rules: nothing is set under routes')
        isLackTold = true
        return
      }
      isLackTold = false
      try {
        this.setRoutes(routes as readonly GatewayRule[])
      } catch (error) {
        logger.log('error', 'new rules of the gateway are not used; the last good ones stay', {
          error: errorText(error),
        })
      }
    })
  }

  async drain(options: { readonly within?: Duration } = {}): Promise<void> {
    await this.#server.drain(durationArgument('within', options.within ?? '30s'))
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
    const asked = requestOf(client)
    const match = this.#services.match(asked)
    if (match.kind !== 'rule') {
      const identity = identifyClient(withIds(asked, client, this.#config), this.#config.identity)
      return { identity, route: { kind: 'none', cause: 'no-rule' }, instances: [] }
    }
    const { policy, config, service } = this.#services.contextOf(match.rule.service)
    const identity = policy.identify(withIds(asked, client, config), this.#parts.clock.wallMs())
    const { isUpgrade } = asked
    const question = { identity, isUpgrade, failedIds: new Set<string>(), keepSession: false }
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

function requestOf({
  method = 'GET',
  host,
  path = '/',
  headers,
  address = '',
  isUpgrade = false,
}: WhyQuestion): ProxyRequest {
  return { method, target: path, headers: { ...headers, host }, remoteAddress: address, isUpgrade }
}

function withIds(
  request: ProxyRequest,
  { userId, deviceId }: WhyQuestion,
  { identity: { userHeader, deviceHeader } }: RoutingConfig,
): ProxyRequest {
  return { ...request, headers: { ...request.headers, [userHeader]: userId, [deviceHeader]: deviceId } }
}
