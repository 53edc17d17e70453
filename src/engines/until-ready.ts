import { type AlthingError, withOutcome } from '../core/contracts/errors.ts'
import { retry } from '../core/contracts/waiting.ts'
import type { World } from '../core/contracts/world.ts'
import { translatedError } from './translated-error.ts'

const backoff = { minMs: 20, maxMs: 500 }

/**
 * Tries until it works, fails for good, or the time is over: the server may just be starting, or electing. `errorOf` says what an error of the client library means. Rejects with outcome
 * `none`: no store was opened.
 */
export async function untilReady<T>(
  world: World,
  timeoutMs: number,
  errorOf: (error: unknown) => AlthingError,
  attempt: (leftMs: number) => Promise<T>,
): Promise<T> {
  const stated = async (leftMs: number): Promise<T> => {
    try {
      return await attempt(leftMs)
    } catch (cause) {
      throw withOutcome(translatedError(cause, errorOf), 'none')
    }
  }
  const mayRepeat = (error: unknown): boolean => (error as AlthingError).retryable
  return await retry(world, stated, { timeoutMs, backoff, mayRepeat })
}
