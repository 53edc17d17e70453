import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument, isAlthingError } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { ActorRetryPolicy } from './effect-types.ts'

const maxDelayMs = 300_000
/** A method that was too slow will probably be too slow again, and each run may cost money. */
const maxTimeouts = 3

export class RetryPolicy {
  readonly onThrow: boolean
  readonly #attempts: number
  readonly #backoffMs: number

  constructor(given: ActorRetryPolicy = {}) {
    if (typeof given !== 'object' || given === null)
      throw invalidArgument('retry', given, 'an object, such as { attempts: 3 }')
    assertKnownOptions(given, ['attempts', 'backoff', 'onThrow'])
    const { attempts = 10, backoff = '1s', onThrow = false } = given
    if (typeof onThrow !== 'boolean') throw invalidArgument('retry.onThrow', onThrow, 'true or false')
    this.onThrow = onThrow
    this.#attempts = wholeNumber('retry.attempts', attempts, 1, 1_000_000)
    this.#backoffMs = durationArgument('retry.backoff', backoff, 1)
  }

  /** The delay after so many failed attempts, or `undefined` if that was the last. */
  delayMs(attempts: number, error: unknown): number | undefined {
    const isTimeout = isAlthingError(error, 'timeout') && error.details?.['methodTimeoutMs'] !== undefined
    if (attempts >= this.#attempts || (isTimeout && attempts >= maxTimeouts)) return undefined
    return Math.max(this.#backoffMs, Math.min(maxDelayMs, this.#backoffMs * 2 ** (attempts - 1)))
  }
}
