import type { JobChange, JobStore, JobToAdd } from './job-store.ts'
import type { SqlTransaction } from './sql-transaction.ts'

export type { SqlTransaction }

/** Job changes that commit with the user's own SQL transaction. Until then, they block no producer or worker. */
export interface SqlJobs {
  /** Adds jobs, and returns whether each id was free. A job whose id is taken by commit time is skipped. */
  add(
    transaction: SqlTransaction,
    queue: string,
    jobs: readonly (JobToAdd & { readonly id: string })[],
  ): Promise<readonly boolean[]>
  /**
   * Finishes a job within your SQL transaction. If the delivery has already ended, it aborts the transaction
   * and rejects with `stale-token`. If the delivery ends later, the commit fails.
   */
  end(transaction: SqlTransaction, queue: string, change: SqlJobEnd): Promise<StagedEnd>
  /** Reads a key of the store through the transaction's connection. */
  readKey(transaction: SqlTransaction, key: string): Promise<Uint8Array | undefined>
  /** The body of the job with this id that the transaction sees, including one that it has added itself. */
  bodyOf(transaction: SqlTransaction, queue: string, id: string): Promise<string | undefined>
}

export type SqlJobEnd = Omit<JobChange, 'ifVersion' | 'ifState'> & { readonly ifDelivery: number }

export interface StagedEnd {
  /** False while the transaction is open, and after a rollback. */
  isCommitted(): Promise<boolean>
}

export interface SqlJobStore extends JobStore {
  readonly sql: SqlJobs
}
