import { isAbsent } from '../../../core/block/key-operations.ts'
import { isAlthingError, refusal, withOutcome } from '../../../core/contracts/errors.ts'
import type { JobStore } from '../../../core/contracts/job-store.ts'
import type { SqlJobStore, SqlJobs } from '../../../core/contracts/sql-jobs.ts'
import { type CallOptions, limitsOf, type Store } from '../../../core/contracts/store.ts'
import { pause, untilAborted } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { prefixOf } from '../model/layout.ts'
import { atomicJobsIn, StoreJobs } from './store/store-jobs.ts'
import { noteDueJobs } from './due-jobs.ts'

const reopenMs = 1_000

/** The engine's own queues where it has them, and otherwise the model on the store's keys. The first call opens them. */
export function openJobs(store: Store, world: World): SqlJobStore {
  return new LateJobs(store, world)
}

class LateJobs implements SqlJobStore {
  readonly #store: Store
  readonly #world: World
  #jobs: JobStore | undefined
  #opening: Promise<JobStore> | undefined
  #isClosed = false

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
  }

  /** Until it is open: a number that every engine allows. */
  get atomicJobsMax(): number {
    return this.#jobs?.atomicJobsMax ?? atomicJobsIn(limitsOf(this.#store.capabilities).txnOperationsMax)
  }

  readonly run: JobStore['run'] = (steps, call) => {
    const running = this.#use(call, (jobs) => jobs.run(steps, call))
    if (this.#world.shifts === undefined) return running
    return running.then((replies) => {
      noteDueJobs(this.#world, steps, replies)
      return replies
    })
  }
  readonly get: JobStore['get'] = (queue, ids, call) => this.#use(call, (jobs) => jobs.get(queue, ids, call))
  readonly list: JobStore['list'] = (queue, query, call) =>
    this.#use(call, (jobs) => jobs.list(queue, query, call))
  readonly idsWith: JobStore['idsWith'] = (queue, prefix, limit, call) =>
    this.#use(call, async (jobs) => await jobs.idsWith?.(queue, prefix, limit, call))
  readonly status: JobStore['status'] = (queue, call) => this.#use(call, (jobs) => jobs.status(queue, call))
  readonly queues: JobStore['queues'] = (call) => this.#use(call, (jobs) => jobs.queues(call))
  readonly isAbsent: JobStore['isAbsent'] = (queue, id) => isAbsent(`${prefixOf(queue)}job/${id}`)
  readonly sql: SqlJobs = {
    add: (...given) => this.#use({}, async (jobs) => await sqlOf(jobs).add(...given)),
    canJoin: (given) => this.#use({}, async (jobs) => 'sql' in jobs && (await sqlOf(jobs).canJoin?.(given))),
    has: (...given) => this.#use({}, async (jobs) => await sqlOf(jobs).has?.(...given)),
    bodyOf: (...given) => this.#use({}, async (jobs) => await sqlOf(jobs).bodyOf?.(...given)),
    readKey: (...given) => this.#use({}, async (jobs) => await sqlOf(jobs).readKey(...given)),
    end: (...given) => this.#use({}, async (jobs) => await sqlOf(jobs).end(...given)),
    isSupported: () => this.#use({}, (jobs) => Promise.resolve('sql' in jobs)),
  }

  async *events(...given: Parameters<JobStore['events']>): ReturnType<JobStore['events']> {
    yield* (await this.#open()).events(...given)
  }

  readonly listen: JobStore['listen'] = (...given) => {
    const stopped = new AbortController()
    const { signal } = stopped
    const start = async (): Promise<void> => {
      try {
        const jobs = await this.#open()
        if (!signal.aborted) signal.addEventListener('abort', jobs.listen(...given))
      } catch (error) {
        if (isAlthingError(error, 'closed')) return
        // The worker's claims report the reason.
        await pause(this.#world, reopenMs, signal)
        if (!signal.aborted) void start()
      }
    }
    void start()
    return () => stopped.abort()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await (await this.#opening?.catch(() => undefined))?.close()
  }

  #use<T>(call: CallOptions | undefined, use: (jobs: JobStore) => Promise<T>): Promise<T> {
    return this.#jobs === undefined ? untilAborted(this.#open(), call?.signal).then(use) : use(this.#jobs)
  }

  async #open(): Promise<JobStore> {
    if (this.#isClosed) throw refusal('closed', 'the queues are closed')
    try {
      this.#opening ??= this.#store.openJobs?.() ?? Promise.resolve(new StoreJobs(this.#store, this.#world))
      return (this.#jobs = await this.#opening)
    } catch (error) {
      this.#opening = undefined
      throw isAlthingError(error) ? withOutcome(error, 'none') : error
    }
  }
}

function sqlOf(jobs: JobStore | SqlJobStore): SqlJobs {
  if ('sql' in jobs) return jobs.sql
  throw refusal('invalid-argument', 'a job can join an SQL transaction only if the store is on PostgreSQL')
}
