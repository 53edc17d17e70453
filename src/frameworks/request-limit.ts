import { nameRank } from '../core/base/name-rank.ts'
import { durationArgument } from '../core/contracts/duration-argument.ts'
import { invalidArgument, refusal } from '../core/contracts/errors.ts'
import type { CallLimit } from '../blocks/resilience/call-limit.ts'
import type { LimitRules } from '../blocks/resilience/rate-limit.ts'
import type { Althing } from '../blocks/althing.ts'
import type { Logger } from '../core/contracts/world.ts'
import { type IpNetworks, networkOf, normalIpAddress } from '../blocks/gateway/clients/ip-address.ts'
import { clientNetwork } from './client-network.ts'
import type { RequestStep, Visit, WebReply, WebRequest } from './visit.ts'
import { clientKey } from '../blocks/resilience/cluster/limit-buckets.ts'

/** A per-client rate limit. With `shared`, it applies across all instances. */
export interface RequestLimitRules<Native> extends Omit<LimitRules, 'wait'> {
  /** Returns a request's rate-limit key, such as a user id. The default and fallback is the client's address. */
  readonly by?: (request: Native) => string | undefined | Promise<string | undefined>
  /** The limit's name in `RateLimit` headers. Instances share limits by name. Default `'default'`. */
  readonly name?: string
}

/** Answers 429 to clients that exceed a rate limit. */
export class RequestLimit<Native> implements RequestStep<Native> {
  readonly #limit: CallLimit
  readonly #by: RequestLimitRules<Native>['by']
  readonly #trustedProxies: IpNetworks
  readonly #name: string
  readonly #logger: Logger
  #hasWarnedOfProxy = false
  /** True once `by` has returned a key, or we have warned that it never did. */
  #isByChecked = false

  /** Throws `invalid-argument`. */
  constructor(
    { resilience, world }: Pick<Althing, 'resilience' | 'world'>,
    { by, name: given, ...rules }: RequestLimitRules<Native>,
    trustedProxies: IpNetworks,
  ) {
    const name = given === undefined ? 'default' : given
    if (typeof name !== 'string' || !/^[\w .:/-]{1,64}$/.test(name))
      throw invalidArgument('limit.name', name, '1..64 letters, digits, spaces and any of _ . : / -')
    if (by !== undefined && typeof by !== 'function')
      throw invalidArgument('limit.by', by, 'a function that gets the request')
    const everyMs = durationArgument('limit.every', rules.every ?? '1s')
    const rate = `${rules.calls} in ${everyMs}`
    // Unnamed limits with different rates must not draw on one bucket.
    const isTaken = given === undefined && rules.shared === true && nameRank(resilience, name, rate) > 0
    this.#limit = resilience.limit(isTaken ? `requests (${rate})` : `requests ${name}`, rules)
    this.#by = by
    this.#logger = world.logger
    this.#trustedProxies = trustedProxies
    this.#name = `"${name}"`
  }

  async enter(visit: Visit<Native>): Promise<WebReply | undefined> {
    const { waitMs, left } = await this.#limit.take(await this.#clientOf(visit))
    const { calls, everyMs } = this.#limit.rate
    const everySeconds = Math.ceil(everyMs / 1_000)
    const seconds = waitMs === 0 ? everySeconds : Math.ceil(waitMs / 1_000)
    visit.headers['ratelimit-policy'] = `${this.#name};q=${calls};w=${everySeconds}`
    visit.headers['ratelimit'] = `${this.#name};r=${left};t=${seconds}`
    if (waitMs === 0) return undefined
    this.#warnOfUnusedBy()
    visit.headers['retry-after'] = String(seconds)
    const retryAfterMs = Math.ceil(waitMs)
    return visit.refuse(429, refusal('overloaded', 'too many requests', { by: 'limit', retryAfterMs }))
  }

  async #clientOf({ request, native }: Visit<Native>): Promise<string> {
    const id: unknown = await this.#by?.(native)
    if (id === undefined || id === null || id === '') return `address ${this.#networkOf(request)}`
    // As text, all such objects would be the same client.
    if (typeof id === 'object' && String(id) === '[object Object]')
      throw invalidArgument('the result of limit.by', typeof id, 'a string, such as the id of the user')
    this.#isByChecked = true
    return clientKey(String(id))
  }

  #warnOfUnusedBy(): void {
    if (this.#by === undefined || this.#isByChecked) return
    this.#isByChecked = true
    const advice =
      'if it reads the user, authenticate before this middleware; in Fastify, in an onRequest hook'
    this.#logger.log('warn', 'limit.by has never returned a key, so clients are limited by address', {
      advice,
    })
  }

  /** The client's network. It warns once if an untrusted proxy makes all its clients look like one. */
  #networkOf(request: WebRequest): string {
    const { headers, remoteAddress: proxy } = request
    const network = clientNetwork(request, this.#trustedProxies)
    if (this.#hasWarnedOfProxy || !headers['x-forwarded-for'] || this.#trustedProxies.hasText(proxy))
      return network
    if (network === networkOf(normalIpAddress(proxy) ?? '')) {
      this.#hasWarnedOfProxy = true
      const advice = 'if the proxy is yours, trust it in your framework or in trustedProxies, or set limit.by'
      this.#logger.log('warn', 'all clients behind a proxy share one rate limit', { proxy, advice })
    }
    return network
  }
}
