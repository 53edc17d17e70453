import { assertKnownOptions } from '../core/contracts/known-options.ts'
import type { Duration } from '../core/base/duration.ts'
import { TransientSet } from '../core/base/transient.ts'
import { durationArgument } from '../core/contracts/duration-argument.ts'
import { invalidArgument } from '../core/contracts/errors.ts'
import { settledWithin } from '../core/contracts/waiting.ts'
import type { Althing } from '../blocks/althing.ts'
import { IpNetworks } from '../blocks/gateway/clients/ip-address.ts'
import { Health, type HealthRules } from './health.ts'
import { RequestAdmission, type WebClient } from './request-admission.ts'
import { type DeadlineRules, RequestDeadline } from './request-deadline.ts'
import { RequestLimit, type RequestLimitRules } from './request-limit.ts'
import { type RequestStep, Visit, type WebReply, type WebRequest } from './visit.ts'

/** Options for the middleware. `Native` is the framework's request type. */
export interface MiddlewareOptions<Native> extends DeadlineRules {
  /** The instance returned by `open()`. */
  readonly althing: Pick<Althing, 'world' | 'raw' | 'resilience'> & { readonly isLeaving?: boolean }
  /** A per-client rate limit. Excess requests get 429. Default: no limit. */
  readonly limit?: RequestLimitRules<Native>
  /** Serves `/livez` and `/readyz`. By default, these paths reach your own handlers. */
  readonly health?: HealthRules<Native>
  /**
   * The addresses or CIDR ranges (`10.0.0.0/8`) of proxies whose `X-Forwarded-For` header is trusted.
   * Default: those that your framework trusts, with Express's `trust proxy` or Fastify's `trustProxy`.
   */
  readonly trustedProxies?: readonly string[]
  /** Responds with 503 under sustained overload. Default true. */
  readonly shedLoad?: boolean
  /**
   * Whether work that outlives a request keeps its deadline and trace. Default true.
   */
  readonly keepScope?: boolean
}

export const middlewareOptionNames = [
  'althing',
  'limit',
  'health',
  'trustedProxies',
  'deadline',
  'retries',
  'shedLoad',
  'keepScope',
]

/** How long an app that is closed waits for its requests or jobs. */
export const drainMs = 30_000

export interface Drainable {
  /** Makes `/readyz` return 503, and waits up to `within` (default `'30s'`) for the requests in flight. */
  drain(within?: Duration): Promise<void>
}

/** The middleware's logic: health checks, rate limits, deadlines and load shedding. Each framework has an adapter. */
export class RequestGuard<Native> {
  readonly world: Althing['world']
  readonly #options: MiddlewareOptions<Native>
  /** The checks that each request passes, in order. */
  readonly #steps: readonly RequestStep<Native>[]
  readonly #admission: RequestAdmission | undefined
  readonly #visits = new TransientSet<Visit<Native>>()
  #isDraining = false
  #drained: PromiseWithResolvers<void> | undefined

  /** Throws `invalid-argument`. */
  constructor(options: MiddlewareOptions<Native>) {
    assertKnownOptions(options, middlewareOptionNames)
    const { althing, limit, health, trustedProxies = [], shedLoad = true, keepScope = true } = options
    if (althing?.world === undefined) throw invalidArgument('althing', althing, 'the result of `open()`')
    if (typeof shedLoad !== 'boolean') throw invalidArgument('shedLoad', shedLoad, 'true or false')
    if (typeof keepScope !== 'boolean') throw invalidArgument('keepScope', keepScope, 'true or false')
    const isDraining = (): boolean => this.#isDraining || althing.isLeaving === true
    const proxies = new IpNetworks(trustedProxies)
    this.#options = options
    this.world = althing.world
    this.#admission = shedLoad ? new RequestAdmission(althing.world, proxies) : undefined
    this.#steps = [
      ...(health === undefined ? [] : [new Health(althing, health, isDraining)]),
      ...(limit === undefined ? [] : [new RequestLimit(althing, limit, proxies)]),
      new RequestDeadline(althing.world, options),
    ]
  }

  /** Returns the reply to a request that is answered here, or else its `Visit`: the scope in which its handler runs. */
  async enter(request: WebRequest, native: Native, client: WebClient): Promise<WebReply | Visit<Native>> {
    const visit = new Visit(this.world, request, native, (isAbandoned) => this.#ended(visit, isAbandoned))
    for (const step of this.#steps) {
      // Most steps answer synchronously, and then cost no `await`.
      const entered = step.enter(visit)
      const reply = entered && (await entered)
      if (reply === undefined) continue
      if (!(step instanceof Health)) visit.countRefusal(reply.status)
      return reply
    }
    this.#visits.add(visit)
    const waiting = this.#admission?.enter(visit, client)
    const refusal = waiting && (await waiting)
    if (refusal === undefined) visit.begin(this.#options.keepScope !== false)
    else {
      visit.countRefusal(refusal.status)
      visit.end(false)
    }
    return refusal ?? visit
  }

  /** The `drain` method, which adapters attach to their middleware function. */
  get drainable(): Drainable {
    return { drain: (within) => this.#drain(within) }
  }

  async #drain(within: Duration = drainMs): Promise<void> {
    const withinMs = durationArgument('within', within)
    this.#isDraining = true
    if (this.#visits.size === 0) return
    this.#drained ??= Promise.withResolvers()
    await settledWithin(this.world, this.#drained.promise, withinMs)
  }

  #ended(visit: Visit<Native>, isAbandoned: boolean): void {
    this.#admission?.leave(visit, isAbandoned)
    this.#visits.delete(visit)
    if (this.#visits.size > 0) return
    this.#drained?.resolve()
    this.#drained = undefined
  }
}
