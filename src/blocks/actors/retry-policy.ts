import { isAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { retryHintFor } from '../../core/retries/judge-failure.ts'
import { refusalIn, refusalWait } from '../../core/retries/refusal-wait.ts'
import { decideRetry, firstFailureHint, type RetryDecision } from '../../core/retries/retry-policy.ts'
import { actorDefaults, defaultBackoff, type StatedOptions } from './stated-options.ts'

/** The most attempts that time out. A slow method will probably be slow again, and each run may cost money. */
const maxTimeouts = 3

/** The state that earlier failures of a tell, timer or effect have left. */
export interface Failures {
  readonly attempts?: number | undefined
  readonly refusedSinceMs?: number | undefined
}

export interface Verdict extends RetryDecision, Pick<Failures, 'refusedSinceMs'> {
  /** True if a resilience policy refused the attempt, and the retry waits for that policy. */
  readonly isRefused: boolean
  readonly hint?: string
}

/** Decides when a failed tell, timer or effect is retried: never, if `delayMs` is absent. */
export function retryVerdict(
  world: World,
  { attempts: statedAttempts = actorDefaults.attempts, backoff = defaultBackoff }: StatedOptions,
  { attempts: earlier = 0, refusedSinceMs }: Failures,
  error: unknown,
  senderAttempts = Infinity,
): Verdict {
  const isTimeout = isAlthingError(error, 'timeout') && error.details?.['methodTimeoutMs'] !== undefined
  const attempts = Math.min(statedAttempts, senderAttempts, isTimeout ? maxTimeouts : Infinity)
  const wait = refusalWait(world, refusalIn(error), { maxAttempts: attempts, refusedSinceMs })
  const decision = decideRetry({ attempts, backoff }, earlier, wait ?? retryHintFor(error))
  return {
    ...decision,
    ...(decision.delayMs !== undefined && firstFailureHint(decision.attempts)),
    isRefused: wait !== undefined,
    refusedSinceMs: wait?.refusedSinceMs ?? refusedSinceMs,
  }
}
