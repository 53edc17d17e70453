import { type TokenBounds, TokenBucket } from '../../../core/base/token-bucket.ts'
import type { CallLimit } from '../../resilience/call-limit.ts'
import type { LimitRules } from '../../resilience/rate-limit.ts'

/** Creates a rate limiter that operators can see, change and reset. */
export type ManageLimit = (rules: LimitRules) => CallLimit

export interface ClientLimitOptions {
  /** The most requests in flight for one client. */
  readonly maxRequests: number | undefined
  readonly requestsPerSecond: number | undefined
  /** How many requests may arrive at once after a pause. */
  readonly burst: number
  /** The most open WebSockets for one client. */
  readonly maxTunnels: number | undefined
}

export interface ClientRefusal {
  readonly cause: 'client-requests' | 'client-tunnels' | 'client-rate'
  readonly max: number
  readonly retryAfterMs: number
}

/** One counted request or tunnel. Pass it to {@link ClientLimits.end} when it ends. */
export interface ClientUse {
  readonly key: string
  readonly isTunnel: boolean
}

interface Client {
  requests: number
  tunnels: number
  /** The client's rate limit. */
  readonly rate: TokenBucket
  atMs: number
}

/** Beyond this many clients, idle ones are forgotten, oldest first. */
const maxClients = 100_000
/** How many of the oldest clients each new one checks for eviction, so the table shrinks faster than it grows. */
const evictionChecks = 4

/** Limits each client's requests in flight, request rate and WebSockets. The caller passes the time. */
export class ClientLimits {
  #options: ClientLimitOptions
  readonly #rate: TokenBounds
  /** Ordered by the time of the last request. */
  readonly #clients = new Map<string, Client>()
  readonly #manage: ManageLimit | undefined
  /** A limiter that operators can manage. If set, it replaces the clients' own token buckets. */
  #managed: CallLimit | undefined

  constructor(options: ClientLimitOptions, manage?: ManageLimit) {
    this.#manage = manage
    this.#options = options
    this.#rate = rateOf(options)
    this.reconfigure(options)
  }

  get size(): number {
    return this.#clients.size
  }

  reconfigure(options: ClientLimitOptions): void {
    const { burst, requestsPerSecond } = options
    // Keep the managed limiter, and so its counts, unless the rate has changed.
    const isSame =
      this.#managed && burst === this.#options.burst && requestsPerSecond === this.#options.requestsPerSecond
    if (!isSame && requestsPerSecond !== undefined) {
      const every = (1_000 * burst) / requestsPerSecond
      // A managed limiter does not support periods below 1 ms.
      this.#managed = every < 1 ? undefined : this.#manage?.({ calls: burst, every })
    }
    this.#options = options
    Object.assign(this.#rate, rateOf(options))
  }

  /** Counts a request, or returns why it is refused. Returns `undefined` if no limit is configured. */
  begin(key: string, isTunnel: boolean, nowMs: number): ClientUse | ClientRefusal | undefined {
    const { maxRequests, requestsPerSecond, maxTunnels } = this.#options
    if (maxRequests === undefined && requestsPerSecond === undefined && maxTunnels === undefined)
      return undefined
    const client = this.#clientAt(key, nowMs)
    if (isTunnel && maxTunnels !== undefined && client.tunnels >= maxTunnels)
      return { cause: 'client-tunnels', max: maxTunnels, retryAfterMs: 1_000 }
    if (!isTunnel && maxRequests !== undefined && client.requests >= maxRequests)
      return { cause: 'client-requests', max: maxRequests, retryAfterMs: 1_000 }
    if (requestsPerSecond !== undefined) {
      const retryAfterMs = this.#managed?.tryTake(key) ?? client.rate.take(nowMs)
      if (retryAfterMs > 0) {
        const rate = this.#managed?.rate
        // An operator may have changed the rate. Rounding hides floating-point noise in the message.
        const max = rate ? Number(((1_000 * rate.calls) / rate.everyMs).toPrecision(7)) : requestsPerSecond
        return { cause: 'client-rate', max, retryAfterMs }
      }
    }
    client[isTunnel ? 'tunnels' : 'requests'] += 1
    return { key, isTunnel }
  }

  end({ key, isTunnel }: ClientUse): void {
    const client = this.#clients.get(key)
    if (client !== undefined) client[isTunnel ? 'tunnels' : 'requests'] -= 1
  }

  /** Finds or creates a client, and marks it as the most recently used. */
  #clientAt(key: string, nowMs: number): Client {
    const known = this.#clients.get(key)
    if (known === undefined) this.#forgetIdle(nowMs)
    else this.#clients.delete(key)
    const client = known ?? { requests: 0, tunnels: 0, rate: new TokenBucket(this.#rate), atMs: nowMs }
    client.atMs = nowMs
    this.#clients.set(key, client)
    return client
  }

  #forgetIdle(nowMs: number): void {
    const { requestsPerSecond, burst } = this.#options
    const fullAfterMs = requestsPerSecond === undefined ? 0 : (burst / requestsPerSecond) * 1_000
    let checksLeft = evictionChecks
    for (const [key, { requests, tunnels, atMs }] of this.#clients) {
      if (checksLeft-- === 0) return
      const isIdle = requests + tunnels === 0
      if (isIdle && (nowMs - atMs >= fullAfterMs || this.#clients.size >= maxClients))
        this.#clients.delete(key)
    }
  }
}

function rateOf({ burst, requestsPerSecond = 0 }: ClientLimitOptions): TokenBounds {
  return { tokensMax: burst, tokensPerMs: requestsPerSecond / 1_000 }
}
