import { withDefaults } from '../../core/base/with-defaults.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { keySegment } from '../../core/block/names.ts'
import type { Any } from './any.ts'
import { Job, type JobProgress } from './job.ts'
import { checkJobOptions, type DefaultJobOptions, type JobsOptions } from './job-options.ts'
import type { JobSchedulerJson, JobTemplate, RepeatOptions } from './job-schedulers.ts'
import type { NewJob } from './job-writer.ts'
import { lacking, refuseMethods, refuseUnknown } from './lacking.ts'
import { QueueBase, type QueueBaseOptions } from './queue-base.ts'
import { type JobState, type StoredJob, waitingJob } from './stored-job.ts'

export interface QueueOptions extends QueueBaseOptions {
  readonly defaultJobOptions?: DefaultJobOptions
}

export type JobType = JobState | 'wait'

const states: readonly JobState[] = [
  ...(['active', 'completed', 'delayed', 'failed', 'prioritized', 'waiting', 'waiting-children'] as const),
]

/** Adds jobs to a queue, and looks into it. */
export class Queue<DataType = Any, ResultType = Any, NameType extends string = string> extends QueueBase {
  readonly opts: QueueOptions
  readonly #jobOptions: DefaultJobOptions

  static {
    refuseMethods(
      this,
      'setGlobalConcurrency setGlobalRateLimit removeGlobalConcurrency removeGlobalRateLimit getGlobalConcurrency ' +
        'getGlobalRateLimit rateLimit isMaxed getRateLimitTtl removeRateLimitKey removeDebounceKey getDebounceJobId ' +
        'getDependencies getRanges getWorkers getWorkersCount ' +
        'getQueueEvents getMetrics exportPrometheusMetrics recordJobCountsMetric getCountsPerPriority getMeta getVersion ' +
        'trimEvents removeDeprecatedPriorityKey removeOrphanedJobs',
    )
  }

