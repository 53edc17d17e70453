import { type AlthingError, withOutcome } from '../core/contracts/errors.ts'
import { retry } from '../core/contracts/waiting.ts'
import type { World } from '../core/contracts/world.ts'
import { translatedError } from './translated-error.ts'

const backoff = { minMs: 20, maxMs: 500 }

/**
 * Retries `attempt` until it succeeds, fails permanently or times out, since the server may be starting or electing.
 * `errorOf` translates the client library's errors. Every error has the outcome `none`, as no store was opened.
 */
export async function untilReady<T>(
  world: World,
  timeoutMs: number,
  errorOf: (error: unknown) => AlthingError,
  attempt: (leftMs: number) => Promise<T>,
): Promise<T> {
  const attemptOnce = async (leftMs: number): Promise<T> => {
    try {
      return await attempt(leftMs)
    } catch (cause) {
      throw withOutcome(translatedError(cause, errorOf), 'none')
    }
  }
  const mayRepeat = (error: unknown): boolean => (error as AlthingError).retryable
  return await retry(world, attemptOnce, { timeoutMs, backoff, mayRepeat })
}
