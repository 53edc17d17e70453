import type { AttemptFailure } from '../../../core/contracts/http.ts'
import type { Attempt } from './attempt.ts'
import { isDescriptorShortage } from '../../../core/base/descriptor-shortage.ts'

/** Classifies an error of a socket or of the reply parser, so that the handler can decide whether to retry. */
export function attemptFailure(
  error: Error,
  attempt: Attempt | undefined,
  canReplay: boolean,
): AttemptFailure {
  const code = 'code' in error && typeof error.code === 'string' ? error.code : ''
  const message = error.message === '' ? code || error.name : error.message
  const wasSent = attempt?.wasSent ?? false
  const kind = kindOf(code, wasSent)
  const wasIdle = kind === 'reset' && attempt?.isOnReused === true
  return {
    phase: wasSent ? 'reply' : 'connect',
    kind,
    message,
    canReplay,
    wasIdle,
    ...(code === 'invalid-argument' && !wasSent && { hasBadAddress: true }),
    ...(isDescriptorShortage(error) && { isLocal: true }),
  }
}

function kindOf(code: string, wasSent: boolean): AttemptFailure['kind'] {
  if (code === 'ETIMEDOUT') return 'timeout'
  if (code === 'HPE_HEADER_OVERFLOW') return 'too-large'
  // These codes mean an invalid address, a reply that is not HTTP, or a reply that cannot be forwarded.
  if (code.startsWith('HPE_') || code.startsWith('ERR_') || code === 'invalid-argument') return 'malformed'
  return wasSent ? 'reset' : 'refused'
}
