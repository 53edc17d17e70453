import { type TokenBounds, TokenBucket } from '../../core/base/token-bucket.ts'

export interface RetryBudgetOptions {
  /** Retries allowed per request. Default 0.2, so a failing service gets at most a fifth more load. */
  readonly ratio: number
  /** Retries allowed per second whatever the traffic. Default 5. */
  readonly perSecondMin: number
}

/** The most retries that can be saved up. */
const maxSaved = 100

/** Limits retries to a fraction of the traffic, as Finagle does, so that they do not worsen an outage. Pure. */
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

  /** Credits the budget for one request. */
  deposit(): void {
    this.#bucket.add(this.#ratio)
  }

  /** Pays for one retry. Returns false if the budget is used up. */
  tryWithdraw(nowMs: number): boolean {
    return this.#bucket.take(nowMs) === 0
  }
}
