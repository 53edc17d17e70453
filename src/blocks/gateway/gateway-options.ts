import { oneOf } from '../../core/contracts/one-of.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { ProxyRequest } from '../../core/contracts/http.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { type BalancerName, balancerNames } from '../discovery/balancing-policies.ts'
import type { ClientIdentityOptions } from './clients/client-identity.ts'
import type { HedgeAfter } from './balancing/hedging.ts'
import { IpNetworks } from './clients/ip-address.ts'
import type { OutlierEjectionOptions } from '../discovery/outlier-ejection.ts'
import type { AdmissionOptions } from './admission/admission.ts'
import { type Priority, priorities } from './admission/load-shedding.ts'
import type { RetryBudgetOptions } from '../resilience/retry-budget.ts'
import {
  parseCookieOptions,
  type StickyCookieConfig,
  type StickyCookieOptions,
} from './clients/sticky-cookie.ts'
import { parseTokenOptions, type TokenConfig, type TokenOptions } from './clients/token-identity.ts'
import type { SessionTableOptions } from './balancing/session-table.ts'

/** Options for load balancing, retries and limits. See {@link gatewayDefaults}. */
export interface RoutingOptions {
  /** The load-balancing algorithm. Default: `'consistent-hash'`. */
  readonly balancer?: BalancerName
  /** Keeps each client on one instance while it is usable. Default: true only for `consistent-hash` and `ip-hash`. */
  readonly sticky?: boolean
  /**
   * With `consistent-hash` and `ip-hash`, no instance is given more than this multiple of its share of the
   * sessions (> 1). Sessions also move to a new or restarted instance until it has
   * its share. Default: no bound.
   */
  readonly loadFactor?: number
  /** The lower-case header that identifies the user for sticky sessions. Default: `'x-user-id'`. */
  readonly userHeader?: string
  /** The lower-case header that identifies the device if there is no user. Default: `'x-device-id'`. */
  readonly deviceHeader?: string
  /** Returns the verified user id of a request. Takes precedence over `userHeader`. Must not throw. */
  readonly userOf?: (request: ProxyRequest) => string | undefined
  /** The addresses and CIDR ranges of proxies whose `X-Forwarded-For` is trusted. Default: none. */
  readonly trustedProxies?: readonly string[]
  /** The maximum number of attempts per request, including the first, from 1 to 10. Default: 3. */
  readonly maxAttempts?: number
  /** The retry budget: the ratio of retries to requests, so that retries do not worsen an outage. Default: 0.2. */
  readonly retryRatio?: number
  /** The number of retries per second that the retry budget always allows. Default: 5. */
  readonly retriesPerSecondMin?: number
  /** The number of consecutive failures after which an instance is temporarily ejected. Default: 5. */
  readonly maxFailures?: number
  /** How long a failing instance is first ejected. Default: `'5s'`. */
  readonly ejectFor?: Duration
  /** The longest ejection of an instance that keeps failing. Default: `'60s'`. */
  readonly maxEjectFor?: Duration
  /** The largest fraction of instances that outlier detection ejects at once. Default: 0.5. */
  readonly maxEjectShare?: number
  /** The maximum number of sticky sessions to track. Default: 200,000. */
  readonly maxSessions?: number
  /** How long an idle sticky session is remembered. Default: `'10m'`. */
  readonly sessionIdle?: Duration
  /** The maximum number of requests in flight per service. Further ones get 503. Default: 10,000. */
  readonly maxRequests?: number
  /** The maximum number of requests in flight per instance. Full instances are skipped. Default: 2,000. */
  readonly maxRequestsPerInstance?: number
  /** The maximum number of open WebSockets per service. Further ones get 503. Default: 50,000. */
  readonly maxTunnels?: number
  /** Ramps up new sessions on a new or recovered instance over this time, such as `'30s'`. Default: 0 (off). */
  readonly slowStart?: Duration
  /**
   * Ejects an instance that leaves 5 consecutive requests unanswered for this long, and retries slower
   * WebSocket upgrades elsewhere. Try `'2s'`, unless all requests are long polls. Default: off.
   */
  readonly hangAfter?: Duration
  /**
   * Also sends a bodiless GET, HEAD or OPTIONS to a second instance after this delay, and uses the first
   * response. `'p95'` uses the recent 95th percentile. Hedges spend the retry budget, and need
   * interchangeable instances. Default: off.
   */
  readonly hedgeAfter?: Duration
  /** The priority unless `priorityOf` or `priorityHeader` gives one. `low` is shed first. Default: `'normal'`. */
  readonly priority?: Priority
  /** The lower-case header that carries a request's priority. Accepted only from `trustedProxies`. Default: none. */
  readonly priorityHeader?: string
  /** Returns the load-shedding priority of a request. Must not throw. */
  readonly priorityOf?: (request: ProxyRequest) => Priority | undefined
  /** Sheds requests by priority when latency exceeds this. Use a few times the normal latency. Default: off. */
  readonly latencyTarget?: Duration
  /** The most requests in flight per client (verified user, else address). Further ones get 429. Default: unlimited. */
  readonly maxClientRequests?: number
  /** The rate limit per client. Further requests get 429. Default: unlimited. */
  readonly clientRequestsPerSecond?: number
  /** The number of requests that one client may send in a burst. Default: one second's worth of its rate limit. */
  readonly clientBurst?: number
  /** The maximum number of open WebSockets per client. Further ones get 429. Default: unlimited. */
  readonly maxClientTunnels?: number
  /**
   * Identifies anonymous clients by a signed cookie, which also records their instance. With sticky
   * sessions, every client gets one, and it outranks headers and tokens. Default: anonymous clients
   * are identified by address.
   */
  readonly cookie?: StickyCookieOptions
  /** Identifies users by a verified JWT. Default: tokens are ignored. */
  readonly token?: TokenOptions
  /**
   * Diagnostic response headers. `'node'` (the default) names the instance in `x-althing-node`; `'route'`
   * adds the reason in `x-althing-route`.
   */
  readonly routeHeaders?: 'none' | 'node' | 'route'
}

