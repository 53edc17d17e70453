import { sum } from '../../../core/base/sum.ts'
import { endingWith } from '../../../core/base/ending-with.ts'
import { nameOfSegment } from '../../../core/block/names.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { type JobCommand, type JobStore, storedStates } from '../../../core/contracts/job-store.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { JobMover, JobSurvey } from '../../../server/migration/job-mover.ts'
import type { TopicMoverOptions } from '../../../server/migration/log-mover.ts'
import { covers } from '../../../server/migration/marker.ts'
import { patiently } from '../../../server/migration/patiently.ts'
import { copyOfQueue, deleteModelKeys, maxPage } from '../adapters/queue-copy.ts'
import { type JobReads, pagesOf } from '../job-store-calls.ts'
import { StoreJobs } from '../adapters/store/store-jobs.ts'
import { prefixOf } from '../model/layout.ts'

/** Copies jobs in a migration from or to PostgreSQL or Redis, which keep their jobs outside the store's keys. */
export class QueueMover implements JobMover {
  readonly #options: TopicMoverOptions

  constructor(options: TopicMoverOptions) {
    this.#options = options
  }

  async assertNew(): Promise<void> {
    const [queue] = (await this.#withBothStores((_, to) => this.#queues(to))) ?? []
    if (queue !== undefined)
      throw refusal(
        'conflict',
        `the new store has the queue ${nameOfSegment(queue)} already: use an empty store, or overwrite its jobs with replace`,
      )
  }

  /** Counts the old store's jobs. `state` is a fingerprint, which shows whether a queue has changed meanwhile. */
  async survey(): Promise<JobSurvey> {
    const survey = { jobs: 0, lastToken: 0, state: '' }
    await this.#withBothStores(async (from) => {
      for (const queue of await this.#queues(from)) {
        const { counts, totals, isPaused, lastToken } = await this.#withRetries(() => from.status(queue))
        survey.jobs += sum(Object.values(counts))
        survey.lastToken = Math.max(survey.lastToken, lastToken)
        survey.state += JSON.stringify([queue, counts, totals, isPaused])
      }
    })
    return survey
  }

  async copy(): Promise<void> {
    await this.#withBothStores(async (from, to) => {
      for (const queue of await this.#queues(to)) await this.#remove(to, queue)
      for (const queue of await this.#queues(from)) {
        await this.#withRetries(() => this.#options.to.txn({ then: deleteModelKeys(queue) }))
        for await (const command of copyOfQueue(this.#retryingReads(from), queue))
          await this.#run(to, command)
      }
    })
  }

  async #remove(jobs: JobStore, queue: string): Promise<void> {
    const removal = ({ id }: { id: string }) => ({ id, state: 'removed' }) as const
    for (const state of storedStates)
      for await (const page of pagesOf(this.#retryingReads(jobs), queue, { state, limit: maxPage }))
        await this.#run(jobs, { queue, type: 'change', changes: page.map(removal) })
    await this.#run(jobs, { queue, type: 'drop' })
  }

  #run(jobs: JobStore, command: JobCommand): Promise<void> {
    return this.#withRetries(async () => {
      const [reply] = await jobs.run([{ commands: [command] }])
      if (reply?.refused === 'error') throw reply.error
    })
  }

  async #queues(jobs: JobStore): Promise<string[]> {
    return (await this.#withRetries(() => jobs.queues())).filter((queue) =>
      covers(this.#options.range, prefixOf(queue)),
    )
  }

  /** Opens both job stores for `use`. Does nothing if both stores keep their jobs in keys. */
  async #withBothStores<T>(use: (from: JobStore, to: JobStore) => Promise<T>): Promise<T | undefined> {
    const opened = async <R>(store: Store, then: (jobs: JobStore) => Promise<R>): Promise<R> => {
      const jobs = await this.#withRetries(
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

  #retryingReads(jobs: JobStore): JobReads {
    return {
      get: (...args) => this.#withRetries(() => jobs.get(...args)),
      list: (...args) => this.#withRetries(() => jobs.list(...args)),
      status: (...args) => this.#withRetries(() => jobs.status(...args)),
    }
  }

  #withRetries<T>(attempt: () => Promise<T>): Promise<T> {
    return patiently(this.#options.world, undefined, attempt)
  }
}
