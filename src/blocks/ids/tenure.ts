import type { CallOptions } from '../../core/contracts/store.ts'
import type { IdWindow } from '../../protocols/snowflake/sequence.ts'

/** Ownership of a Snowflake worker ID, for timestamps that no other owner gets. Times count from the layout's epoch. */
export interface Tenure {
  readonly worker: number
  readonly token: number
  /** The timestamps that were reserved with the claim. */
  readonly window: IdWindow
  /** Computed from the clock on each access. Once false, it stays false. */
  readonly isHeld: boolean
  readonly lost: AbortSignal
  /** Reserves all timestamps below `until`. Rejects with `stale-token` if the worker ID has another owner. */
  extend(until: number, options?: CallOptions): Promise<void>
  /** Gives up the worker ID. The next owner may use the timestamps from `usedUntil` on. Idempotent. */
  release(usedUntil: number): Promise<void>
}

/** Hands out worker IDs: leased from the store, or fixed by the user. */
export interface TenureSource {
  /** Claims a worker ID, with a window of timestamps that meets the request. */
  claim(request: TenureRequest, options?: CallOptions): Promise<Tenure>
  close(): Promise<void>
}

export interface TenureRequest {
  /** The clock's current timestamp. The window begins no earlier. */
  readonly now: number
  /** The last timestamp that this generator has used. The window begins after it. */
  readonly after: number
  /** The last timestamp used before `renew()`, for a source that stores no high-water mark. */
  readonly beforeRenewal: number
  /** How many milliseconds of timestamps to reserve. */
  readonly reserveMs: number
  /** How far in the future the window may begin. */
  readonly lateMs: number
}
