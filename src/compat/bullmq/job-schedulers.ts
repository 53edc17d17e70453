import { textFromBytes } from '../../core/base/bytes.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import type { Store } from '../../core/contracts/store.ts'
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { bodyOf, headerOf, jsonIn } from '../../blocks/queues/job-record.ts'
import type { Queue as CoreQueue } from '../../blocks/queues/queue.ts'
import { QueueKeys } from '../../blocks/queues/queue-keys.ts'
import { setRepeat } from '../../blocks/queues/repeats.ts'
import type { Any } from './any.ts'
import { lastPart } from './bull-keys.ts'
import { checkJobOptions, type JobsOptions } from './job-options.ts'
import type { JobWriter, NewJob } from './job-writer.ts'
import { lacking, refuseUnknown } from './lacking.ts'
import type { BullHeader, StoredJob } from './stored-job.ts'

export interface RepeatOptions {
  /** A cron expression. */
  readonly pattern?: string
  /** In milliseconds, at whole multiples since 1970. */
  readonly every?: number
  /** Time zone of the pattern. Default UTC. */
  readonly tz?: string
}

export interface JobTemplate<DataType = Any> {
  readonly name?: string
  readonly data?: DataType
  readonly opts?: Omit<JobsOptions, 'jobId' | 'delay' | 'deduplication'>
}

export interface JobSchedulerJson<DataType = Any> {
  readonly key: string
  readonly name: string
  readonly pattern?: string | undefined
  readonly every?: number | undefined
  readonly tz?: string | undefined
  readonly next: number
  readonly template: { readonly data: DataType; readonly opts: JobsOptions }
}

/** The schedulers of a queue: jobs that come again and again. */
export class JobSchedulers {
  readonly #store: Store
  readonly #core: CoreQueue
  readonly #writer: JobWriter
  readonly #keys: QueueKeys

  constructor(store: Store, core: CoreQueue, writer: JobWriter, queue: string) {
    this.#store = store
    this.#core = core
    this.#writer = writer
    this.#keys = new QueueKeys(queue)
  }

  /** Returns the job that comes next, and whether there was no such scheduler. */
  async upsert(
    id: string,
    repeat: RepeatOptions,
    job: NewJob,
  ): Promise<{ readonly next: StoredJob; readonly isNew: boolean }> {
    refuseUnknown('a job scheduler', repeat, ['pattern', 'every', 'tz'])
    checkJobOptions(job.opts)
    for (const name of ['jobId', 'delay', 'deduplication'] as const)
      if (job.opts[name] !== undefined) throw lacking(`the option ${name} of a job scheduler`)
    const { pattern: cron, every, tz: timeZone } = repeat
    const { record } = await this.#writer.recordOf(job, { id: undefined, header: {} })
    const key = this.#keys.of('repeats', keySegment('jobSchedulerId', id))
    const isNew = (await this.#store.range({ key, countOnly: true })).count === 0
    const times = withDefaults({}, { cron, every, timeZone })
    const header = headerOf<BullHeader>(record)
    await setRepeat(this.#store, key, times, header, textFromBytes(bodyOf(record)))
    const known = (await this.#core.repeats()).find((each) => each.id === id)
    const notBeforeMs = known?.nextAtMs ?? header.atMs
    const data = jsonIn(bodyOf(record))
    const next: StoredJob = {
      id: `${id}@${notBeforeMs}`,
      state: 'delayed',
      header: { ...header, notBeforeMs, delayMs: notBeforeMs - header.atMs },
      data,
      attemptsMade: 0,
    }
    return { next, isNew }
  }

  async remove(id: string): Promise<boolean> {
    return await this.#core.stopRepeating(id)
  }

  /** The one that comes next first. */
  async list(): Promise<readonly JobSchedulerJson[]> {
    const { kvs } = await readWholeRange(this.#store, this.#keys.range('repeats'))
    const records = new Map(kvs.map(({ key, value }) => [nameOfSegment(lastPart(key)), value]))
    const known = await this.#core.repeats()
    const found = known.flatMap(({ id, cron, everyMs, timeZone, nextAtMs }) => {
      const record = records.get(id)
      if (record === undefined) return []
      const { job } = headerOf<{ readonly job: BullHeader }>(record)
      const template = { data: jsonIn(bodyOf(record)), opts: job.bullmq?.opts ?? {} }
      return [
        {
          key: id,
          name: job.type ?? id,
          pattern: cron,
          every: everyMs,
          tz: timeZone,
          next: nextAtMs,
          template,
        },
      ]
    })
    return found.toSorted((a, b) => a.next - b.next)
  }
}
