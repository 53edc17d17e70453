import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { type BackoffRange, doubledMs } from '../../core/base/backoff.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { isShed, retryAfterMsOf } from '../../core/contracts/retry-after.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { RetryBudget } from './retry-budget.ts'
import { type BackoffOption, backoffRange } from '../../core/retries/retry-policy.ts'

/** Retries failed calls, with exponential backoff and a retry budget. */
export interface RetryRules {
  /** The maximum number of attempts, including the first. Default: 3. */
  readonly attempts?: number
  /**
   * The backoff doubles from `first` to `max`. Each actual delay is random, up to the backoff. Default
   * `{ first: '100ms', max: '10s' }`.
   */
  readonly backoff?: BackoffOption
  /** The allowed ratio of retries to requests, which keeps retries from worsening an outage. Default: 0.2. */
  readonly budget?: number
  /** The number of retries per second that the retry budget always allows. Default: 5. */
  readonly budgetPerSecond?: number
}

const retryDefaults = {
  attempts: 3,
  backoff: {},
  budget: 0.2,
  budgetPerSecond: 5,
} as const satisfies RetryRules
const defaultBackoff: BackoffRange = { minMs: 100, maxMs: 10_000 }

/** Decides whether and when a policy retries a failed call. Pure: time and randomness are given. */
export class RetryPlan {
  readonly attemptsMax: number
  readonly #backoff: BackoffRange
  readonly #budget: RetryBudget

  constructor(maxAttempts: number, backoff: BackoffRange, budget: RetryBudget) {
    this.attemptsMax = maxAttempts
    this.#backoff = backoff
    this.#budget = budget
  }

  /** Counts a new call towards the retry budget. */
  begin(): void {
    this.#budget.deposit()
  }

  /** Returns the milliseconds until the next attempt, or `undefined` if there is none. */
  next(attempts: number, error: unknown, nowMs: number, random: { float(): number }): number | undefined {
    // As in gRPC's retry throttling, the refusal itself costs a token. Retries stop once shedding is common.
    if (isShed(error)) this.#budget.tryWithdraw(nowMs)
    if (attempts >= this.attemptsMax || !this.#budget.tryWithdraw(nowMs)) return undefined
    return random.float() * doubledMs(this.#backoff, attempts - 1) + retryAfterMsOf(error)
  }
}

/** Creates a retry plan from its rules. Throws `invalid-argument`. */
export function parseRetry(rules: RetryRules, nowMs: number): RetryPlan {
  assertKnownOptions(rules, Object.keys(retryDefaults))
  const { attempts, backoff, budget, budgetPerSecond } = withDefaults(retryDefaults, rules)
  if (!(budget >= 0 && budget <= 10)) throw invalidArgument('retry.budget', budget, 'a number from 0 to 10')
  if (!(budgetPerSecond >= 0 && budgetPerSecond <= 1_000_000))
    throw invalidArgument('retry.budgetPerSecond', budgetPerSecond, 'a number from 0 to 1000000')
  return new RetryPlan(
    wholeNumber('retry.attempts', attempts, 1, 100),
    backoffRange(backoff ?? {}, defaultBackoff, 'retry.backoff'),
    new RetryBudget({ ratio: budget, perSecondMin: budgetPerSecond }, nowMs),
  )
}
