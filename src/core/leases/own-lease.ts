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
  /** Names the published data in the log, when the store is unreachable. */
  readonly what: string
  /** Called with each failure, before the next attempt. */
  readonly onError?: (error: unknown) => void
}

/**
 * Keeps data about this process published while it runs. Calls `work` with a lease, and a signal that fires when that
 * is lost; then again with a new lease. Resolves when `signal` fires or the store closes. Never rejects.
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
    // All processes lose the store together, and must not all return together.
    await pause(world, backoffMs(world.random, { minMs: retryMs, maxMs: retryMs }, 0), signal)
  }
}