/** The default values of the gateway's routing options. */
export const gatewayDefaults = {
  balancer: 'consistent-hash',
  userHeader: 'x-user-id',
  deviceHeader: 'x-device-id',
  maxAttempts: 3,
  retryRatio: 0.2,
  retriesPerSecondMin: 5,
  maxFailures: 5,
  ejectFor: '5s',
  maxEjectFor: '60s',
  maxEjectShare: 0.5,
  maxSessions: 200_000,
  sessionIdle: '10m',
  maxRequests: 10_000,
  maxRequestsPerInstance: 2_000,
  maxTunnels: 50_000,
  slowStart: 0,
  priority: 'normal',
  routeHeaders: 'node',
} as const satisfies RoutingOptions

/** The routing options after validation, with their defaults applied. */
export interface RoutingConfig {
  readonly balancer: BalancerName
  readonly sticky: boolean
  readonly loadFactor: number | undefined
  readonly identity: ClientIdentityOptions
  readonly userOf: ((request: ProxyRequest) => string | undefined) | undefined
  readonly maxAttempts: number
  readonly retryBudget: RetryBudgetOptions
  readonly ejection: OutlierEjectionOptions
  readonly sessions: SessionTableOptions
  readonly maxRequestsPerInstance: number
  readonly slowStartMs: number
  readonly hangAfterMs: number | undefined
  readonly hedgeAfter: HedgeAfter | undefined
  readonly admission: AdmissionOptions
  readonly cookie: StickyCookieConfig | undefined
  readonly token: TokenConfig | undefined
  readonly routeHeaders: 'none' | 'node' | 'route'
}

