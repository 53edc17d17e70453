import { type AlthingError, isAlthingError } from '../core/contracts/errors.ts'

/** Whether a node answered, but refused the caller's credentials or permissions. */
export function isRefusal(error: unknown): error is AlthingError {
  return isAlthingError(error, 'unauthenticated') || isAlthingError(error, 'permission-denied')
}
