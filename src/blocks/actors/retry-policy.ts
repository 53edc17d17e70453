import type { BackoffRange } from '../../core/base/backoff.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument, isAlthingError } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { wishOf } from '../../core/retries/retry-errors.ts'
import { backoffRange, decideRetry, type RetryDecision } from '../../core/retries/retry-policy.ts'
import type { ActorRetryPolicy } from './effect-types.ts'

const defaultBackoff = { minMs: 1_000, maxMs: 300_000 }
/** A method that was too slow will probably be too slow again, and each run may cost money. */
const maxTimeouts = 3

export class RetryPolicy {
  readonly #onThrow: boolean
  readonly #attempts: number
  readonly #backoff: BackoffRange

  constructor(given: ActorRetryPolicy = {}, defaultOnThrow = false) {
    if (typeof given !== 'object' || given === null)
      throw invalidArgument('retry', given, 'an object, such as { attempts: 3 }')
    assertKnownOptions(given, ['attempts', 'backoff', 'onThrow'])
    const { attempts = 10, backoff = '1s', onThrow = defaultOnThrow } = given
    if (typeof onThrow !== 'boolean') throw invalidArgument('retry.onThrow', onThrow, 'true or false')
    this.#onThrow = onThrow
    this.#attempts = wholeNumber('retry.attempts', attempts, 1, 1_000_000)
    const range =
      typeof backoff === 'object' ? backoff : { first: durationArgument('retry.backoff', backoff, 1) }
    this.#backoff = backoffRange(range, defaultBackoff, 'retry.backoff')
  }

  /** Whether a tell whose method threw this is kept, for a retry or as a dead letter. */
  keeps(error: unknown): boolean {
    return this.#onThrow || Object.keys(wishOf(error)).length > 0
  }

  /** Decides on a failure that follows `earlier` counted ones. Without `delayMs`, it was the last attempt. */
  after(earlier: number, error: unknown): RetryDecision {
    const isTimeout = isAlthingError(error, 'timeout') && error.details?.['methodTimeoutMs'] !== undefined
    const attempts = Math.min(this.#attempts, isTimeout ? maxTimeouts : Infinity)
    return decideRetry({ attempts, backoff: this.#backoff }, earlier, wishOf(error))
  }
}
