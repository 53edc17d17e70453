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

/** How requests are routed. All optional; the defaults stand in {@link gatewayDefaults}. */
export interface RoutingOptions {
  readonly balancer?: BalancerName
  /**
   * A client stays on the instance that it was given, while that lives. Default true with `consistent-hash` and `ip-hash`, which give
   * the same instance in every gateway; with the others false, since each gateway would choose on its own.
   */
  readonly sticky?: boolean
  /** `consistent-hash` and `ip-hash`: no instance is given more than this multiple of its share of the sessions (> 1). Default: no bound. */
  readonly loadFactor?: number
  readonly userHeader?: string
  readonly deviceHeader?: string
  /** Finds the user's id where it can be believed, for instance in a verified token; asked before `userHeader`. Must not throw. */
  readonly userOf?: (request: ProxyRequest) => string | undefined
  /** Addresses and networks of the proxies before this one whose `X-Forwarded-For` is believed. Default none. */
  readonly trustedProxies?: readonly string[]
  /** Attempts for one request, the first included: 1..10. */
  readonly attemptsMax?: number
  /** Retries per request that came, over all requests. */
  readonly retryRatio?: number
  readonly retriesPerSecondMin?: number
  readonly failuresMax?: number
  readonly ejectFor?: Duration
  readonly ejectForMax?: Duration
  readonly ejectShareMax?: number
  readonly sessionsMax?: number
  readonly sessionIdle?: Duration
  /** Requests under way, over all instances; past it: 503 `overloaded`. */
  readonly requestsMax?: number
  /** Requests under way to one instance; past it the instance is no candidate. */
  readonly requestsPerInstanceMax?: number
  /** Open WebSocket connections; past it: 503 `overloaded`. */
  readonly tunnelsMax?: number
  /**
   * An instance that joined, or came back, is given a growing share of new sessions for so long; sessions that it has stay. Default 0: its full share at once. `30s` suits most programs, more
   * those that warm up slowly.
   */
  readonly slowStart?: Duration
  /**
   * An instance that leaves 5 requests in a row without a reply for so long is ejected, and a WebSocket that does not open within this time is tried elsewhere. Default: only `replyTimeoutMs`
   * ends the wait. `2s` suits most programs, but not one where all requests wait for news (long polls).
   */
  readonly hangAfter?: Duration
  /**
   * A GET, HEAD or OPTIONS without a body whose reply has not begun by then is sent to a second instance too, and the first reply counts. `p95`: when it takes longer than 95 % of the last
   * requests. Each costs a retry of the budget. Default: never. Only for services whose instances all give the same answer.
   */
  readonly hedgeAfter?: Duration
  /** Of requests for which `priorityOf` and `priorityHeader` give none. Default `normal`. As the gateway or an instance fills up, `low` is refused first and `critical` last. */
  readonly priority?: Priority
  /** The field (lower case) that names a request's priority. Believed only from `trustedProxies`. Default: none. */
  readonly priorityHeader?: string
  /** Must not throw. */
  readonly priorityOf?: (request: ProxyRequest) => Priority | undefined
  /** As replies begin later than this, requests are refused by priority. Give it a few times what a calm instance takes. Default: latency refuses none. */
  readonly latencyTarget?: Duration
  /** Requests of one client under way; past it: 429. Clients are told apart by a verified user id, else by address. Default: no bound, as for the next three. */
  readonly clientRequestsMax?: number
  readonly clientRequestsPerSecond?: number
  /** Requests that one client may send at once after a pause. Default: those of one second. */
  readonly clientBurst?: number
  /** Open WebSocket connections of one client; past it: 429. */
  readonly clientTunnelsMax?: number
  /** Clients that nothing else names are known by a signed cookie, which also tells every gateway their instance. Default: by their address. */
  readonly cookie?: StickyCookieOptions
  /** Users are known by a signed token (JWT). Default: no token is looked at. */
  readonly token?: TokenOptions
  /** `none`; `node`: replies name their instance in `x-althing-node`; `route`: and say why in `x-althing-route`. */
  readonly routeHeaders?: 'none' | 'node' | 'route'
}

export const gatewayDefaults = {
  balancer: 'consistent-hash',
  userHeader: 'x-user-id',
  deviceHeader: 'x-device-id',
  attemptsMax: 3,
  retryRatio: 0.2,
  retriesPerSecondMin: 5,
  failuresMax: 5,
  ejectFor: '5s',
  ejectForMax: '60s',
  ejectShareMax: 0.5,
  sessionsMax: 200_000,
  sessionIdle: '10m',
  requestsMax: 10_000,
  requestsPerInstanceMax: 2_000,
  tunnelsMax: 50_000,
  slowStart: 0,
  priority: 'normal',
  routeHeaders: 'node',
} as const satisfies RoutingOptions

/** Options as checked and completed. */
export interface RoutingConfig {
  readonly balancer: BalancerName
  readonly sticky: boolean
  readonly loadFactor: number | undefined
  readonly identity: ClientIdentityOptions
  readonly userOf: ((request: ProxyRequest) => string | undefined) | undefined
  readonly attemptsMax: number
  readonly retryBudget: RetryBudgetOptions
  readonly ejection: OutlierEjectionOptions
  readonly sessions: SessionTableOptions
  readonly requestsPerInstanceMax: number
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
    attemptsMax: wholeNumber('attemptsMax', given.attemptsMax, 1, 10),
    retryBudget: {
      ratio: numberWithin('retryRatio', given.retryRatio, 0, 1),
      perSecondMin: numberWithin('retriesPerSecondMin', given.retriesPerSecondMin, 0, 1_000),
    },
    ejection: {
      failuresMax: wholeNumber('failuresMax', given.failuresMax, 1, 1_000),
      ejectMs: milliseconds('ejectFor', given.ejectFor),
      ejectMsMax: milliseconds('ejectForMax', given.ejectForMax),
      shareMax: numberWithin('ejectShareMax', given.ejectShareMax, 0, 1),
    },
    sessions: {
      sessionsMax: wholeNumber('sessionsMax', given.sessionsMax, 1, 10_000_000),
      idleMs,
    },
    requestsPerInstanceMax: wholeNumber('requestsPerInstanceMax', given.requestsPerInstanceMax, 1, 1_000_000),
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

/** The balancer gives a client the same instance in every gateway. */
export function isHashed(balancer: BalancerName): boolean {
  return balancer === 'consistent-hash' || balancer === 'ip-hash'
}

function parseAdmission(
  options: RoutingOptions,
  given: Required<Pick<RoutingOptions, 'priority' | 'requestsMax' | 'tunnelsMax'>>,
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
    requestsMax: wholeNumber('requestsMax', given.requestsMax, 1, 1_000_000),
    tunnelsMax: wholeNumber('tunnelsMax', given.tunnelsMax, 0, 1_000_000),
    clients: {
      requestsMax: boundOf('clientRequestsMax', options.clientRequestsMax, 1),
      requestsPerSecond: perSecond,
      burst: boundOf('clientBurst', options.clientBurst, 1) ?? Math.max(1, Math.ceil(perSecond ?? 1)),
      tunnelsMax: boundOf('clientTunnelsMax', options.clientTunnelsMax, 0),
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
