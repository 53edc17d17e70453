import { checkTimeout } from '../../cluster/store/deadline.ts'
import { checkHistoryBounds, type HistoryBounds } from '../../cluster/store/history-policy.ts'

/** Options that the PostgreSQL and Redis stores share. */
export interface PollingOptions {
  /** The timeout for calls that do not set their own, in milliseconds. Default: 5000. */
  readonly timeoutMs?: number
  /**
   * About how many past revisions to keep for historical reads and resuming watches. 0 removes this limit.
   * Default: 25,000.
   */
  readonly keepRevisions?: number
  /** About how long to keep past revisions, in milliseconds. 0 removes this limit. Default: 1 hour. */
  readonly keepMs?: number
}

export interface CheckedPollingOptions {
  readonly timeoutMs: number
  readonly history: HistoryBounds
}

/** Applies the defaults. Throws `invalid-argument` for a bad option. */
export function checkPollingOptions(options: PollingOptions): CheckedPollingOptions {
  return { timeoutMs: checkTimeout(options), history: checkHistoryBounds(options) }
}
