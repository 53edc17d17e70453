// Decides when failed user code runs again: jobs, steps, actors, tasks, cron runs and relays. Each has its defaults.
import { type BackoffRange, backoffMs, doubledMs } from '../base/backoff.ts'
import type { Duration } from '../base/duration.ts'
import { durationArgument } from '../contracts/duration-argument.ts'
import { invalidArgument } from '../contracts/errors.ts'
import { assertKnownOptions } from '../contracts/known-options.ts'
import type { RetryHint } from './retry-errors.ts'

/** Exponential backoff: the delay between attempts doubles from `first` to `max`. */
export interface BackoffOption {
  /** The delay before the first retry. For a job, the default is `'1s'`. */
  readonly first?: Duration
  /** The longest delay between attempts. For a job, the default is `'1h'`. */
  readonly max?: Duration
}

export interface RetryPolicy {
  /** The maximum number of attempts, including the first. */
  readonly attempts: number
  readonly backoff: BackoffRange
}

export interface RetryDecision {
  /** The attempts used up so far. */
  readonly attempts: number
  readonly isCounted: boolean
  /** Absent if the work has failed for good. */
  readonly delayMs?: number
}

interface Pacing {
  /** Shortens the backoff by up to 50%. */
  readonly jitter?: { float(): number }
  /** How often the first delay has doubled. Default: once for each earlier counted failure. */
  readonly doublings?: number
}

/** Checks a `backoff` option, and fills its gaps from the block's defaults. Throws `invalid-argument`. */
export function backoffRange(given: BackoffOption, defaults: BackoffRange, field = 'backoff'): BackoffRange {
  if (typeof given !== 'object' || given === null)
    throw invalidArgument(field, given, "an object, such as { first: '1s', max: '1m' }")
  assertKnownOptions(given, ['first', 'max'])
  const { first = defaults.minMs, max = defaults.maxMs } = given
  const minMs = durationArgument(`${field}.first`, first)
  const maxMs = durationArgument(`${field}.max`, max)
  return { minMs, maxMs: Math.max(minMs, maxMs) }
}

/** Decides whether and when to retry, after `earlier` counted failures and this one. */
export function decideRetry(
  { attempts: maxAttempts, backoff }: RetryPolicy,
  earlier: number,
  retryHint: RetryHint,
  { jitter, doublings = earlier }: Pacing = {},
): RetryDecision {
  const isCounted = retryHint.isUncounted !== true
  const attempts = isCounted ? earlier + 1 : earlier
  if (retryHint.reason !== undefined || (isCounted && attempts >= maxAttempts)) return { attempts, isCounted }
  const delayMs =
    retryHint.delayMs ?? (jitter ? backoffMs(jitter, backoff, doublings) : doubledMs(backoff, doublings))
  return { attempts, isCounted, delayMs: Math.max(delayMs, retryHint.minDelayMs ?? 0) }
}

/** The log level of a failure, for code that logs before {@link decideRetry} runs. */
export function failureLevel(attempts: number, earlier: number, retryHint: RetryHint = {}): 'warn' | 'final' {
  const { delayMs } = decideRetry({ attempts, backoff: { minMs: 0, maxMs: 0 } }, earlier, retryHint)
  return delayMs === undefined ? 'final' : 'warn'
}

/** Retries for at least four minutes, even at the shortest jitter. */
export const patientRetries: RetryPolicy = { attempts: 10, backoff: { minMs: 1_000, maxMs: 3_600_000 } }

/** Fields for the log line of a failure that will be retried. Only the first attempt gets the hint. */
export function firstFailureHint(attempt: number): { readonly hint?: string } {
  return attempt === 1
    ? { hint: "to fail at once, throw reject(error) from 'althing', or set attempts: 1" }
    : {}
}
