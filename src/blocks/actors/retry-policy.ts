import type { BackoffRange } from '../../core/base/backoff.ts'
import type { Setting } from '../../core/contracts/call-options.ts'
import { keeps } from '../../core/contracts/compatibility.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument, isAlthingError } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { refusalIn, refusalWait } from '../../core/retries/refusal-wait.ts'
import { wishOf } from '../../core/retries/retry-errors.ts'
import {
  backoffRange,
  decideRetry,
  firstFailureHint,
  type RetryDecision,
} from '../../core/retries/retry-policy.ts'
import type { ActorRetryPolicy } from './effect-types.ts'
import { wishFor } from '../../core/retries/judge-failure.ts'

const defaultBackoff = { minMs: 1_000, maxMs: 300_000 }
/** A method that was too slow will probably be too slow again, and each run may cost money. */
const maxTimeouts = 3

/** What the earlier failures of a tell, timer or effect have left. */
export interface Failures {
  readonly attempts?: number | undefined
  readonly refusedSinceMs?: number | undefined
}

export interface Verdict extends RetryDecision, Pick<Failures, 'refusedSinceMs'> {
  /** It waits for a resilience policy. */
  readonly isRefused: boolean
  readonly hint?: string
}

type Options = Pick<ActorRetryPolicy, 'attempts' | 'backoff'> & { readonly retry?: ActorRetryPolicy }

export class RetryPolicy {
  /** Marks the tells that this definition sends, so that a host without the setting retries them too. */
  readonly isRetried: true | undefined
  readonly #isPatient: boolean
  readonly #onThrow: boolean
  readonly #attempts: number
  readonly #backoff: BackoffRange

  constructor(setting: Setting, options: Options, hasPolicy: boolean) {
    const { retry: given = {} } = options
    if (typeof given !== 'object' || given === null)
      throw invalidArgument('retry', given, 'an object, such as { attempts: 3 }')
    assertKnownOptions(given, ['attempts', 'backoff', 'onThrow'])
    const retriesThrows = !keeps(setting, 'throwing-tells')
    const { attempts = options.attempts ?? 10, backoff = options.backoff ?? '1s' } = given
    const { onThrow = hasPolicy || retriesThrows } = given
    const field = (name: keyof ActorRetryPolicy): string =>
      given[name] === undefined ? name : `retry.${name}`
    if (typeof onThrow !== 'boolean') throw invalidArgument('retry.onThrow', onThrow, 'true or false')
    this.#onThrow = onThrow
    this.isRetried = (retriesThrows && onThrow) || undefined
    this.#isPatient = !keeps(setting, 'refusal-wait')
    this.#attempts = wholeNumber(field('attempts'), attempts, 1, 1_000_000)
    const range =
      typeof backoff === 'object' ? backoff : { first: durationArgument(field('backoff'), backoff, 1) }
    this.#backoff = backoffRange(range, defaultBackoff, field('backoff'))
  }

  /** Whether a tell whose method threw this is kept, for a retry or as a dead letter. */
  keeps(error: unknown): boolean {
    return this.#onThrow || Object.keys(wishOf(error)).length > 0
  }

  /** Decides on a failure. Without `delayMs`, it was the last attempt. */
  after(world: World, { attempts: earlier = 0, refusedSinceMs }: Failures, error: unknown): Verdict {
    const isTimeout = isAlthingError(error, 'timeout') && error.details?.['methodTimeoutMs'] !== undefined
    const attempts = Math.min(this.#attempts, isTimeout ? maxTimeouts : Infinity)
    const refusal = this.#isPatient || refusedSinceMs !== undefined ? refusalIn(error) : undefined
    const wait = refusalWait(world, refusal, { maxAttempts: attempts, refusedSinceMs })
    const decision = decideRetry({ attempts, backoff: this.#backoff }, earlier, wait ?? wishFor(error))
    return {
      ...decision,
      ...(this.#isPatient && decision.delayMs !== undefined && firstFailureHint(decision.attempts)),
      isRefused: wait !== undefined,
      refusedSinceMs: wait?.refusedSinceMs ?? refusedSinceMs,
    }
  }
}
