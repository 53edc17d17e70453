import { AlthingError } from '../../../core/contracts/errors.ts'
import type { AttemptFailure } from '../../../core/contracts/http.ts'

/** Methods that ask for no change (RFC 9110, 9.2.1). A proxy may send them again by itself; others only when nothing was sent. */
const safeMethods: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])

export function isSafeMethod(method: string): boolean {
  return safeMethods.has(method)
}

/** Nothing is wrong with the instance: it closed an idle connection, or the gateway met a limit of its own. */
export function isBlameless(failure: AttemptFailure): boolean {
  return failure.wasIdle || failure.isLocal === true || failure.kind === 'too-large'
}

/**
 * Whether the request may be sent again without the risk of acting twice. A reply that did not come in time is not waited for
 * again: the client has waited long enough. One that is too large would be so again.
 */
export function isRetrySafe(method: string, failure: AttemptFailure): boolean {
  if (!failure.canReplay) return false
  if (failure.phase === 'connect') return true
  return isSafeMethod(method) && failure.kind !== 'timeout' && failure.kind !== 'too-large'
}

/** What the client is told when no attempt is left. */
export function refusalAfter(
  method: string,
  failure: AttemptFailure,
  instanceId: string,
): { readonly status: number; readonly error: AlthingError } {
  const isUnknown = failure.phase === 'reply' && !isSafeMethod(method)
  const outcome = isUnknown ? 'unknown' : 'none'
  if (failure.kind === 'too-large') {
    const message = `the reply of the instance ${instanceId} cannot be passed on: ${failure.message}`
    return { status: 502, error: new AlthingError('too-large', message, { outcome }) }
  }
  const isTimeout = failure.kind === 'timeout'
  // The system's message for a failed connection has the instance's address, which is not for clients.
  // An address of the wrong form is shown, because no request has ever worked, and its developer is the one who asks.
  const what =
    failure.phase === 'connect'
      ? `could not be reached (${failure.hasBadAddress ? failure.message : failure.kind})`
      : `did not reply (${failure.message})`
  return {
    status: isTimeout ? 504 : 502,
    error: new AlthingError(isTimeout ? 'timeout' : 'unavailable', `the instance ${instanceId} ${what}`, {
      outcome,
      retryable: !isUnknown,
    }),
  }
}
