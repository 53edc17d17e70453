import { isAlthingError } from '../../core/contracts/errors.ts'

/** A migration that fails in this way is left to a worker. */
export function isLeftToWorker(error: unknown): boolean {
  return isAlthingError(error, 'permission-denied') || isAlthingError(error, 'no-space')
}
