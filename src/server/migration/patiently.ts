import { asAlthingError } from '../../core/contracts/errors.ts'
import { retry } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'

/** How long a store may be away before a run gives up; it can be taken up again. */
const timeoutMs = 60_000
const backoff = { minMs: 250, maxMs: 250 }

/** Does it again while the store is away. Only for what may be done twice. */
export async function patiently<T>(
  world: Pick<World, 'clock' | 'timers' | 'random'>,
  signal: AbortSignal | undefined,
  work: () => Promise<T>,
): Promise<T> {
  const mayRepeat = (cause: unknown): boolean => {
    const { retryable, code } = asAlthingError(cause)
    const isAway = retryable || code === 'timeout' || code === 'unavailable'
    return isAway && signal?.aborted !== true
  }
  // Many wait at the same time: too many to listen to one signal of the caller's.
  return await retry(world, work, { timeoutMs: timeoutMs, backoff, mayRepeat })
}
