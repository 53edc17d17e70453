import type { Duration } from '../../core/base/duration.ts'
import type { Fence } from '../../core/contracts/store.ts'
import type { ForcedRelease } from './forced-release.ts'
import type { Hold, SingleHold } from './hold-types.ts'
import type { Party } from './party.ts'
import type { TurnOptions } from './turn-taker.ts'

/** `write` is exclusive. `read` is shared with other readers, and excludes writers. */
export type LockMode = 'write' | 'read'

/** Options for acquiring a lock. */
export interface AcquireOptions extends TurnOptions {
  /**
   * Whether the lock is exclusive (`'write'`) or shared (`'read'`). Readers and writers are served in arrival
   * order, so a waiting writer blocks later readers. Default `'write'`.
   */
  readonly mode?: LockMode
  /**
   * Makes the lock re-entrant for this owner (1 to 256 characters) within one `LockService`. A writer may
   * also acquire it for reading, but upgrading from read to write fails with `conflict`.
   */
  readonly owner?: string
}

/** An acquired lock. A re-entrant lock is freed once every acquisition has been released. */
export interface Lock extends SingleHold {
  /** Whether the lock is exclusive (`write`) or shared (`read`). */
  readonly mode: LockMode
  /** Changes the TTL and restarts it. Rejects with `lost` or `stale-token` if this process is no longer a holder. */
  extend(ttl: Duration): Promise<void>
}

export type AcquireAllOptions = Omit<AcquireOptions, 'owner' | 'mode'>

/** A group of locks that are acquired, lost and released together. They share one fencing token. */
export interface MultiLock extends Hold {
  /** The names of the locks, sorted and without duplicates. */
  readonly names: readonly string[]
  readonly fences: readonly { readonly name: string; readonly key: string; readonly token: number }[]
  /** The fences of all the locks, to pass as the `fence` option of a write. */
  readonly fence: readonly Fence[]
}

export interface LockParty extends Party {
  /** Whether the lock is exclusive (`write`) or shared (`read`). */
  readonly mode: LockMode
}

/** A lock's holders and waiters. */
export interface LockExplanation {
  readonly name: string
  /** The first entry of `holders`, or `undefined` if the lock is free. */
  readonly holder: LockParty | undefined
  /** The single writer, or all readers in arrival order. */
  readonly holders: readonly LockParty[]
  /** The waiters, in the order in which they will be served. */
  readonly waiters: readonly LockParty[]
  /** The store revision at which this state was read. */
  readonly revision: number
}

export type ForcedLockRelease = ForcedRelease<LockParty>
