import { refusal } from '../../../core/contracts/errors.ts'
import { reject } from '../../queues/job-errors.ts'
import type { BranchCall, BranchState } from '../../../protocols/commit/branch-rules.ts'

/** One participant's share of a distributed transaction. */
export interface Branch {
  /** The unique id of this part of the transaction: `<transaction>.<participant>`, at most 100 characters. */
  readonly id: string
  /** A number that increases whenever another coordinator takes over. */
  readonly attempt: number
  /** In a three-phase commit: the names of all parties. */
  readonly parties?: readonly string[]
  /** Fires when the coordinator stops waiting for this call. */
  readonly signal?: AbortSignal
}

/**
 * A participant in a distributed transaction. Calls may be duplicated, delayed or reordered: an `abort`
 * before `prepare` must succeed, and the late `prepare` must then fail. The built-in participants handle
 * this. Throw `reject(reason)` to vote no; other errors may be retried.
 */
export interface Participant<Payload = unknown> {
  /**
   * Set this if `prepare` holds locks until the decision. A coordinator prepares such participants one at a
   * time, sorted by this text, so that concurrent transactions take turns instead of deadlocking.
   * `preparedParticipant` sets it to identify its database. Default: prepare in parallel.
   */
  readonly lockOrder?: string | undefined
  /** Prepares the change ("try" in TCC). Once it resolves, `commit` must be able to succeed, even after a crash. */
  prepare(branch: Branch, payload: Payload): Promise<void>
  /** Commits the prepared change ("confirm" in TCC). */
  commit(branch: Branch): Promise<void>
  /** Discards the prepared change ("cancel" in TCC). */
  abort(branch: Branch): Promise<void>
  /** Undoes the participant's change, whether prepared or already committed. Only the `saga` protocol needs it. */
  compensate?(branch: Branch): Promise<void>
  /** Records that all participants have voted yes. Only `3pc` needs it. */
  precommit?(branch: Branch): Promise<void>
  /** Returns the state of this participant's part of a transaction, such as prepared. Only `3pc` needs it. */
  state?(branch: Branch): Promise<BranchState>
  /**
   * Lists up to 1,000 transactions that this participant has yet to commit or abort. Only
   * `transactions.standIn`, which recovers three-phase commits, needs it.
   */
  undecided?(): Promise<readonly Branch[]>
}

export function refusedCall(call: BranchCall, { id }: Branch, state: BranchState): Error {
  const message = `cannot ${call} branch ${id}: it is ${state === 'none' ? 'not prepared' : state} (a branch is one participant's part of a distributed transaction)`
  return reject(refusal('conflict', message))
}
