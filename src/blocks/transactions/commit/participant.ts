import { refusal } from '../../../core/contracts/errors.ts'
import { reject } from '../../queues/job-errors.ts'
import type { BranchCall, BranchState } from '../../../protocols/commit/branch-rules.ts'

/** One party's part of one transaction. */
export interface Branch {
  /** `TRANSACTION.PARTY`, at most 100 characters. Never used again. */
  readonly id: string
  /** Grows whenever another coordinator takes over. */
  readonly attempt: number
  /** In a three-phase commit: the names of all parties. */
  readonly parties?: readonly string[]
  readonly signal?: AbortSignal
}

/**
 * One party of a transaction, under any protocol. Calls may come twice, late and out of order: `abort` before `prepare` must succeed, and that `prepare` must then
 * fail. The ready-made participants see to this. Throwing `reject(reason)` is a final no; other errors may be retried.
 */
export interface Participant<Payload = unknown> {
  /** TCC's try. Once it resolves, `commit` must be able to succeed, also after a crash. */
  prepare(branch: Branch, payload: Payload): Promise<void>
  /** TCC's confirm. */
  commit(branch: Branch): Promise<void>
  /** TCC's cancel. */
  abort(branch: Branch): Promise<void>
  /** For protocol `saga`: as `abort`, but also undoes a commit. */
  compensate?(branch: Branch): Promise<void>
  /** For `3pc`: notes that all have voted yes. */
  precommit?(branch: Branch): Promise<void>
  /** For `3pc`. */
  state?(branch: Branch): Promise<BranchState>
  /** For a stand-in of `3pc`: up to a thousand branches that await their decision. */
  undecided?(): Promise<readonly Branch[]>
}

export function refusedCall(call: BranchCall, { id }: Branch, state: BranchState): Error {
  return reject(
    refusal('conflict', `cannot ${call} branch ${id}: it is ${state === 'none' ? 'not prepared' : state}`),
  )
}
