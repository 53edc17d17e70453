// The results and checks that all migrations share, whether their source is a store or ZooKeeper.
import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'

/** A progress update of a migration. */
export interface MigrationProgress {
  /** The current step: copying keys, following changes, comparing the stores, or raising the target's revision. */
  readonly step: 'copying' | 'following' | 'comparing' | 'raising'
  /** The source revision that the target has reached. During `raising`, the target's own revision. */
  readonly revision: number
  /** The number of keys processed so far, while copying or comparing. */
  readonly keys?: number
}

/** The result of a completed migration. */
export interface MigrationReport {
  /** The number of keys verified as equal in both stores. */
  readonly keys: number
  /** The size of the counted keys and their values, in bytes. */
  readonly bytes: number
  /** The number of keys migrated with their TTL, in addition to `keys`. Absent if there were none. */
  readonly expiring?: number
  /** Human-readable descriptions of the data that was not migrated, if any. */
  readonly stayed?: readonly string[]
  /** The number of keys attached to leases that were not migrated. */
  readonly leased: number
  /** The source's final revision. */
  readonly revision: number
  /** The target's revision after the cut-over, which is greater than `revision`. */
  readonly newRevision: number
  /** The number of comparison passes until no difference was found. */
  readonly passes: number
  /** The number of jobs copied from or to the native job storage of PostgreSQL or Redis, if any. */
  readonly jobs?: number
  /** The number of workflow runs copied from the tables of PostgreSQL and verified, if any. */
  readonly runs?: number
  /** The number of topics migrated, if any. */
  readonly topics?: number
  /** The number and size of the blobs migrated, including file contents, if any. */
  readonly blobs?: { readonly count: number; readonly bytes: number }
}

/** A cut-over gives up after this many comparison passes that find a difference. */
export const maxPasses = 10

export function assertOrdered({ capabilities: { sharded, watchResume } }: Store): void {
  if (sharded !== true || watchResume) return
  const problem =
    'a migration needs conditions and watches, which quorum and multi-primary stores do not have'
  throw refusal('missing-guarantee', problem, { recipe: 'migration', missing: ['watch-resume'] })
}

export function stillWritten(): AlthingError {
  return refusal(
    'conflict',
    `the old store changed during each of ${maxPasses} comparison passes: stop all writers, then retry the cut-over`,
  )
}

export interface Tally {
  keys: number
  bytes: number
  /** Keys on leases, which a comparison pass skips. */
  leased: number
  /** Keys that were missing, different or surplus in the new store. */
  differences: number
}
