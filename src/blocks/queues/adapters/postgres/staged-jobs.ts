// Adds and completes jobs inside a user's SQL transaction, which writes them to a staging table (`sql/staging.ts`).
// Errors of the database pass unchanged, so the user's retry of a serialization failure still works.
import { refusal } from '../../../../core/contracts/errors.ts'
import type { JobChange, JobToAdd } from '../../../../core/contracts/job-store.ts'
import type { SqlJobEnd, SqlJobs, SqlTransaction, StagedEnd } from '../../../../core/contracts/sql-jobs.ts'
import { joinTransaction, sqlFailureOf } from '../../../../core/contracts/sql-transaction.ts'
import { hexOf } from '../../../../engines/postgres/command-json.ts'
import { maxKeptIdChars } from '../../dead-letter-copy.ts'
import type { JobCalls } from './job-calls.ts'
import { checkedBytes } from './job-steps.ts'
import { foreignState, staleState } from './sql/staging.ts'
import { jobKey } from './sql/store-keys.ts'
import { is } from './sql/tables.ts'
import type { StagedNotices } from './staged-notices.ts'

const noSuchSchema = '3F000'
const noSuchTable = '42P01'

// SQL for the JSON request in `$1`. If a new job takes the id of a dead letter, this appends a copy of that dead
// letter to the request's entries, under the id `ID~VERSION`. `dead-letter-copy.ts` has the same rule.
const withDeadLetters = (schema: string) => `(select jsonb_set(r, '{entries}', r->'entries' || coalesce((
  select jsonb_agg(jsonb_build_object('id', concat(case when length(e->>'id') <= ${maxKeptIdChars} then e->>'id' end, '~', j.version),
    'state', 'dead', 'key', split_part(j.lane, '/', 2), 'priority', j.priority, 'attempts', j.attempts, 'atMs', j.at_ms, 'note', j.note,
    'body', concat('{"formerId":', e->'id', ',', substr(j.body, 2))))
  from jsonb_array_elements(r->'entries') e, lateral (select * from ${schema}.jobs
    where name = (select number from ${schema}.job_queues where name = r->>'queue') || '/' || (e->>'id') offset 0) j
  where j.state = ${is.dead}), '[]')) from (select $1::text::jsonb) given(r))`

export class StagedJobs implements SqlJobs {
  readonly #calls: JobCalls
  readonly #store: string
  readonly #notices: StagedNotices

  /** `store` is the job store's id, by which the server detects a transaction on another database. */
  constructor(calls: JobCalls, store: string, notices: StagedNotices) {
    this.#notices = notices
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
    const transactionId = await this.#stage(transaction, queue, [change], change.id)
    const expression = `${this.#calls.schema}.is_end_committed($1, $2, $3)`
    const values = [transactionId, Buffer.from(jobKey('fence', queue, change.id)), change.ifDelivery]
    return { isCommitted: async () => (await this.#calls.select(expression, values)) === true }
  }

  async readKey(transaction: SqlTransaction, key: string): Promise<Uint8Array | undefined> {
    const value = `(select encode(value, 'base64') from ${this.#calls.schema}.keys where key = decode($1::text, 'hex'))`
    const reply: string | null = await this.#select(transaction, value, hexOf(key))
    return reply === null ? undefined : Buffer.from(reply, 'base64')
  }

  async bodyOf(transaction: SqlTransaction, queue: string, id: string): Promise<string | undefined> {
    const { schema, json } = this.#calls
    const number = `select number from ${schema}.job_queues where name = split_part($1::text, '/', 1)`
    const body = `to_json(coalesce(
      (select body from ${schema}.jobs where name = (${number}) || '/' || split_part($1::text, '/', 2)),
      (select entry->>'body' from ${schema}.job_staged where path = $1::text and delivery is null order by seq limit 1)))::text`
    const reply: string | null = await this.#select(transaction, body, `${queue}/${id}`)
    return reply === null ? undefined : (json.parse(reply) as string)
  }

  /** Calls `stage_jobs`. Its reply has `t` or `f` for each added job, or the id of a completion's transaction. */
  async #stage(
    transaction: SqlTransaction,
    queue: string,
    entries: readonly (JobToAdd | JobChange)[],
    ended?: string,
  ): Promise<string> {
    checkedBytes(queue, entries)
    const { json, schema, hasOffers } = this.#calls
    const request = json.stringify({ store: this.#store, queue, entries, announces: hasOffers || undefined })
    const hasCustomIds = entries.some((entry) => 'uniqueForMs' in entry && entry.uniqueForMs !== undefined)
    const staging = `concat(${schema}.stage_jobs(${hasCustomIds ? withDeadLetters(schema) : '$1::text::jsonb'}), '/', pg_current_xact_id())`
    const [reply = '', writer = ''] = (await this.#select(transaction, staging, request)).split('/')
    if (hasOffers) this.#notices.add({ writer, queue, ended })
    return reply
  }

  async #select(transaction: SqlTransaction, expression: string, parameter: string): Promise<string> {
    const query = joinTransaction(transaction)
    try {
      const { rows } = await query<object>(`select ${expression} as reply`, [parameter])
      return Object.values(rows[0] as object)[0] as string
    } catch (error) {
      const { state, message } = sqlFailureOf(error)
      if (state === staleState) throw refusal('stale-token', message)
      if (state !== foreignState && state !== noSuchSchema && state !== noSuchTable) throw error
      throw refusal(
        'invalid-argument',
        'transaction is on another database than the queue; connect both to the same database, or use an outbox',
        { field: 'transaction' },
      )
    }
  }
}
