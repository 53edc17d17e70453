import { checkTimeout } from '../../cluster/store/deadline.ts'
import { checkHistoryBounds, type HistoryBounds } from '../../cluster/store/history-policy.ts'

/** What can be said of every store on the polling engine. */
export interface PollingOptions {
  /** How long a call waits, when it does not say itself (default 5000). */
  readonly timeoutMs?: number
  /** Events of about so many revisions are kept (default 25,000; 0: no bound by number). */
  readonly keepRevisions?: number
  /** Events are kept for about so long (default 1 hour; 0: no bound by age). */
  readonly keepMs?: number
}

export interface CheckedPollingOptions {
  readonly timeoutMs: number
  readonly history: HistoryBounds
}

/** Throws `invalid-argument`. */
export function checkPollingOptions(options: PollingOptions): CheckedPollingOptions {
  return { timeoutMs: checkTimeout(options), history: checkHistoryBounds(options) }
}
