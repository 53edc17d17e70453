import { prefixRange } from '../../../../core/base/bytes.ts'
import { Expiry } from '../../../../core/block/expiry.ts'
import { type RunRecord, stepNonceOf } from '../../model/run-record.ts'

export const transactionsPrefix = '/althing/transactions/'

/** The key prefixes of workflows. Each is followed by a run's path, unless its comment says otherwise. */
export const keys = {
  open: `${transactionsPrefix}open/`,
  ended: `${transactionsPrefix}ended/`,
  /** One signal for each name. See `InboxReader.named`. */
  signals: `${transactionsPrefix}signals/`,
  /** Followed by `PATH/ID`: an entry of a run's inbox. */
  mail: `${transactionsPrefix}mail/`,
  /** Written with each entry, so that one revision stands for the whole inbox. The value is that entry's id, or 0. */
  mailboxes: `${transactionsPrefix}mailboxes/`,
  /** Followed by the id of a receipt. */
  sent: `${transactionsPrefix}sent/keys/`,
  /** Followed by `NONCE/PAGE`. */
  history: `${transactionsPrefix}history/`,
  /** Followed by `PATH/ID/PART`: the content of a large entry. */
  attachments: `${transactionsPrefix}attachments/`,
  /** Followed by the digest of an update's key. */
  replies: `${transactionsPrefix}replies/keys/`,
  /** Followed by `STATE/PATH`. */
  index: `${transactionsPrefix}index/`,
  /** See `run-lists.ts`. */
  lists: `${transactionsPrefix}by/`,
  cancels: `${transactionsPrefix}cancels/`,
  /** Followed by the lock's name. The value is the path of the run that holds it. */
  locks: `${transactionsPrefix}locks/`,
} as const

export const endedRuns = new Expiry(keys.ended, `${transactionsPrefix}expiry/`)
export const receipts = new Expiry(keys.sent, `${transactionsPrefix}sent/expiry/`)
export const updateReplies = new Expiry(keys.replies, `${transactionsPrefix}replies/expiry/`)

/** The prefix of a run's pages. A failed run's kept signals and late requests share it, and so expire with them. */
export const historyPrefixOf = (record: RunRecord): string => `${keys.history}${stepNonceOf(record)}/`
export const keptSignalsOf = (record: RunRecord) => prefixRange(`${historyPrefixOf(record)}signals/`)
export const lateSignalsOf = (record: RunRecord) => prefixRange(`${historyPrefixOf(record)}refused/`)
export const lateCancelOf = (record: RunRecord): string => `${historyPrefixOf(record)}cancelled`
