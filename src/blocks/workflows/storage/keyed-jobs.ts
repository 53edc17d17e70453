import type { Compare, Operation, WriteOptions } from '../../../core/contracts/store.ts'
import type { RunJobs, Wake } from './run-jobs.ts'
import type { SqlTransaction } from '../../../core/contracts/sql-transaction.ts'

export interface Write {
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
}

/** The queues of a store that keeps runs in keys. Their jobs commit together with those keys. */
export interface KeyedJobs extends RunJobs {
  /** Commits the write atomically with a wake-up job. Returns false if a condition fails. */
  write(write: Write, wake: Wake, options?: WriteOptions): Promise<boolean>
  /** Reads a key of the store through the user's transaction. */
  readKey?(transaction: SqlTransaction, key: string): Promise<Uint8Array | undefined>
  /** A hook around each write of a saga's history. The test kit uses it to simulate crashes. */
  committing?<Outcome>(write: Write, commit: () => Promise<Outcome>): Promise<Outcome>
}
