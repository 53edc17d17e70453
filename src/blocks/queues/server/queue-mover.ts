import { prefixRange } from '../../../core/base/bytes.ts'
import { endingWith } from '../../../core/base/ending-with.ts'
import { nameOfSegment } from '../../../core/block/names.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import {
  type JobCommand,
  type JobStore,
  type JobToAdd,
  type StoredJob,
  type StoredState,
  storedStates,
} from '../../../core/contracts/job-store.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import type { JobMover, JobSurvey } from '../../../server/migration/job-mover.ts'
import type { TopicMoverOptions } from '../../../server/migration/log-mover.ts'
import { covers } from '../../../server/migration/marker.ts'
import { patiently } from '../../../server/migration/patiently.ts'
import { StoreJobs } from '../adapters/store/store-jobs.ts'
import { modelKinds, prefixOf } from '../model/layout.ts'

const pageMax = 500

/** PostgreSQL and Redis keep jobs beside the store's keys. From or to them, jobs are copied through the queue contract. */
export class QueueMover implements JobMover {
  readonly #options: TopicMoverOptions

  constructor(options: TopicMoverOptions) {
    this.#options = options
  }

  async assertNew(): Promise<void> {
    const [queue] = (await this.#using((_, to) => this.#queues(to))) ?? []
    if (queue !== undefined)
      throw refusal(
        'conflict',
        `the new store has the queue ${nameOfSegment(queue)} already: give an empty one, or let its jobs make way (replace)`,
      )
  }

  async survey(): Promise<JobSurvey> {
    const survey = { jobs: 0, lastToken: 0, state: '' }
    await this.#using(async (from) => {
      for (const queue of await this.#queues(from)) {
        const { counts, totals, isPaused, lastToken } = await this.#patiently(() => from.status(queue))
        survey.jobs += Object.values(counts).reduce((sum, count) => sum + count)
        survey.lastToken = Math.max(survey.lastToken, lastToken)
        survey.state += JSON.stringify([queue, counts, totals, isPaused])
      }
    })
    return survey
  }

  async copy(): Promise<void> {
    await this.#using(async (from, to) => {
      for (const queue of await this.#queues(to)) await this.#remove(to, queue)
      for (const queue of await this.#queues(from)) {
        const then = modelKinds.map(
          (kind) => ({ op: 'delete', ...prefixRange(prefixOf(queue) + kind) }) as const,
        )
        if (from.isBesideKeys !== true) await this.#patiently(() => this.#options.to.txn({ then }))
        await this.#copyQueue(from, to, queue)
      }
    })
  }

  async #copyQueue(from: JobStore, to: JobStore, queue: string): Promise<void> {
    const {
      nowMs,
      limits,
      isPaused,
      meta,
      lastNumber,
      heldForMs: holdMs,
    } = await this.#patiently(() => from.status(queue))
    await this.#run(to, { queue, type: 'configure', limits, isPaused, meta, lastNumber, holdMs })
    const add = async (page: readonly (StoredJob | undefined)[]): Promise<void> => {
      const found = page.filter((job) => job !== undefined)
      for (const some of inChunks(found, ({ body, note }) => body.length + note.length, {
        bytesMax: 256 * 1024,
      }))
        await this.#run(to, { queue, type: 'add', jobs: some.map((job) => copyOf(job, nowMs)) })
    }
    for (const state of ['completed', 'cancelled', 'dead'] as const)
      for await (const page of this.#pages(from, queue, state)) await add(page)
    // Open jobs share one order, whatever their state and priority.
    const open: Pick<StoredJob, 'id' | 'order'>[] = []
    for (const state of ['active', 'waiting', 'delayed', 'blocked'] as const)
      for await (const page of this.#pages(from, queue, state))
        open.push(...page.map(({ id, order }) => ({ id, order })))
    const ids = open.sort((a, b) => a.order - b.order).map(({ id }) => id)
    for (let at = 0; at < ids.length; at += pageMax)
      await add(await this.#patiently(() => from.get(queue, ids.slice(at, at + pageMax))))
  }

  async #remove(jobs: JobStore, queue: string): Promise<void> {
    for (const state of storedStates)
      for await (const page of this.#pages(jobs, queue, state))
        await this.#run(jobs, {
          queue,
          type: 'change',
          changes: page.map(({ id }) => ({ id, state: 'removed' })),
        })
    await this.#run(jobs, { queue, type: 'drop' })
  }

  async *#pages(jobs: JobStore, queue: string, state: StoredState): AsyncGenerator<readonly StoredJob[]> {
    let cursor: string | undefined
    do {
      const page = await this.#patiently(() => jobs.list(queue, { state, limit: pageMax, cursor }))
      yield page.jobs
      cursor = page.cursor
    } while (cursor !== undefined)
  }

  #run(jobs: JobStore, command: JobCommand): Promise<void> {
    return this.#patiently(async () => {
      const [reply] = await jobs.run([{ commands: [command] }])
      if (reply?.refused === 'error') throw reply.error
    })
  }

  async #queues(jobs: JobStore): Promise<string[]> {
    return (await this.#patiently(() => jobs.queues())).filter((queue) =>
      covers(this.#options.range, prefixOf(queue)),
    )
  }

  /** Does nothing where both stores keep their jobs in keys. */
  async #using<T>(use: (from: JobStore, to: JobStore) => Promise<T>): Promise<T | undefined> {
    const opened = async <R>(store: Store, then: (jobs: JobStore) => Promise<R>): Promise<R> => {
      const jobs = await this.#patiently(
        async () => (await store.openJobs?.()) ?? new StoreJobs(store, this.#options.world),
      )
      return await endingWith(then(jobs), () => jobs.close())
    }
    return await opened(this.#options.from, (from) =>
      opened(this.#options.to, async (to) =>
        from.isBesideKeys || to.isBesideKeys ? await use(from, to) : undefined,
      ),
    )
  }

  #patiently<T>(attempt: () => Promise<T>): Promise<T> {
    return patiently(this.#options.world, undefined, attempt)
  }
}

/** An active job has lost its worker, and waits again. */
function copyOf(
  { id, state, key, priority, attempts, atMs, uniqueUntilMs, body, note }: StoredJob,
  nowMs: number,
): JobToAdd {
  const job = {
    id,
    key,
    priority,
    attempts,
    body,
    note,
    uniqueForMs: Math.max(0, uniqueUntilMs - nowMs) || undefined,
  }
  return state === 'active' ? job : { ...job, state, atMs: atMs || undefined }
}
