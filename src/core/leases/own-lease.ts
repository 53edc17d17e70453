import { withAnySignal } from '../base/any-signal.ts'
import { backoffMs } from '../base/backoff.ts'
import { loopFailed } from '../contracts/background-failure.ts'
import { isAlthingError } from '../contracts/errors.ts'
import { pause } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import type { KeptLease } from './kept-lease.ts'
import type { LeaseKeeper } from './lease-keeper.ts'

export interface OwnLeaseOptions {
  readonly world: World
  readonly keeper: LeaseKeeper
  readonly ttl: string
  readonly retryMs: number
  /** For the log: what cannot be told while the store is away. */
  readonly what: string
  /** Called with each failure, before the next attempt. */
  readonly onError?: (error: unknown) => void
}

/**
 * For what a program tells of itself in the store for as long as it runs. Calls `work` with a lease, and with a signal that fires when the lease is lost or `signal` fires; again with
 * another lease when it is over. Resolves when `signal` fires or the store is closed. Never rejects.
 */
export async function onOwnLease(
  { world, keeper, ttl, retryMs, what, onError }: OwnLeaseOptions,
  signal: AbortSignal,
  work: (lease: KeptLease, ended: AbortSignal) => Promise<void>,
): Promise<void> {
  while (!signal.aborted) {
    try {
      const lease = await keeper.keep(ttl, { signal })
      try {
        await withAnySignal([signal, lease.lost], (ended) => work(lease, ended))
      } finally {
        await lease.release().catch(() => {})
      }
    } catch (error) {
      if (isAlthingError(error, 'closed')) return
      onError?.(error)
      await loopFailed(world, signal, `could not publish ${what} to the store; retrying`, error)
    }
    // All programs lose the store at the same time, and must not all come back at the same time.
    await pause(world, backoffMs(world.random, { minMs: retryMs, maxMs: retryMs }, 0), signal)
  }
}
