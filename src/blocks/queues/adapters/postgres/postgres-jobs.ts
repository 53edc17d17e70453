// The job store on PostgreSQL's tables. Functions in the server do the work: start reading those at `sql/running.ts`.
// `JobCalls` sends the requests, and `QueueNotices` listens for `NOTIFY`. A staged job is one that a user's own SQL
// transaction has written to the table `job_staged`, from which a later call moves it in.
import {
  type JobEventBatch,
  type JobEventsOptions,
  type JobCommand,
  type JobQuery,
  type JobStep,
  type JobStepReply,
  type JobStore,
  type QueueStatus,
  type StoredJob,
  type StoredJobPage,
  storedStates,
} from '../../../../core/contracts/job-store.ts'
import type { SqlJobs, SqlJobStore } from '../../../../core/contracts/sql-jobs.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { invalidArgument } from '../../../../core/contracts/errors.ts'
import { closedError } from '../../../../cluster/store/command-store.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import { canCall } from '../../../../engines/postgres/sql/catalog.ts'
import { followEvents } from './follow-events.ts'
import { JobCalls } from './job-calls.ts'
import { asciiJson, type JobJson, jobOf } from './job-json.ts'
import { jobSchema } from './job-schema.ts'
import { maxAtomicJobs } from './job-steps.ts'
import { QueueNotices } from './queue-notices.ts'
import type { Address } from './sql/offers.ts'
import { is } from './sql/tables.ts'
import { StagedNotices } from './staged-notices.ts'
import { StagedJobs } from './staged-jobs.ts'

/** The server's status. For an unknown queue, it has only the two required fields. */
type RawStatus = Pick<QueueStatus, 'nowMs' | 'lastToken'> & { readonly counts?: readonly number[] }

/** With this many ids per read, even the largest jobs fit into one reply. */
const idsPerRead = 100

/** Opens the job store on PostgreSQL's tables. It first creates or updates them, if the store may do that. */
export async function openPostgresJobs(access: PostgresAccess): Promise<SqlJobStore> {
  const { schema } = access.place
  // A role that cannot update the schema may find an older one. So check which optional functions exist.
  const { id, encoding, plain, offers } = await access.prepare(
    { ...jobSchema, oldestUsable: access.needsTables === true ? undefined : 1 },
    `select id, getdatabaseencoding() as encoding, to_regproc('${schema}.run_plain_jobs') is not null as plain, ${canCall(schema, 'announce_staged')} as offers from ${schema}.job_store`,
  )
  if (access.closing.aborted) throw closedError('none')
  const isUtf8 = encoding === 'UTF8'
  const calls = new JobCalls(access, isUtf8 ? JSON : asciiJson, {
    hasPlainCalls: isUtf8 && plain === true,
    hasOffers: offers === true,
  })
  return new PostgresJobs(access, calls, id as string)
}

function setsRate(command: JobCommand): boolean {
  return command.type === 'configure' && (command.limits?.rate ?? command.limits?.perKey?.rate) !== undefined
}

class PostgresJobs implements SqlJobStore {
  readonly atomicJobsMax = maxAtomicJobs
  readonly isBesideKeys = true
  readonly sql: SqlJobs
  readonly #access: PostgresAccess
  readonly #calls: JobCalls
  readonly #notices: QueueNotices
  readonly #staged: StagedNotices

