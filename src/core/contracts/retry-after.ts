import { isAlthingError } from './errors.ts'

/** Whether admission control refused the request. Its server is healthy, and working at capacity. */
export function isShed(error: unknown): boolean {
  return isAlthingError(error) && typeof error.details?.['place'] === 'string' && retryAfterMsOf(error) > 0
}

/** Returns how long the server asked callers to wait before a retry, or 0 if it did not say. */
export function retryAfterMsOf(error: unknown): number {
  const after = isAlthingError(error) ? error.details?.['retryAfterMs'] : undefined
  return typeof after === 'number' && after > 0 ? after : 0
}
