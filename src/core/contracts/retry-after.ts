import { isAlthingError } from './errors.ts'

/** For how long the one who refused wants to be left alone. 0: it has not said. */
export function retryAfterMsOf(error: unknown): number {
  const after = isAlthingError(error) ? error.details?.['retryAfterMs'] : undefined
  return typeof after === 'number' && after > 0 ? after : 0
}
