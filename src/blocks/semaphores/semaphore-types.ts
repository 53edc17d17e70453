import type { Duration } from '../../core/base/duration.ts'
import type { ForcedRelease } from '../locks/forced-release.ts'
import type { SingleHold } from '../locks/hold-types.ts'
import type { Party } from '../locks/party.ts'
import type { TurnOptions } from '../locks/turn-taker.ts'

/** Options for acquiring permits. Semaphores are not re-entrant: `owner` is only a label. */
export interface PermitOptions extends TurnOptions {
  /** The number of permits to acquire together, up to the limit. Default 1. */
  readonly permits?: number
  /**
   * The semaphore's total number of permits, from 1 to 1,000,000. Callers that disagree on it fail with
   * `conflict`. It is required unless `setLimit` has set a limit, which overrides it.
   */
  readonly limit?: number
}

/** The permits of one successful acquire: held, lost and released together. */
export interface Permit extends SingleHold {
  /** The number of permits. */
  readonly permits: number
  /** The semaphore's limit when these permits were granted. */
  readonly limit: number
  /** Changes the TTL and restarts it. Rejects with `lost` or `stale-token` if this process is no longer a holder. */
  extend(ttl: Duration): Promise<void>
}

export interface PermitParty extends Party {
  /** The number of permits. */
  readonly permits: number
}

/** A semaphore's limit, holders and waiters. */
export interface SemaphoreExplanation {
  readonly name: string
  /** The current limit, from `setLimit` or else from the first caller. Absent if there is neither. */
  readonly limit: number | undefined
  /** The operator who set the limit, if any. */
  readonly limitSetBy: string | undefined
  /** The number of permits in use. It can exceed a limit that was lowered. */
  readonly taken: number
  /** The holders, in arrival order. */
  readonly holders: readonly PermitParty[]
  /** The waiters, in the order in which they will be served. */
  readonly waiters: readonly PermitParty[]
  /** The store revision at which this state was read. */
  readonly revision: number
}

export type ForcedPermitRelease = ForcedRelease<PermitParty>

/** The audit record of a `setLimit` call, kept for 30 days. `limit` is absent if the override was removed. */
export interface LimitChange {
  readonly name: string
  readonly limit?: number
  readonly formerLimit?: number
  readonly by: string
  readonly reason: string
  /** When the change was made, in Unix milliseconds. */
  readonly atMs: number
}
