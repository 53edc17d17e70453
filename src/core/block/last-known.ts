import type { CallOptions, ReadOptions } from '../contracts/store.ts'
import { isUnanswered } from '../contracts/store-health.ts'

export interface MaybeStale {
  /** Set if the store had no quorum. This is then the last state that one replica knew. */
  readonly stale?: true
}

/** Long enough to get past one replica that does not answer. */
const replicaTimeoutMs = 3_000
const recheckTimeoutMs = 1_000

/**
 * Reads linearizably. Without a quorum, it reads one replica and marks the result `stale`. It rejects with the first
 * error if that fails too, or if `isKnown` says no: a restarted replica may be empty until it catches up.
 */
export async function readOrLastKnown<T extends object>(
  options: CallOptions,
  read: (options: ReadOptions) => Promise<T>,
  isKnown: (found: T) => boolean,
): Promise<T & MaybeStale> {
  const tryFor = (maxMs: number, consistency?: 'serializable'): Promise<T | undefined> =>
    read({ ...options, consistency, timeoutMs: Math.min(options.timeoutMs ?? maxMs, maxMs) }).catch(
      (error: unknown) => {
        if (!isUnanswered(error)) throw error
        return undefined
      },
    )
  try {
    return await read(options)
  } catch (error) {
    const known = isUnanswered(error) ? await tryFor(replicaTimeoutMs, 'serializable') : undefined
    if (known === undefined || !isKnown(known)) throw error
    // The replica may have answered only because the whole store has just come back.
    return (await tryFor(recheckTimeoutMs)) ?? Object.assign(known, { stale: true } as const)
  }
}
