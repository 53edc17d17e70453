/** May be changed while buckets use it. */
export interface TokenBounds {
  /** Saved at the most. */
  tokensMax: number
  tokensPerMs: number
}

/** Tokens that trickle in, up to a number that can be saved. Pure: time is given. */
export class TokenBucket {
  readonly #bounds: Readonly<TokenBounds>
  #tokens: number
  #filledMs: number

  /** Full at first, unless it is told otherwise. */
  constructor(bounds: Readonly<TokenBounds>, tokens = bounds.tokensMax, filledMs = Number.NEGATIVE_INFINITY) {
    this.#bounds = bounds
    this.#tokens = tokens
    this.#filledMs = filledMs
  }

  /** 0: taken. Else milliseconds until there are so many; nothing was taken. */
  take(nowMs: number, tokens = 1): number {
    const waitMs = this.waitMs(nowMs, tokens)
    if (waitMs === 0) this.#tokens -= tokens
    return waitMs
  }

  /** Until there are so many. */
  waitMs(nowMs: number, tokens: number): number {
    this.#fill(nowMs)
    // Less than a millionth is the rounding of the sums below.
    return this.#tokens >= tokens - 1e-6 ? 0 : (tokens - this.#tokens) / this.#bounds.tokensPerMs
  }

  /** Whole ones that are there. */
  left(nowMs: number): number {
    this.#fill(nowMs)
    return Math.floor(this.#tokens + 1e-6)
  }

  /** Below 0, the bucket owes them: whoever takes next waits for longer. */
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
