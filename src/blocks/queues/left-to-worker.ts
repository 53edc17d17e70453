import { isAlthingError } from '../../core/contracts/errors.ts'

/** Whether a queue's migration failed only for lack of permission or room. A worker then completes it later. */
export function isLeftToWorker(error: unknown): boolean {
  return isAlthingError(error, 'permission-denied') || isAlthingError(error, 'no-space')
}
