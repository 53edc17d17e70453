// Opens PostgreSQL's job store. Jobs belong in tables, but a role may not be allowed to create those. Jobs then stay
// in store keys for the interim, and move once the tables exist. The store key `homeKey` says where they are.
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
const pollMs = 1_000
/** Only a cache: the engine's stores whose jobs are in the tables for good, so that opening needs no lookup. */
const storesOnTables = new WeakSet<PostgresAccess['store']>()

export async function openTablesOrKeys(access: PostgresAccess): Promise<SqlJobStore> {
  if (storesOnTables.has(access.store)) return await openPostgresJobs(access)
  // This gives the job store on the tables, or else the revision of `homeKey`.
  const home = await findHome(access, { willWrite: false })
  if (typeof home === 'number') return new InterimJobs(access, home)
  storesOnTables.add(access.store)
  return home
}

/** Serves jobs from store keys until they have moved, and then from the tables. */
class InterimJobs implements SqlJobStore {
  readonly isBesideKeys = true
  readonly #access: PostgresAccess
  readonly #keys: JobStore
  /** Fires when the keys are no longer used: after the move, or at the close. */
  readonly #keysRetired = sharedAbortController()
  #tables: SqlJobStore | undefined
  /** The revision of the key that says that jobs are in store keys, or 0 if none says so yet. */
  #revision = 0
  #finding: Promise<void> | undefined
  #isPolling = false

  constructor(access: PostgresAccess, revision: number) {
    this.#access = access
    this.#keys = jobsInKeys(access, () => this.#revision)
    this.#stayInKeys(revision)
  }

  get atomicJobsMax(): number {
    return (this.#tables ?? this.#keys).atomicJobsMax
  }

  readonly run: JobStore['run'] = (steps, call) => this.#use(call, (jobs) => jobs.run(steps, call), 'write')
  readonly get: JobStore['get'] = (queue, ids, call) => this.#use(call, (jobs) => jobs.get(queue, ids, call))
  readonly idsWith: JobStore['idsWith'] = (queue, prefix, limit, call) =>
    this.#use(call, async (jobs) => await jobs.idsWith?.(queue, prefix, limit, call))
  readonly list: JobStore['list'] = (queue, query, call) =>
    this.#use(call, (jobs) => jobs.list(queue, query, call))
  readonly status: JobStore['status'] = (queue, call) => this.#use(call, (jobs) => jobs.status(queue, call))
  readonly sql: SqlJobs = {
    add: async (...args) => await (await this.#sql()).add(...args),
    bodyOf: async (...args) => await (await this.#sql()).bodyOf(...args),
    readKey: async (...args) => await (await this.#sql()).readKey(...args),
    end: async (...args) => await (await this.#sql()).end(...args),
  }

  async queues(call?: CallOptions): Promise<readonly string[]> {
    await this.#findHomeIfChanged(call)
    return await (this.#tables ?? this.#keys).queues(call)
  }

  async *events(...[queue, options]: Parameters<JobStore['events']>): ReturnType<JobStore['events']> {
    let isWatching = false
    if (this.#tables === undefined) {
      void detached(() => this.#pollForMove())
      for await (const batch of this.#keys.events(queue, options)) {
        isWatching = true
        yield batch
      }
    }
    // The move ends the stream above. Positions do not carry over, so the reader is told that it has missed events.
    const rest = this.#tables?.events(queue, isWatching ? { signal: options.signal } : options) ?? []
    for await (const batch of rest)
      yield isWatching && batch.kind === 'watching' ? { ...batch, kind: 'missed' } : batch
  }

  readonly listen: JobStore['listen'] = (...args) => {
    if (this.#tables !== undefined) return this.#tables.listen(...args)
    void detached(() => this.#pollForMove())
    let stop: (() => void) | undefined = this.#keys.listen(...args)
    const move = (): void => void (stop = this.#tables?.listen(...args))
    this.#keysRetired.signal.addEventListener('abort', move)
    return () => {
      this.#keysRetired.signal.removeEventListener('abort', move)
      stop?.()
    }
  }

  async close(): Promise<void> {
    this.#keysRetired.abort()
    await (this.#tables ?? this.#keys).close()
  }

  /** Calls `use` where the jobs are, and again if they have moved. A write to keys first needs `homeKey` to say so. */
  async #use<T>(
    call: CallOptions | undefined,
    use: (jobs: JobStore) => Promise<T>,
    mode?: 'write',
  ): Promise<T> {
    const willWrite = mode === 'write'
    for (let isStale = this.#revision === 0; ; isStale = true) {
      if (isStale) await this.#findHome(call, willWrite)
      if (this.#tables !== undefined) return await use(this.#tables)
      try {
        if (this.#revision > 0 || !willWrite) return await use(this.#keys)
      } catch (error) {
        if (!hasMoved(error) || asAlthingError(error).outcome === 'unknown') throw error
      }
    }
  }

  async #findHome(call?: CallOptions, willWrite = false): Promise<void> {
    if (this.#tables !== undefined) return
    if (this.#keysRetired.signal.aborted) throw refusal('closed', 'the queues are closed')
    this.#finding ??= findHome(this.#access, { willWrite })
      .then(async (home) => {
        if (typeof home === 'number') return this.#stayInKeys(home)
        if (this.#keysRetired.signal.aborted) return await home.close()
        this.#tables = home
        this.#keysRetired.abort()
        await this.#keys.close()
      })
      .catch((error: unknown) => Promise.reject(withOutcome(asAlthingError(error), 'none')))
      .finally(() => (this.#finding = undefined))
    await untilAborted(this.#finding, call?.signal)
  }

  async #findHomeIfChanged(call?: CallOptions): Promise<void> {
    if (this.#tables !== undefined) return
    const [kv] = (await this.#access.store.range({ key: homeKey }, call)).kvs
    if (kv?.modRevision !== this.#revision) await this.#findHome(call)
  }

  /** Polls for the move. A process that only listens makes no call that would reveal it. */
  async #pollForMove(): Promise<void> {
    if (this.#isPolling) return
    this.#isPolling = true
    const { world, closing } = this.#access
    const { signal } = this.#keysRetired
    const message = 'could not check whether the job tables exist in PostgreSQL; retrying'
    for (; !signal.aborted && !closing.aborted; await pause(world, pollMs, signal))
      await this.#findHomeIfChanged().catch((error: unknown) => loopFailed(world, signal, message, error))
  }

  #stayInKeys(revision: number): void {
    const message = `queues use the slower key-value store until their PostgreSQL tables exist: ${advice}`
    if (this.#revision === 0 && revision > 0) this.#access.world.logger.log('warn', message)
    this.#revision = revision
  }

  async #sql(): Promise<SqlJobs> {
    await this.#findHomeIfChanged()
    if (this.#tables !== undefined) return this.#tables.sql
    const message = `a job can join an SQL transaction only after the job tables exist: ${advice}`
    throw refusal('incompatible-peer', message)
  }
}
