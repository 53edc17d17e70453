import { AlthingError, isAlthingError } from '../core/contracts/errors.ts'
import { retryAfterMsOf } from '../core/contracts/retry-after.ts'
import { errorReply, type WebReply } from './visit.ts'

const codes = ['unavailable', 'timeout', 'overloaded', 'no-space']

/** The 503 for a handler that failed in an outage or overload. The error's message names servers, so it is replaced. */
export function outageReply(error: unknown): WebReply | undefined {
  if (!isAlthingError(error) || !codes.includes(error.code)) return undefined
  // The handler may have done something before the call that failed.
  const shown = new AlthingError(error.code, 'the service is unavailable; retry later', {
    outcome: 'unknown',
  })
  return errorReply(503, shown, { 'retry-after': String(Math.ceil(retryAfterMsOf(error) / 1_000) || 1) })
}
