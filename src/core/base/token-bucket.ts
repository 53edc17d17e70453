/** A bucket's size and refill rate. They may be changed while buckets use them. */
export interface TokenBounds {
  tokensMax: number
  tokensPerMs: number
}

/** A token bucket for rate limits. It reads no clock: callers pass the time. */
export class TokenBucket {
  readonly #bounds: Readonly<TokenBounds>
  #tokens: number
  #filledMs: number

  /** The bucket starts full by default. */
  constructor(bounds: Readonly<TokenBounds>, tokens = bounds.tokensMax, filledMs = Number.NEGATIVE_INFINITY) {
    this.#bounds = bounds
    this.#tokens = tokens
    this.#filledMs = filledMs
  }

  /** Takes tokens and returns 0. If there are too few, it takes none, and returns the milliseconds to wait. */
  take(nowMs: number, tokens = 1): number {
    const waitMs = this.waitMs(nowMs, tokens)
    if (waitMs === 0) this.#tokens -= tokens
    return waitMs
  }

  /** Returns the milliseconds until this many tokens are available. */
  waitMs(nowMs: number, tokens: number): number {
    this.#fill(nowMs)
    // The margin absorbs floating-point rounding.
    return this.#tokens >= tokens - 1e-6 ? 0 : (tokens - this.#tokens) / this.#bounds.tokensPerMs
  }

  /** Returns the number of whole tokens available. */
  left(nowMs: number): number {
    this.#fill(nowMs)
    return Math.floor(this.#tokens + 1e-6)
  }

  /** Adds tokens. A negative number may overdraw the bucket, so that the next caller waits longer. */
  add(tokens: number): void {
    this.#tokens = Math.min(this.#bounds.tokensMax, this.#tokens + tokens)
  }

  #fill(nowMs: number): void {
    if (nowMs <= this.#filledMs) return
    const { tokensMax, tokensPerMs } = this.#bounds
    const sinceMs = Math.min(Number.MAX_VALUE, nowMs - this.#filledMs)
    this.#tokens = Math.min(tokensMax, this.#tokens + sinceMs * tokensPerMs)
    this.#filledMs = nowMs
  }
}