  constructor(name: string, options: QueueOptions) {
    super(name, options?.connection)
    refuseUnknown('Queue', options, ['connection', 'defaultJobOptions'])
    this.opts = options
    this.#jobOptions = options.defaultJobOptions ?? {}
    checkJobOptions(this.#jobOptions)
  }

  get defaultJobOptions(): DefaultJobOptions {
    return { ...this.#jobOptions }
  }

  async add(
    name: NameType,
    data: DataType,
    opts?: JobsOptions,
  ): Promise<Job<DataType, ResultType, NameType>> {
    const [job] = await this.addBulk([{ name, data, ...(opts === undefined ? {} : { opts }) }])
    this.emit('waiting', job)
    return job as Job<DataType, ResultType, NameType>
  }

  /** Stores up to 25 jobs in one transaction: of each transaction all or none. */
  async addBulk(
    jobs: readonly { readonly name: NameType; readonly data: DataType; readonly opts?: JobsOptions }[],
  ): Promise<Job<DataType, ResultType, NameType>[]> {
    return await this.#add(
      jobs.map(({ name, data, opts }) => {
        return { name, data, opts: withDefaults(this.#jobOptions, opts ?? {}) }
      }),
    )
  }

  async #add(jobs: readonly NewJob[], id?: string): Promise<Job<DataType, ResultType, NameType>[]> {
    const { writer, duplicates, clock } = await this.data()
    const entries = await Promise.all(jobs.map((job) => writer.entryOf(job, id)))
    const ids = entries.map((entry) => entry.id)
    if (jobs.some(({ opts }) => opts.deduplication !== undefined)) {
      for (const [i, entry] of entries.entries()) {
        const { deduplication } = jobs[i]?.opts ?? {}
        if (deduplication === undefined) await writer.add([entry])
        else ids[i] = keySegment('jobId', await duplicates.add(entry, deduplication))
      }
    } else await writer.add(entries)
    return entries.map(({ record }, i) => {
      const stored = waitingJob(
        { key: ids[i] as string, value: record },
        undefined,
        undefined,
        clock.wallMs(),
      )
      return this.#jobOf(stored)
    })
  }

  async getJob(jobId: string): Promise<Job<DataType, ResultType, NameType> | undefined> {
    return await Job.fromId(this, jobId)
  }

  /** Of each type from the first to the last of these places, `-1` for all. */
  async getJobs(
    types: readonly JobType[] | JobType = states,
    start = 0,
    end = -1,
    asc = false,
  ): Promise<Job<DataType, ResultType, NameType>[]> {
    const { finder } = await this.data()
    wholeNumber('start', start, 0, Infinity)
    if (!Number.isInteger(end) || end < -1) throw invalidArgument('end', end, 'a whole number from 0, or -1')
    const found: StoredJob[] = []
    for (const state of statesOf(types)) found.push(...(await finder.list(state, start, end, asc)))
    return found.map((stored) => this.#jobOf(stored))
  }

  async getWaiting(start = 0, end = -1): Promise<Job<DataType, ResultType, NameType>[]> {
    return await this.getJobs('waiting', start, end, true)
  }

  async getActive(start = 0, end = -1): Promise<Job<DataType, ResultType, NameType>[]> {
    return await this.getJobs('active', start, end, true)
  }

  async getDelayed(start = 0, end = -1): Promise<Job<DataType, ResultType, NameType>[]> {
    return await this.getJobs('delayed', start, end, true)
  }

  async getPrioritized(start = 0, end = -1): Promise<Job<DataType, ResultType, NameType>[]> {
    return await this.getJobs('prioritized', start, end, true)
  }

  async getWaitingChildren(start = 0, end = -1): Promise<Job<DataType, ResultType, NameType>[]> {
    return await this.getJobs('waiting-children', start, end, true)
  }

  async getCompleted(start = 0, end = -1): Promise<Job<DataType, ResultType, NameType>[]> {
    return await this.getJobs('completed', start, end)
  }

  async getFailed(start = 0, end = -1): Promise<Job<DataType, ResultType, NameType>[]> {
    return await this.getJobs('failed', start, end)
  }

  async getJobCounts(...types: JobType[]): Promise<Record<string, number>> {
    const { finder } = await this.data()
    const counts = await finder.counts()
    const asked = types.length === 0 ? states : types
    return Object.fromEntries(asked.map((type) => [type, counts[type === 'wait' ? 'waiting' : type]]))
  }

  async getJobCountByTypes(...types: JobType[]): Promise<number> {
    return Object.values(await this.getJobCounts(...types)).reduce((sum, count) => sum + count, 0)
  }

  /** Jobs that have not begun. */
  async count(): Promise<number> {
    return await this.getJobCountByTypes('waiting', 'delayed', 'prioritized', 'waiting-children')
  }

  async getWaitingCount(): Promise<number> {
    return await this.getJobCountByTypes('waiting')
  }

  async getActiveCount(): Promise<number> {
    return await this.getJobCountByTypes('active')
  }

  async getDelayedCount(): Promise<number> {
    return await this.getJobCountByTypes('delayed')
  }

  async getPrioritizedCount(): Promise<number> {
    return await this.getJobCountByTypes('prioritized')
  }

  async getWaitingChildrenCount(): Promise<number> {
    return await this.getJobCountByTypes('waiting-children')
  }

  async getCompletedCount(): Promise<number> {
    return await this.getJobCountByTypes('completed')
  }

  async getFailedCount(): Promise<number> {
    return await this.getJobCountByTypes('failed')
  }

  async getJobState(jobId: string): Promise<JobState | 'unknown'> {
    return (await (await this.data()).finder.find(jobId))?.state ?? 'unknown'
  }

  async getJobLogs(
    jobId: string,
    start = 0,
    end = -1,
    asc = true,
  ): Promise<{ logs: string[]; count: number }> {
    const rows = await (await this.data()).logs.list(jobId)
    const sorted = asc ? rows : rows.toReversed()
    return { logs: sorted.slice(start, end === -1 ? undefined : end + 1), count: rows.length }
  }

  async addJobLog(jobId: string, logRow: string, keepLogs?: number): Promise<number> {
    return await (await this.data()).logs.add(jobId, logRow, keepLogs)
  }

  /** Adds a job again and again; with `every`, the first one at once. Returns the next one. */
  async upsertJobScheduler(
    jobSchedulerId: string,
    repeatOpts: RepeatOptions,
    jobTemplate: JobTemplate<DataType> = {},
  ): Promise<Job<DataType, ResultType, NameType>> {
    const { schedulers, clock } = await this.data()
    const { name = jobSchedulerId, data } = jobTemplate
    const opts = withDefaults(this.#jobOptions, jobTemplate.opts ?? {})
    const job = { name, data, opts, scheduler: jobSchedulerId }
    const { next, isNew } = await schedulers.upsert(jobSchedulerId, repeatOpts, job)
    if (!isNew || repeatOpts.every === undefined) return this.#jobOf(next)
    const [first] = await this.#add([job], `${jobSchedulerId}@${clock.wallMs()}`)
    return first as Job<DataType, ResultType, NameType>
  }

  async getJobSchedulers(start = 0, end = -1, asc = false): Promise<JobSchedulerJson<DataType>[]> {
    const found = await (await this.data()).schedulers.list()
    return (asc ? found : found.toReversed()).slice(start, end === -1 ? undefined : end + 1)
  }

  async getJobScheduler(id: string): Promise<JobSchedulerJson<DataType> | undefined> {
    return (await this.getJobSchedulers()).find(({ key }) => key === id)
  }

  async getJobSchedulersCount(): Promise<number> {
    return (await this.getJobSchedulers()).length
  }

  async removeJobScheduler(jobSchedulerId: string): Promise<boolean> {
    return await (await this.data()).schedulers.remove(jobSchedulerId)
  }

  async getDeduplicationJobId(id: string): Promise<string | null> {
    return (await (await this.data()).duplicates.ownerOf(id)) ?? null
  }

  /** Returns 1, or 0 where no job has it. */
  async removeDeduplicationKey(id: string): Promise<number> {
    return (await (await this.data()).duplicates.forget(id)) ? 1 : 0
  }

  /** Starts no more jobs in any worker until {@link resume}. */
  async pause(): Promise<void> {
    await (await this.data()).core.pause()
    this.emit('paused')
  }

  async resume(): Promise<void> {
    await (await this.data()).core.resume()
    this.emit('resumed')
  }

  async isPaused(): Promise<boolean> {
    return await (await this.data()).finder.isPaused()
  }

  /** Returns 1, or 0 for a job at work, which stays. */
  async remove(jobId: string): Promise<number> {
    const data = await this.data()
    const stored = await data.finder.find(jobId)
    if (stored !== undefined && !(await data.remove(stored))) return 0
    this.emit('removed', jobId)
    return 1
  }

  /** Removes the jobs that wait, and those that are delayed if asked to. */
  async drain(delayed = false): Promise<void> {
    const data = await this.data()
    const drained: readonly JobState[] = [
      'waiting',
      'prioritized',
      ...(delayed ? (['delayed'] as const) : []),
    ]
    for (const state of drained)
      for (const job of await data.finder.list(state, 0, -1, true)) await data.remove(job)
  }

  /** Removes jobs of one state that are older than `grace` milliseconds. Returns their ids. */
  async clean(grace: number, limit: number, type: JobType = 'completed'): Promise<string[]> {
    const data = await this.data()
    const [state] = statesOf(type) as [JobState]
    if (state === 'active') throw lacking('Queue.clean() for active jobs')
    const before = data.clock.wallMs() - grace
    const jobs = await data.finder.list(state, 0, -1, true)
    const old = jobs.filter(({ finishedOn, header }) => (finishedOn ?? header.atMs) <= before)
    const cleaned = old.slice(0, limit === 0 ? undefined : limit)
    for (const job of cleaned) await data.remove(job)
    const ids = cleaned.map(({ id }) => id)
    this.emit('cleaned', ids, type)
    return ids
  }

  /** Deletes the queue with all its jobs. Throws while jobs are at work, unless forced. */
  async obliterate({
    force = false,
  }: {
    readonly force?: boolean
    readonly count?: number
  } = {}): Promise<void> {
    await this.pause()
    if (!force && (await this.getActiveCount()) > 0)
      throw new Error('Cannot obliterate queue with active jobs')
    await (await this.data()).writer.obliterate()
  }

  /** Has all failed jobs done again, or all completed ones. */
  async retryJobs({
    state = 'failed',
    timestamp = Infinity,
  }: {
    readonly state?: 'failed' | 'completed'
    readonly timestamp?: number
    readonly count?: number
  } = {}) {
    const { finder, writer } = await this.data()
    for (const job of await finder.list(state, 0, -1, true))
      if ((job.finishedOn ?? 0) <= timestamp) await writer.retry(job, false)
  }

  /** Has all delayed jobs start now. */
  async promoteJobs(_options: { readonly count?: number } = {}): Promise<void> {
    for (const job of await this.getDelayed()) await job.promote()
  }

  async updateJobProgress(jobId: string, progress: JobProgress): Promise<void> {
    const { writer } = await this.data()
    await writer.progress(jobId, progress)
    this.emit('progress', jobId, progress)
  }

  #jobOf(stored: StoredJob): Job<DataType, ResultType, NameType> {
    return new Job(this, stored)
  }
}

function statesOf(types: readonly JobType[] | JobType): readonly JobState[] {
  const given = (typeof types === 'string' ? [types] : types).map((type) =>
    type === 'wait' ? 'waiting' : type,
  )
  for (const type of given) if (!states.includes(type)) throw invalidArgument('type', type, states.join(', '))
  return given.length === 0 ? states : [...new Set(given)]
}
