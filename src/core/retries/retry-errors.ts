import type { Duration } from '../base/duration.ts'
import { durationArgument } from '../contracts/duration-argument.ts'
import { invalidArgument, isAlthingError } from '../contracts/errors.ts'
import { type ResponseHeaders, retryAfterMsIn } from './http-failure.ts'

/** What a thrown error asks of the retry policy. */
export interface RetryHint {
  /** Set if another attempt could not help. */
  readonly reason?: 'rejected' | 'expired' | undefined
  /** Set if the `reason` is only the status of a response that the code has returned. */
  readonly isOfResponse?: true | undefined
  readonly delayMs?: number | undefined
  /** The server's `Retry-After`. It lengthens the backoff, but does not shorten it. */
  readonly minDelayMs?: number | undefined
  /** Set if only an operator can fix the cause. */
  readonly needsRepair?: true | undefined
  /** Set for a refusal that may be temporary. It is retried, but a workflow may catch it at once. */
  readonly isDoubtful?: true | undefined
  readonly isUncounted?: boolean | undefined
  readonly hold?: 'queue' | 'key' | undefined
  /** Set if the work waits for a resilience policy: the time of the first refusal, in Unix milliseconds. */
  readonly refusedSinceMs?: number | undefined
}

/** Hints are kept outside the errors, which belong to the user. */
const hints = new WeakMap<object, RetryHint>()

/**
 * Creates an error that prevents retries. Throw it to send a job straight to the dead-letter queue, or to
 * fail a step, tell, task, cron run or outbox message for good. In a workflow's function, it rolls the run back.
 *
 * @example
 * ```ts
 * import { reject } from 'althing/messaging'
 * althing.queues.open<string>('mail').process((job) => {
 *   if (!job.data.includes('@')) throw reject('invalid address')
 * })
 * ```
 */
export function reject(reason: string | Error): Error {
  return withRetryHint(reason, { reason: 'rejected' })
}

/**
 * Creates an error that, when thrown, retries the job after `delay`, or after the usual backoff if that is
 * `undefined`. With `counts: false`, it does not use up an attempt. Pass a response's headers as `delay` to
 * obey its `Retry-After`. With `hold`, the job's whole queue, or all jobs with its key, wait as well.
 * @throws `invalid-argument` if `delay` or `hold` is invalid.
 *
 * @example
 * ```ts
 * import { retryAfter } from 'althing/messaging'
 * althing.queues.open<string>('webhooks').process(async (job) => {
 *   const response = await fetch(job.data, { signal: job.signal })
 *   if (response.status === 429)
 *     throw retryAfter(response.headers, 'rate limited', { counts: false, hold: 'queue' })
 * })
 * ```
 */
export function retryAfter(
  delay: Duration | ResponseHeaders | undefined,
  reason: string | Error = 'the handler asked for a retry',
  {
    counts = true,
    hold,
  }: { readonly counts?: boolean | undefined; readonly hold?: 'queue' | 'key' | undefined } = {},
): Error {
  if (hold !== undefined && hold !== 'queue' && hold !== 'key')
    throw invalidArgument('hold', hold, "'queue' or 'key'")
  return withRetryHint(reason, {
    delayMs: delay === undefined ? undefined : delayMsOf(delay),
    isUncounted: !counts,
    hold,
  })
}

function delayMsOf(delay: Duration | ResponseHeaders): number | undefined {
  return isHeaders(delay) ? retryAfterMsIn(delay) : durationArgument('delay', delay)
}

/** Headers have string values, so `{ minutes: 5 }` is refused as a duration. */
function isHeaders(delay: Duration | ResponseHeaders): delay is ResponseHeaders {
  if (typeof delay !== 'object' || delay === null || Array.isArray(delay)) return false
  return typeof delay.get === 'function' || Object.values(delay).some((value) => typeof value === 'string')
}

/** Makes a `too-large` or `invalid-argument` error final. Use it only for data that no retry would change. */
export function finalIfRefused<Thrown>(error: Thrown): Thrown {
  if (isAlthingError(error, 'too-large') || isAlthingError(error, 'invalid-argument')) reject(error)
  return error
}

export function retryHintOf(error: unknown): RetryHint {
  return hints.get(error as object) ?? {}
}

export function withRetryHint(reason: string | Error, hint: RetryHint): Error {
  const error = typeof reason === 'string' ? new Error(reason) : reason
  hints.set(error, hint)
  return error
}
