import type { AttemptFailure } from '../../../core/contracts/http.ts'
import type { Attempt } from './attempt.ts'
import { isDescriptorShortage } from '../../../core/base/descriptor-shortage.ts'

/** Names what a socket or the parser of replies reports, for one who must decide whether to try again. */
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
  // An address that is none, a reply that is no HTTP, and one that cannot be written again.
  if (code.startsWith('HPE_') || code.startsWith('ERR_') || code === 'invalid-argument') return 'malformed'
  return wasSent ? 'reset' : 'refused'
}
