// Decides whether the gateway may retry a failed attempt, and what it replies if not.
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { AttemptFailure } from '../../../core/contracts/http.ts'
import type { Refusal } from './unrouted-exchange.ts'

/** The safe methods (RFC 9110, 9.2.1), which a proxy may repeat. Others are retried only if nothing was sent. */
const safeMethods: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])

export function isSafeMethod(method: string): boolean {
  return safeMethods.has(method)
}

/** Whether the instance is not at fault: it closed an idle connection, or the gateway hit its own limit. */
export function isBlameless(failure: AttemptFailure): boolean {
  return failure.wasIdle || failure.isLocal === true || failure.kind === 'too-large'
}

// Whether a retry is useful and cannot apply the request twice. A reply timeout is not retried, since the client has
// waited long enough. Nor is an oversized reply, which would recur.
export function isRetrySafe(method: string, failure: AttemptFailure): boolean {
  if (!failure.canReplay) return false
  if (failure.phase === 'connect') return true
  return isSafeMethod(method) && failure.kind !== 'timeout' && failure.kind !== 'too-large'
}

/** The error reply for the client when no attempt is left. */
export function refusalAfter(method: string, failure: AttemptFailure, instanceId: string): Refusal {
  const isUnknown = failure.phase === 'reply' && !isSafeMethod(method)
  const outcome = isUnknown ? 'unknown' : 'none'
  if (failure.kind === 'too-large') {
    const message = `the reply of the instance ${instanceId} cannot be passed on: ${failure.message}`
    return { status: 502, error: new AlthingError('too-large', message, { outcome }) }
  }
  const isTimeout = failure.kind === 'timeout'
  // Hide the system's message, which contains the instance's address. A malformed address is the exception: no
  // request can have worked yet, so the reader is its developer.
  const what =
    failure.phase === 'connect'
      ? `could not be reached (${failure.hasBadAddress ? failure.message : failure.kind})`
      : `did not reply (${failure.message})`
  const message = `the instance ${instanceId} ${what}`
  const error = new AlthingError(isTimeout ? 'timeout' : 'unavailable', message, {
    outcome,
    retryable: !isUnknown,
  })
  return { status: isTimeout ? 504 : 502, error }
}
