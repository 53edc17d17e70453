import type { KeyValue, LeaseStatus, ReadOptions, Store } from '../../core/contracts/store.ts'
import { decodeLockEntry } from './lock-entry.ts'

/** A holder or waiter of a lock or semaphore. Timestamps come from its own machine's clock. */
export interface Party {
  /** The fencing token. */
  readonly token: number
  readonly owner?: string
  readonly note?: string
  readonly traceId?: string
  /** The lease's TTL in milliseconds. */
  readonly ttlMs: number
  readonly lease: number
  /** When it joined the wait queue, in Unix milliseconds. */
  readonly queuedAtMs: number
  /** When it became a holder, in Unix milliseconds. Absent for waiters. */
  readonly heldSinceMs?: number
  /** How long ago the store last renewed the lease; absent when the serving node does not measure it. */
  readonly sinceRenewalMs?: number
  /** Milliseconds until the lease expires unless renewed. Absent if the serving node does not measure it. */
  readonly endsInMs?: number
}

export type Leases = ReadonlyMap<number, LeaseStatus>

/** Reads the status of these keys' leases. */
export async function leasesOf(
  store: Store,
  kvs: readonly KeyValue[],
  options: ReadOptions,
): Promise<Leases> {
  const ids = kvs.map(({ lease }) => lease).filter((lease) => lease !== 0)
  if (ids.length === 0) return new Map()
  return new Map((await store.leases(options, ids)).map((status) => [status.lease, status]))
}

export function partyOf(kv: KeyValue, leases: Leases): Party {
  const { owner, note, traceId, ttlMs, queuedAtMs, heldSinceMs } = decodeLockEntry(kv.value) ?? {
    ttlMs: 0,
    queuedAtMs: 0,
  }
  const lease = leases.get(kv.lease)
  const remainingMs = lease?.remainingMs
  return {
    owner,
    note,
    traceId,
    heldSinceMs,
    ttlMs,
    queuedAtMs,
    token: kv.createRevision,
    lease: kv.lease,
    ...(lease === undefined || remainingMs === undefined
      ? {}
      : { sinceRenewalMs: Math.max(0, lease.ttlMs - remainingMs), endsInMs: remainingMs }),
  }
}

/** A holder that never had to wait has no `heldSinceMs` in its key. It has held since it arrived. */
export function holding<P extends Party>(party: P): P {
  return { ...party, heldSinceMs: party.heldSinceMs ?? party.queuedAtMs }
}
