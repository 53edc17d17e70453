import { type TokenBounds, TokenBucket } from '../../core/base/token-bucket.ts'

export interface RetryBudgetOptions {
  /** Retries allowed per request that came. Default 0.2: a failing service is burdened with at most a fifth more. */
  readonly ratio: number
  /** Retries allowed per second whatever the traffic. Default 5. */
  readonly perSecondMin: number
}

/** Tokens that can be saved up, in seconds of `perSecondMin` and in requests times `ratio`. */
const maxSaved = 100

/**
 * Bounds retries to a share of the traffic, so that an outage is not made worse by being asked again (the retry budget of Finagle).
 * Pure: time is given.
 */
export class RetryBudget {
  #ratio: number
  readonly #bounds: TokenBounds
  readonly #bucket: TokenBucket

  constructor({ ratio, perSecondMin }: RetryBudgetOptions, nowMs: number) {
    this.#ratio = ratio
    this.#bounds = { tokensMax: maxSaved, tokensPerMs: perSecondMin / 1_000 }
    this.#bucket = new TokenBucket(this.#bounds, perSecondMin, nowMs)
  }

  reconfigure({ ratio, perSecondMin }: RetryBudgetOptions): void {
    this.#ratio = ratio
    this.#bounds.tokensPerMs = perSecondMin / 1_000
  }

  /** One request came. */
  deposit(): void {
    this.#bucket.add(this.#ratio)
  }

  /** True: the retry is paid for. */
  tryWithdraw(nowMs: number): boolean {
    return this.#bucket.take(nowMs) === 0
  }
}
