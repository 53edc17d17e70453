import { asAlthingError } from '../../core/contracts/errors.ts'
import { retry } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'

/** How long a store may be unreachable before the migration gives up. It can be resumed later. */
const timeoutMs = 60_000
const backoff = { minMs: 250, maxMs: 250 }

/** Retries an idempotent step of a migration while the store is unreachable. */
export async function patiently<T>(
  world: Pick<World, 'clock' | 'timers' | 'random'>,
  signal: AbortSignal | undefined,
  work: () => Promise<T>,
): Promise<T> {
  const mayRepeat = (cause: unknown): boolean => {
    const { retryable, code } = asAlthingError(cause)
    const isUnreachable = retryable || code === 'timeout' || code === 'unavailable'
    return isUnreachable && signal?.aborted !== true
  }
  // The signal is only polled, because too many calls wait at once for each to listen to it.
  return await retry(world, work, { timeoutMs, backoff, mayRepeat })
}
