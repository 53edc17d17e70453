import type { BackoffRange } from '../../core/base/backoff.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { wishFor } from '../../core/retries/judge-failure.ts'
import { refusalIn, refusalWait } from '../../core/retries/refusal-wait.ts'
import {
  backoffRange,
  decideRetry,
  firstFailureHint,
  type RetryDecision,
} from '../../core/retries/retry-policy.ts'
import type { AnyOptions } from './actor-kind.ts'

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

export class RetryPolicy {
  readonly #attempts: number
  readonly #backoff: BackoffRange

  constructor({ attempts, backoff }: Pick<AnyOptions, 'attempts' | 'backoff'>) {
    this.#attempts = wholeNumber('attempts', attempts ?? 10, 1, 1_000_000)
    const given = backoff ?? '1s'
    const range = typeof given === 'object' ? given : { first: durationArgument('backoff', given, 1) }
    this.#backoff = backoffRange(range, defaultBackoff, 'backoff')
  }

  /** Decides on a failure. Without `delayMs`, it was the last attempt. */
  after(world: World, { attempts: earlier = 0, refusedSinceMs }: Failures, error: unknown): Verdict {
    const isTimeout = isAlthingError(error, 'timeout') && error.details?.['methodTimeoutMs'] !== undefined
    const attempts = Math.min(this.#attempts, isTimeout ? maxTimeouts : Infinity)
    const wait = refusalWait(world, refusalIn(error), { maxAttempts: attempts, refusedSinceMs })
    const decision = decideRetry({ attempts, backoff: this.#backoff }, earlier, wait ?? wishFor(error))
    return {
      ...decision,
      ...(decision.delayMs !== undefined && firstFailureHint(decision.attempts)),
      isRefused: wait !== undefined,
      refusedSinceMs: wait?.refusedSinceMs ?? refusedSinceMs,
    }
  }
}
