import { AlthingError, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { FenceStamp } from '../../../core/block/fencing.ts'

/** The most holders that a semaphore's fencing stamp can list. */
export const maxLive = 512

const maxNameChars = 1_024

/** Throws `invalid-argument` unless this is the `stamp` of a lock or permit, or the fence of a leadership. */
export function checkStamp(stamp: FenceStamp): void {
  const allowed = 'the stamp of a lock or permit, or the fence of a leadership'
  if (typeof stamp !== 'object' || stamp === null || !isToken(stamp.token)) {
    throw invalidArgument('stamp', stamp, allowed)
  }
  if (stamp.kind === undefined || stamp.kind === 'shared') return
  if (stamp.kind !== 'member' || !isToken(stamp.asOf) || !Array.isArray(stamp.live)) {
    throw invalidArgument('stamp', stamp, allowed)
  }
  const { live, token } = stamp
  if (live.length > maxLive) {
    throw invalidArgument(
      'stamp.live',
      `${live.length} tokens`,
      `at most ${maxLive}: a guard cannot track a semaphore with more holders`,
    )
  }
  if (!live.every(isToken) || !live.includes(token)) throw invalidArgument('stamp', stamp, allowed)
}

export function checkResource(resource: string): void {
  if (typeof resource === 'string' && resource.length > 0 && resource.length <= maxNameChars) return
  throw invalidArgument('resource', resource, `1..${maxNameChars} characters`)
}

export function isToken(token: unknown): token is number {
  return Number.isSafeInteger(token) && (token as number) > 0
}

/** The error for a stamp that a later holder has made stale. `what` names the resource in the message. */
export function refusedStamp(resource: string, { token }: FenceStamp, what = `"${resource}"`): AlthingError {
  return refusal(
    'stale-token',
    `fencing token ${token} is stale, and nothing was changed: ${what} has already seen a higher token. Either a newer holder took over, or the lock store was reset`,
    { token, resource },
  )
}
