import { reportFailure } from '../contracts/background-failure.ts'
import { AlthingError, isAlthingError } from '../contracts/errors.ts'
import { pause } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import type { KeptLeaseHandle } from './kept-lease.ts'
import { revokedError } from './loss-cause.ts'
import { retryPauseMs } from './renewal/lease-renewal.ts'
import type { LeaseStore } from './renewal/renewal-runner.ts'
import type { SharedSlots } from './renewal/shared-slots.ts'

/**
 * Renews an overdue lease once, over the application's own connection, since the server may refuse the thread's
 * second one. The thread keeps trying, and takes over again when it succeeds. Never rejects.
 */
export async function renewForThread(
  { store, world, slots }: { readonly store: LeaseStore; readonly world: World; readonly slots: SharedSlots },
  lease: KeptLeaseHandle,
  threadFailure = 'no answer',
): Promise<void> {
  const { id, slot, ttlMs, sentMs: lastSentMs } = lease
  for (let failures = 0; lease.isValid && lease.sentMs === lastSentMs; failures++) {
    const sentMs = world.clock.monotonicMs()
    try {
      await store.keepLeaseAlive(id, { timeoutMs: Math.ceil(ttlMs / 4) })
    } catch (error) {
      if (isAlthingError(error, 'lease-not-found') && lease.isValid) return lease.lose(revokedError(id))
      if (isAlthingError(error, 'closed')) return
      await pause(world, retryPauseMs(ttlMs, failures), lease.lost)
      continue
    }
    // The slot of an ended lease may belong to another lease.
    if (!lease.isValid) return
    if (lease.sentMs === lastSentMs)
      reportFailure(
        world,
        'the lease renewal thread is failing; leases are renewed on the event loop instead, and can expire if it is blocked',
        new AlthingError('unavailable', threadFailure),
      )
    slots.advanceSentMs(slot, sentMs)
  }
}