  constructor(access: PostgresAccess, calls: JobCalls, store: string) {
    this.#access = access
    this.#calls = calls
    this.#notices = new QueueNotices(access, calls)
    this.#staged = new StagedNotices(access.world, calls)
    this.sql = new StagedJobs(calls, store, this.#staged)
    access.closing.addEventListener('abort', this.#close)
  }

  run(steps: readonly JobStep[], options?: CallOptions): Promise<readonly JobStepReply[]> {
    const run = (): Promise<readonly JobStepReply[]> => this.#calls.run(steps, options)
    if (!steps.some(({ commands }) => commands.some(setsRate))) return run()
    const queues = steps.flatMap(({ commands }) => commands.filter(setsRate).map(({ queue }) => queue))
    // If this fails, the new rate only takes effect later.
    return this.#clampFutureStarts(queues, options).then(run, run)
  }

  // `job_starts` counts each rate limit's job starts, at times that are rounded up to a twentieth of its window. After
  // a long window, they may be far in the future. This moves them back to now before the rate changes.
  #clampFutureStarts(queues: readonly string[], options?: CallOptions): Promise<unknown> {
    const { schema } = this.#calls
    const text = `with early as (delete from ${schema}.job_starts
      where queue in (select number from ${schema}.job_queues where name = any(string_to_array($1, '/')))
        and at_ms > extract(epoch from clock_timestamp()) * 1000 + 1 returning *
    ), moved as (insert into ${schema}.job_starts as s (queue, at_ms, starts, lane)
      select queue, ceil(extract(epoch from clock_timestamp()) * 1000), sum(starts), lane from early group by queue, lane
      on conflict (lane, at_ms) do update set starts = s.starts + excluded.starts
    ) select true as answer`
    return this.#calls.query(text, [queues.join('/')], options)
  }

  async get(
    queue: string,
    ids: readonly string[],
    options?: CallOptions,
  ): Promise<readonly (StoredJob | undefined)[]> {
    const found = new Map<string, StoredJob>()
    for (let i = 0; i < ids.length; i += idsPerRead) {
      const rows = (await this.#calls.read(queue, 'get', ids.slice(i, i + idsPerRead), options)) as JobJson[]
      for (const job of rows.map(jobOf)) found.set(job.id, job)
    }
    return ids.map((id) => found.get(id))
  }

  async list(queue: string, query: JobQuery, options?: CallOptions): Promise<StoredJobPage> {
    // A cursor is the sort key of the last job: two integers, such as `-5:120`.
    if (query.cursor !== undefined && !/^-?\d{1,16}:-?\d{1,16}$/.test(query.cursor))
      throw invalidArgument('cursor', query.cursor, 'the cursor of an earlier page')
    const priority = query.state === 'waiting' ? query.priority : undefined
    const page = await this.#calls.read(queue, 'list', { ...query, priority }, options)
    const [rows, cursor] = page as [JobJson[], string?]
    return { jobs: rows.map(jobOf), cursor }
  }

  async status(queue: string, options?: CallOptions): Promise<QueueStatus> {
    const found = (await this.#calls.read(queue, 'status', {}, options)) as RawStatus
    // The server numbers the states from 1, and counts waiting jobs that have a key as `keyed`.
    const count = (state: keyof typeof is): number => found.counts?.[is[state] - 1] ?? 0
    const entries = storedStates.map((state) => [state, count(state)])
    const counts = Object.fromEntries(entries) as QueueStatus['counts']
    return {
      prioritized: 0,
      retrying: { waiting: 0, delayed: 0 },
      totals: { added: 0, completed: 0, failed: 0 },
      workers: {},
      limits: {},
      isPaused: false,
      heldForMs: 0,
      meta: {},
      lastNumber: 0,
      ...found,
      counts: { ...counts, waiting: counts.waiting + count('keyed') },
    }
  }

  async queues(options?: CallOptions): Promise<readonly string[]> {
    const { schema } = this.#calls
    const names = `select name from ${schema}.job_queues where dropped_ms is null union select queue from ${schema}.job_staged order by 1`
    return (await this.#calls.select(`to_json(array(${names}))`, [], options)) as string[]
  }

  async idsWith(queue: string, prefix: string, limit: number, options?: CallOptions): Promise<string[]> {
    const { schema } = this.#calls
    // A job's `name` is `QUEUE_NUMBER/ID`. Ids are ASCII, so chr(127) sorts after every id with the prefix.
    const start = `(select number || '/' || $2::text from ${schema}.job_queues where name = $1)`
    const ids = `select split_part(name, '/', 2) from ${schema}.jobs where name >= ${start} and name < ${start} || chr(127) order by name limit $3`
    const values = [queue, prefix, String(limit)]
    return (await this.#calls.select(`to_json(array(${ids}))`, values, options)) as string[]
  }

  events(queue: string, options: JobEventsOptions): AsyncIterable<JobEventBatch> {
    const { world } = this.#access
    return followEvents({ world, calls: this.#calls, notices: this.#notices }, queue, options)
  }

  listen(...[queue, onNotice, worker]: Parameters<JobStore['listen']>): () => void {
    const addresses: Address[] = worker === undefined ? ['all'] : ['workers', `offers/${worker}`]
    return this.#notices.listen(queue, addresses, (kind, isInitial) => {
      if (kind !== 'events') onNotice(kind, isInitial)
    })
  }

  async close(): Promise<void> {
    await this.#staged.flush()
    this.#close()
  }

  readonly #close = (): void => {
    this.#access.closing.removeEventListener('abort', this.#close)
    this.#staged.close()
    this.#calls.close()
    this.#notices.close()
  }
}
