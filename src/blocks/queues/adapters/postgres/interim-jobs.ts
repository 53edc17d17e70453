import { detached } from '../../../../core/base/async-context.ts'
import { sharedAbortController } from '../../../../core/base/shared-abort.ts'
import { loopFailed } from '../../../../core/contracts/background-failure.ts'
import { asAlthingError, refusal, withOutcome } from '../../../../core/contracts/errors.ts'
import type { JobStore } from '../../../../core/contracts/job-store.ts'
import type { SqlJobStore, SqlJobs } from '../../../../core/contracts/sql-jobs.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { pause, untilAborted } from '../../../../core/contracts/waiting.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import { findHome, hasMoved, homeKey, jobsInKeys } from './job-home.ts'
import { openPostgresJobs } from './postgres-jobs.ts'

const advice = 'run migratePostgres as the owner of the schema, while no job is active'
const lookMs = 1_000
/** Their jobs are in the tables for good, so opening needs no connection. */
const settled = new WeakSet<PostgresAccess['store']>()

export async function openTablesOrKeys(access: PostgresAccess): Promise<SqlJobStore> {
  if (settled.has(access.store)) return await openPostgresJobs(access)
  const home = await findHome(access, false)
  if (typeof home === 'number') return new InterimJobs(access, home)
  settled.add(access.store)
  return home
}

/** Serves jobs from store keys until they are in their tables, and then from those. */
class InterimJobs implements SqlJobStore {
  readonly isBesideKeys = true
  readonly #access: PostgresAccess
  readonly #keys: JobStore
  /** Fires when the keys serve no more. */
  readonly #over = sharedAbortController()
  #tables: SqlJobStore | undefined
  #revision = 0
  #looking: Promise<void> | undefined
  #isFollowing = false

  constructor(access: PostgresAccess, revision: number) {
    this.#access = access
    this.#keys = jobsInKeys(access, () => this.#revision)
    this.#stayInKeys(revision)
  }

  get atomicJobsMax(): number {
    return (this.#tables ?? this.#keys).atomicJobsMax
  }

  readonly run: JobStore['run'] = (steps, call) => this.#use(call, (jobs) => jobs.run(steps, call), true)
  readonly get: JobStore['get'] = (queue, ids, call) => this.#use(call, (jobs) => jobs.get(queue, ids, call))
  readonly idsWith: JobStore['idsWith'] = (queue, prefix, limit, call) =>
    this.#use(call, async (jobs) => await jobs.idsWith?.(queue, prefix, limit, call))
  readonly list: JobStore['list'] = (queue, query, call) =>
    this.#use(call, (jobs) => jobs.list(queue, query, call))
  readonly status: JobStore['status'] = (queue, call) => this.#use(call, (jobs) => jobs.status(queue, call))
  readonly sql: SqlJobs = {
    add: async (...given) => await (await this.#sql()).add(...given),
    bodyOf: async (...given) => await (await this.#sql()).bodyOf(...given),
    readKey: async (...given) => await (await this.#sql()).readKey(...given),
    end: async (...given) => await (await this.#sql()).end(...given),
  }

  async queues(call?: CallOptions): Promise<readonly string[]> {
    await this.#lookIfChanged(call)
    return await (this.#tables ?? this.#keys).queues(call)
  }

  async *events(...[queue, options]: Parameters<JobStore['events']>): ReturnType<JobStore['events']> {
    let isWatching = false
    if (this.#tables === undefined) {
      void detached(() => this.#follow())
      for await (const batch of this.#keys.events(queue, options)) {
        isWatching = true
        yield batch
      }
    }
    const rest = this.#tables?.events(queue, isWatching ? { signal: options.signal } : options) ?? []
    for await (const batch of rest)
      yield isWatching && batch.kind === 'watching' ? { ...batch, kind: 'missed' } : batch
  }

  readonly listen: JobStore['listen'] = (...given) => {
    if (this.#tables !== undefined) return this.#tables.listen(...given)
    void detached(() => this.#follow())
    let stop: (() => void) | undefined = this.#keys.listen(...given)
    const move = (): void => void (stop = this.#tables?.listen(...given))
    this.#over.signal.addEventListener('abort', move)
    return () => {
      this.#over.signal.removeEventListener('abort', move)
      stop?.()
    }
  }

  async close(): Promise<void> {
    this.#over.abort()
    await (this.#tables ?? this.#keys).close()
  }

  async #use<T>(
    call: CallOptions | undefined,
    use: (jobs: JobStore) => Promise<T>,
    willWrite = false,
  ): Promise<T> {
    for (let isStale = this.#revision === 0; ; isStale = true) {
      if (isStale) await this.#look(call, willWrite)
      if (this.#tables !== undefined) return await use(this.#tables)
      try {
        if (this.#revision > 0 || !willWrite) return await use(this.#keys)
      } catch (error) {
        if (!hasMoved(error) || asAlthingError(error).outcome === 'unknown') throw error
      }
    }
  }

  async #look(call?: CallOptions, willWrite = false): Promise<void> {
    if (this.#tables !== undefined) return
    if (this.#over.signal.aborted) throw refusal('closed', 'the queues are closed')
    this.#looking ??= findHome(this.#access, willWrite)
      .then(async (home) => {
        if (typeof home === 'number') return this.#stayInKeys(home)
        if (this.#over.signal.aborted) return await home.close()
        this.#tables = home
        this.#over.abort()
        await this.#keys.close()
      })
      .catch((error: unknown) => Promise.reject(withOutcome(asAlthingError(error), 'none')))
      .finally(() => (this.#looking = undefined))
    await untilAborted(this.#looking, call?.signal)
  }

  async #lookIfChanged(call?: CallOptions): Promise<void> {
    if (this.#tables !== undefined) return
    const [kv] = (await this.#access.store.range({ key: homeKey }, call)).kvs
    if (kv?.modRevision !== this.#revision) await this.#look(call)
  }

  /** A process that only listens makes no call that would tell it of the move. */
  async #follow(): Promise<void> {
    if (this.#isFollowing) return
    this.#isFollowing = true
    const { world, closing } = this.#access
    const { signal } = this.#over
    for (; !signal.aborted && !closing.aborted; await pause(world, lookMs, signal))
      await this.#lookIfChanged().catch((error: unknown) =>
        loopFailed(
          world,
          signal,
          'could not check whether the job tables exist in PostgreSQL; retrying',
          error,
        ),
      )
  }

  #stayInKeys(revision: number): void {
    if (this.#revision === 0 && revision > 0)
      this.#access.world.logger.log(
        'warn',
        `queues use the slower key-value store until their PostgreSQL tables exist: ${advice}`,
      )
    this.#revision = revision
  }

  async #sql(): Promise<SqlJobs> {
    await this.#lookIfChanged()
    if (this.#tables !== undefined) return this.#tables.sql
    throw refusal(
      'incompatible-peer',
      `a job can join an SQL transaction only after the job tables exist: ${advice}`,
    )
  }
}
