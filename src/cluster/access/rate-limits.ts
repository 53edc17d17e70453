import { TokenBucket } from '../../core/base/token-bucket.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { Clock } from '../../core/contracts/world.ts'

/** Rate limits for each caller on one node. Bursts of up to one second's allowance are accepted. */
export interface RateLimitOptions {
  /** Maximum requests per second from one caller. Default: unlimited. */
  readonly requestsPerSecond?: number
  /** Maximum request bytes per second from one caller. Default: unlimited. */
  readonly bytesPerSecond?: number
}

interface Buckets {
  readonly requests: TokenBucket
  readonly bytes: TokenBucket
}

/** The most callers to remember. The least recent is evicted, and starts again with a full bucket. */
const maxCallers = 10_000

/** One token bucket per caller, keyed by name, or by address for anonymous callers. */
export class RateLimits {
  readonly #clock: Clock
  readonly #requestsPerSecond: number
  readonly #bytesPerSecond: number
  readonly #buckets = new Map<string, Buckets>()
  #refusedTotal = 0

  /** Throws `invalid-argument` unless the limits are positive. */
  constructor(clock: Clock, options: RateLimitOptions = {}) {
    const { requestsPerSecond = Infinity, bytesPerSecond = Infinity } = options
    if (!(requestsPerSecond > 0))
      throw invalidArgument('requestsPerSecond', requestsPerSecond, 'a number > 0')
    if (!(bytesPerSecond > 0)) throw invalidArgument('bytesPerSecond', bytesPerSecond, 'a number > 0')
    this.#clock = clock
    this.#requestsPerSecond = requestsPerSecond
    this.#bytesPerSecond = bytesPerSecond
  }

  get isUnlimited(): boolean {
    return this.#requestsPerSecond === Infinity && this.#bytesPerSecond === Infinity
  }

  /** The number of requests rejected by rate limits since the node started. */
  get refusedTotal(): number {
    return this.#refusedTotal
  }

  /**
   * Charges one request of this size to the caller. Throws `overloaded` with `details.retryAfterMs` if it is
   * over the limit. A request larger than one second's allowance passes if the bucket is full, and leaves it
   * in debt.
   */
  take(caller: string, bytes: number): void {
    if (this.isUnlimited) return
    const buckets = this.#bucketsOf(caller)
    const nowMs = this.#clock.monotonicMs()
    const forBytesMs = buckets.bytes.waitMs(nowMs, Math.min(bytes, this.#bytesPerSecond))
    // Ignore a rounding error of less than a nanosecond.
    const waitMs = Math.ceil(Math.max(buckets.requests.waitMs(nowMs, 1), forBytesMs) - 1e-6)
    if (waitMs > 0) {
      this.#refusedTotal++
      throw refusal('overloaded', `the rate limit of ${caller} is reached`, { retryAfterMs: waitMs })
    }
    buckets.requests.add(-1)
    buckets.bytes.add(-bytes)
  }

  #bucketsOf(caller: string): Buckets {
    const buckets = this.#buckets.get(caller) ?? {
      requests: bucketOf(this.#requestsPerSecond, Math.max(1, this.#requestsPerSecond)),
      bytes: bucketOf(this.#bytesPerSecond, this.#bytesPerSecond),
    }
    // Reinsert, so that the map stays ordered from least to most recently used.
    this.#buckets.delete(caller)
    this.#buckets.set(caller, buckets)
    if (this.#buckets.size > maxCallers) this.#buckets.delete(this.#buckets.keys().next().value as string)
    return buckets
  }
}

function bucketOf(perSecond: number, maxTokens: number): TokenBucket {
  return new TokenBucket({ tokensMax: maxTokens, tokensPerMs: perSecond / 1_000 })
}
