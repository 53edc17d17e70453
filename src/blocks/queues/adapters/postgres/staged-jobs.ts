import { invalidArgument, refusal } from '../../../../core/contracts/errors.ts'
import type { JobChange, JobToAdd } from '../../../../core/contracts/job-store.ts'
import type { SqlJobEnd, SqlJobs, SqlTransaction, StagedEnd } from '../../../../core/contracts/sql-jobs.ts'
import type { JobCalls } from './job-calls.ts'
import { checkedBytes } from './job-steps.ts'
import { foreignState, staleState } from './sql/staging.ts'
import { jobKey } from './sql/store-keys.ts'

const allowed = `an open transaction on the store's database: a client of pg after "begin", or a transaction of Kysely or Drizzle`
const noSuchSchema = '3F000'

/** See `sql/staging.ts`. Errors of the database pass unchanged, so the user's retry of a serialization failure still works. */
export class StagedJobs implements SqlJobs {
  readonly #calls: JobCalls
  readonly #store: string

  constructor(calls: JobCalls, store: string) {
    this.#calls = calls
    this.#store = store
  }

  async add(
    transaction: SqlTransaction,
    queue: string,
    jobs: readonly JobToAdd[],
  ): Promise<readonly boolean[]> {
    const reply = await this.#stage(transaction, queue, jobs)
    return jobs.map((_, i) => reply[i] === 't')
  }

  async end(transaction: SqlTransaction, queue: string, change: SqlJobEnd): Promise<StagedEnd> {
    const id = await this.#stage(transaction, queue, [change])
    const question = `${this.#calls.schema}.is_end_committed($1, $2, $3)`
    return {
      isCommitted: async () =>
        (await this.#calls.select(question, [
          id,
          Buffer.from(jobKey('fence', queue, change.id)),
          change.ifDelivery,
        ])) === true,
    }
  }

  async #stage(
    transaction: SqlTransaction,
    queue: string,
    entries: readonly (JobToAdd | JobChange)[],
  ): Promise<string> {
    checkedBytes(queue, entries)
    const request = this.#calls.json.stringify({ store: this.#store, queue, entries })
    try {
      const result = await select(
        transaction,
        (text) => `select ${this.#calls.schema}.stage_jobs(${text}::text::jsonb) as reply`,
        request,
      )
      const rows = Array.isArray(result) ? result : (result as { readonly rows: unknown }).rows
      return Object.values((rows as [object])[0])[0] as string
    } catch (error) {
      // Drizzle wraps the driver's error.
      const { code, message } = ((error as Error).cause ?? error) as Error & { readonly code?: string }
      if (code === staleState) throw refusal('stale-token', message)
      if (code === foreignState || code === noSuchSchema)
        throw invalidArgument('transaction', 'one on another database', allowed)
      throw error
    }
  }
}

/** A pool or a database object would run the statement too, but outside the transaction. */
function select(
  transaction: SqlTransaction,
  textOf: (argument: string) => string,
  value: string,
): PromiseLike<unknown> {
  if (typeof transaction !== 'object' || transaction === null)
    throw invalidArgument('transaction', transaction, allowed)
  const sql = textOf('$1')
  if ('executeQuery' in transaction) {
    const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] }
    if (transaction.isTransaction)
      return transaction.executeQuery({
        sql,
        parameters: [value],
        query,
        queryId: { queryId: 'althing' },
      } as never)
  } else if ('execute' in transaction) {
    // Drizzle takes parameters only in objects of its own classes. Base64 needs no quoting.
    const literal = `convert_from(decode('${Buffer.from(value).toString('base64')}', 'base64'), 'UTF8')`
    if (typeof transaction.rollback === 'function') return transaction.execute(textOf(literal))
  } else if (typeof transaction.query === 'function' && !('idleCount' in transaction)) {
    return transaction.query(sql, [value])
  }
  throw invalidArgument('transaction', 'a pool or another object', allowed)
}