export function parseRoutingOptions(options: RoutingOptions): RoutingConfig {
  const given = withDefaults(gatewayDefaults, options) as Required<
    Pick<RoutingOptions, keyof typeof gatewayDefaults>
  >
  oneOf('balancer', given.balancer, balancerNames)
  if (!['none', 'node', 'route'].includes(given.routeHeaders))
    throw invalidArgument('routeHeaders', given.routeHeaders, 'one of none, node, route')
  if (options.loadFactor !== undefined && !(options.loadFactor > 1))
    throw invalidArgument('loadFactor', options.loadFactor, 'a number greater than 1')
  if (options.sticky !== undefined && typeof options.sticky !== 'boolean')
    throw invalidArgument('sticky', options.sticky, 'true or false')
  for (const field of ['userOf', 'priorityOf'] as const)
    if (options[field] !== undefined && typeof options[field] !== 'function')
      throw invalidArgument(field, options[field], 'a function that gets the request')
  const trustedProxies = new IpNetworks(options.trustedProxies ?? [])
  const idleMs = milliseconds('sessionIdle', given.sessionIdle)
  const { cookie, token, hangAfter, hedgeAfter } = options
  return {
    balancer: given.balancer,
    sticky: options.sticky ?? isHashed(given.balancer),
    loadFactor: options.loadFactor,
    userOf: options.userOf,
    identity: {
      userHeader: fieldName('userHeader', given.userHeader),
      deviceHeader: fieldName('deviceHeader', given.deviceHeader),
      trustedProxies,
    },
    maxAttempts: wholeNumber('maxAttempts', given.maxAttempts, 1, 10),
    retryBudget: {
      ratio: numberWithin('retryRatio', given.retryRatio, 0, 1),
      perSecondMin: numberWithin('retriesPerSecondMin', given.retriesPerSecondMin, 0, 1_000),
    },
    ejection: {
      maxFailures: wholeNumber('maxFailures', given.maxFailures, 1, 1_000),
      ejectMs: milliseconds('ejectFor', given.ejectFor),
      ejectMsMax: milliseconds('maxEjectFor', given.maxEjectFor),
      shareMax: numberWithin('maxEjectShare', given.maxEjectShare, 0, 1),
    },
    sessions: {
      maxSessions: wholeNumber('maxSessions', given.maxSessions, 1, 10_000_000),
      idleMs,
    },
    maxRequestsPerInstance: wholeNumber('maxRequestsPerInstance', given.maxRequestsPerInstance, 1, 1_000_000),
    slowStartMs: durationArgument('slowStart', given.slowStart),
    hangAfterMs: hangAfter === undefined ? undefined : milliseconds('hangAfter', hangAfter),
    hedgeAfter:
      hedgeAfter === undefined || hedgeAfter === 'p95' ? hedgeAfter : milliseconds('hedgeAfter', hedgeAfter),
    admission: parseAdmission(options, given, trustedProxies),
    cookie: cookie === undefined ? undefined : parseCookieOptions(cookie, idleMs),
    token: token === undefined ? undefined : parseTokenOptions(token),
    routeHeaders: given.routeHeaders,
  }
}

/** Whether the balancer gives a client the same instance in every gateway. */
export function isHashed(balancer: BalancerName): boolean {
  return balancer === 'consistent-hash' || balancer === 'ip-hash'
}

function parseAdmission(
  options: RoutingOptions,
  given: Required<Pick<RoutingOptions, 'priority' | 'maxRequests' | 'maxTunnels'>>,
  trustedProxies: IpNetworks,
): AdmissionOptions {
  const { priorityHeader, latencyTarget, clientRequestsPerSecond } = options
  oneOf('priority', given.priority, priorities)
  const perSecond =
    clientRequestsPerSecond === undefined
      ? undefined
      : numberWithin('clientRequestsPerSecond', clientRequestsPerSecond, 0.001, 1_000_000)
  return {
    priority: given.priority,
    priorityHeader: priorityHeader === undefined ? undefined : fieldName('priorityHeader', priorityHeader),
    priorityOf: options.priorityOf,
    trustedProxies,
    latencyTargetMs: latencyTarget === undefined ? undefined : milliseconds('latencyTarget', latencyTarget),
    maxRequests: wholeNumber('maxRequests', given.maxRequests, 1, 1_000_000),
    maxTunnels: wholeNumber('maxTunnels', given.maxTunnels, 0, 1_000_000),
    clients: {
      maxRequests: boundOf('maxClientRequests', options.maxClientRequests, 1),
      requestsPerSecond: perSecond,
      burst: boundOf('clientBurst', options.clientBurst, 1) ?? Math.max(1, Math.ceil(perSecond ?? 1)),
      maxTunnels: boundOf('maxClientTunnels', options.maxClientTunnels, 0),
    },
  }
}

function boundOf(field: string, value: number | undefined, min: number): number | undefined {
  return value === undefined ? undefined : wholeNumber(field, value, min, 1_000_000)
}

function numberWithin(field: string, value: number, min: number, max: number): number {
  if (!(value >= min && value <= max)) throw invalidArgument(field, value, `a number in ${min}..${max}`)
  return value
}

function milliseconds(field: string, value: Duration): number {
  return durationArgument(field, value, 1)
}

function fieldName(field: string, value: string): string {
  if (!/^[a-z0-9-]{1,64}$/.test(value))
    throw invalidArgument(field, value, 'a lower-case name of a header field')
  return value
}
