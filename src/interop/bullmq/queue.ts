import { refuseOwn } from '../../core/contracts/own-names.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { keySegment } from '../../core/block/names.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Any } from './any.ts'
import { lacking, refuseMethods } from './errors.ts'
import type { Edit } from './storage/edit.ts'
import type { Entry } from './storage/entry.ts'
import { freeId } from './storage/job-duplicates.ts'
import { editEach, type JobType, selectionOf } from './storage/job-lists.ts'
import { retry } from './storage/job-moves.ts'
import { obliterate, purge, removeJob } from './storage/job-removal.ts'
import {
  isNextOfScheduler,
  type JobTemplate,
  removeScheduler,
  upsertScheduler,
} from './storage/job-schedulers.ts'
import { newEntry } from './storage/new-job.ts'
import type { QueueData } from './storage/queue-data.ts'
import { changeLimits, checkedRate, holdQueue, readLimits } from './storage/queue-limits.ts'
import { type BulkJob, Job, newJob } from './job.ts'
import type { JobProgress } from './job-fields.ts'
import { checkJobOptions, type DefaultJobOptions, type JobsOptions } from './job-options.ts'
import type { QueueBaseOptions } from './queue-base.ts'
import { QueueGetters } from './queue-getters.ts'
import { checkedRepeat, type RepeatOptions, type RepeatStrategy } from './repeat-times.ts'
import { type Trace, traced } from './telemetry.ts'

export interface QueueOptions extends QueueBaseOptions {
  /** Options that apply to every job, unless the job overrides them. */
  readonly defaultJobOptions?: DefaultJobOptions
  /** Advanced settings. `repeatStrategy` computes when a job scheduler's next job runs. */
  readonly settings?: { readonly repeatStrategy?: RepeatStrategy }
  /** Accepted for compatibility with BullMQ. It has no effect. */
  readonly streams?: object
  /** Accepted for compatibility with BullMQ. It has no effect. */
  readonly skipMetasUpdate?: boolean
}

/** The release whose interface this layer follows. Bull Board recognises a queue by it. */
const version = 'bullmq:6.2.0'

/** Adds jobs to a queue, and manages it. */
export class Queue<DataType = Any, ResultType = Any, NameType extends string = string> extends QueueGetters<
  DataType,
  ResultType,
  NameType,
  QueueOptions
> {
  readonly jobsOpts: DefaultJobOptions
  readonly metaValues = { version }

  static {
    refuseMethods(this, 'getQueueEvents trimEvents removeDeprecatedPriorityKey')
  }

  constructor(name: string, options: QueueOptions) {
    super(name, options)
    this.jobsOpts = options.defaultJobOptions ?? {}
    checkJobOptions(this.jobsOpts)
  }

  /** The options that apply to every job unless the job overrides them. */
  get defaultJobOptions(): DefaultJobOptions {
    return { ...this.jobsOpts }
  }

  /**
   * Adds a job to the queue.
   *
   * @example
   * ```ts
   * import { Queue } from 'althing/bullmq'
   * const queue = new Queue('mail', { connection: 'file:./data' })
   * await queue.add('welcome', { to: 'ada' }, { attempts: 3 })
   * ```
   */
  add(name: NameType, data: DataType, opts?: JobsOptions): Promise<Job<DataType, ResultType, NameType>> {
    return traced(this, { operation: 'add', target: `${this.name}.${name}` }, async (trace) => {
      const options = this.#optionsOf(opts, trace)
      const job = await Job.create<DataType, ResultType, NameType>(this, name, data, options)
      trace?.set({ 'job.name': name, 'job.id': job.id })
      this.emit('waiting', job)
      return job
    })
  }

  /** Adds several jobs, atomically if they fit in one of the engine's transactions. */
  addBulk(jobs: readonly BulkJob<DataType, NameType>[]): Promise<Job<DataType, ResultType, NameType>[]> {
    return traced(this, { operation: 'addBulk' }, async (trace) => {
      trace?.set({ 'job.bulk.names': jobs.map(({ name }) => name), 'job.bulk.count': jobs.length })
      const full = jobs.map(({ name, data, opts }) => ({ name, data, opts: this.#optionsOf(opts, trace) }))
      return await Job.createBulk<DataType, ResultType, NameType>(this, full)
    })
  }

  /**
   * Creates or updates a job scheduler, and returns its next job. If the schedule has no future occurrence,
   * it changes nothing and returns `undefined`.
   */
  upsertJobScheduler(
    id: string,
    repeatOpts: RepeatOptions,
    jobTemplate: JobTemplate<DataType> = {},
  ): Promise<Job<DataType, ResultType, NameType>> {
    const { name = id } = jobTemplate
    return traced(this, { operation: 'add', target: `${this.name}.${name}` }, async (trace) => {
      const data = await this.data()
      keySegment('jobSchedulerId', id)
      const repeat = checkedRepeat(repeatOpts, data.nowMs)
      const opts = this.#optionsOf(jobTemplate.opts, trace)
      for (const option of ['deduplication', 'parent'] as const)
        if (opts[option]) throw lacking(`the option ${option} of a job scheduler`)
      const template = { ...newJob(data, { name, data: jobTemplate.data, opts }), id }
      const strategy = this.opts.settings?.repeatStrategy
      const next = await data.editor.run(
        (edit) => upsertScheduler(edit, template, repeat, strategy),
        schedulerLane(id),
      )
      trace?.set({ 'job.scheduler.id': id, 'job.id': next?.id })
      return (next && Job.fromEntry(this, newEntry(next, data.nowMs))) as Job<DataType, ResultType, NameType>
    })
  }

  /** Removes a job scheduler, and returns whether it existed. */
  async removeJobScheduler(id: string): Promise<boolean> {
    const data = await this.data()
    const place = { queue: data.name, id }
    return await data.editor.run((edit) => removeScheduler(edit, place), schedulerLane(id))
  }

  /** Appends a line to the job's log, and returns the number of lines. */
  addJobLog(jobId: string, logRow: string, keepLogs?: number): Promise<number> {
    return Job.addJobLog(this, jobId, logRow, keepLogs)
  }

  /** Stores the job's progress. */
  async updateJobProgress(jobId: string, progress: JobProgress): Promise<void> {
    await this.#traced('updateJobProgress', (data) =>
      data.editJob(jobId, 'updateProgress', (entry) => {
        entry.emit('progress', { data: progress }).note.progress = progress
      }),
    )
    this.emit('progress', jobId, progress)
  }

  /** Frees a deduplication id. Returns 1, or 0 if no job has it. */
  removeDeduplicationKey(id: string): Promise<number> {
    return this.#traced('removeDeduplicationKey', async ({ editor, name }) =>
      Number(await editor.run((edit) => freeId(edit, name, id))),
    )
  }

  /** BullMQ's other name for `removeDeduplicationKey`. */
  removeDebounceKey(id: string): Promise<number> {
    return this.removeDeduplicationKey(id)
  }

  /** Pauses the queue for all workers until {@link resume} is called. Running jobs continue. */
  async pause(): Promise<void> {
    await this.#traced('pause', (data) => data.configure({ isPaused: true }, 'paused'))
    this.emit('paused')
  }

  /** Resumes a paused queue. */
  async resume(): Promise<void> {
    await this.#traced('resume', (data) => data.configure({ isPaused: false }, 'resumed'))
    this.emit('resumed')
  }

  /** Limits the number of active jobs across all workers. */
  async setGlobalConcurrency(concurrency: number): Promise<void> {
    await changeLimits(await this.data(), { concurrency: wholeNumber('concurrency', concurrency, 0) })
  }

  /** Removes the global concurrency limit. */
  async removeGlobalConcurrency(): Promise<void> {
    await changeLimits(await this.data(), { concurrency: undefined })
  }

  /** Limits all workers together to `max` job starts per `duration` milliseconds. */
  async setGlobalRateLimit(max: number, duration: number): Promise<void> {
    await changeLimits(await this.data(), { rate: checkedRate({ max, duration }) })
  }

  /** Removes the global rate limit. */
  async removeGlobalRateLimit(): Promise<void> {
    await changeLimits(await this.data(), { rate: undefined })
  }

  /** Stops all workers from starting jobs for this many milliseconds. */
  rateLimit(expireTimeMs: number): Promise<void> {
    return this.#traced('rateLimit', (data) => holdQueue(data, expireTimeMs))
  }

  /** Lifts the current rate limiting. Returns 1 if the queue was rate limited. */
  async removeRateLimitKey(): Promise<number> {
    const leftMs = await this.getRateLimitTtl()
    await this.rateLimit(0)
    return Number(leftMs > 0)
  }

  /** Does nothing, because Althing never leaves orphaned jobs. */
  removeOrphanedJobs(_count?: number, _limit?: number): Promise<number> {
    return Promise.resolve(0)
  }

  /** Returns the BullMQ version whose API this queue implements. */
  getVersion(): Promise<string> {
    return Promise.resolve(version)
  }

  /** Returns the queue's version, paused state, global concurrency and rate limit. */
  async getMeta(): Promise<{
    version: string
    paused: boolean
    concurrency?: number
    max?: number
    duration?: number
  }> {
    const { concurrency, rate } = await readLimits(await this.data())
    return withDefaults({ version, paused: await this.isPaused() }, { concurrency, ...rate })
  }

  /** Removes a job and, by default, its children. Returns 1, or 0 if any of them is active. */
  async remove(jobId: string, { removeChildren = true } = {}): Promise<number> {
    const isRemoved = await this.#traced('remove', (data) => removeJob(data, jobId, removeChildren))
    if (isRemoved) this.emit('removed', jobId)
    return Number(isRemoved)
  }

  /** Removes the waiting jobs, and the delayed ones if asked to. Schedulers keep their next job. */
  drain(delayed = false): Promise<void> {
    return this.#traced('drain', async (data) => {
      const pass = { change: purge, spares: isNextOfScheduler }
      if (delayed) await editEach(data, { state: 'delayed' }, pass)
      await editEach(data, { state: 'waiting' }, pass)
    })
  }

  /** Removes jobs of one state that are older than `grace` milliseconds, unless a live worker holds them. Returns their ids. */
  clean(grace: number, limit: number, type: JobType = 'completed'): Promise<string[]> {
    return this.#traced('clean', async (data, trace) => {
      const selection = selectionOf(type)
      const hasEnded = type === 'completed' || type === 'failed'
      const untilMs = (hasEnded ? (await data.link.status()).nowMs : data.nowMs) - grace
      const spares = async (edit: Edit, entry: Entry): Promise<boolean> => {
        const isOldEnough = (entry.note.processedOn ?? entry.header.atMs) <= untilMs
        if (!isOldEnough || (await isNextOfScheduler(edit, entry))) return true
        const workerKey = data.link.keys.of('members', entry.stored?.worker ?? '')
        return type === 'active' && (await edit.read(workerKey)) !== undefined
      }
      const pass = { change: purge, most: limit || Infinity, ...(hasEnded ? { untilMs } : { spares }) }
      const ids = selection === undefined ? [] : await editEach(data, selection, pass)
      await data.editor.run((edit) => edit.emit(data.name, 'cleaned', { count: String(ids.length) }))
      trace?.set({
        'queue.grace': grace,
        'job.type': type,
        'queue.clean.limit': pass.most,
        'queue.clean.count': ids.length,
      })
      this.emit('cleaned', ids, type === 'waiting' ? 'wait' : type)
      return ids
    })
  }

  /** Deletes the queue with all its jobs. Throws while jobs are active, unless forced. */
  obliterate(options: { readonly force?: boolean; readonly count?: number } = {}): Promise<void> {
    return this.#traced('obliterate', async (data) => {
      refuseOwn('queue', data.name, 'remove')
      await this.pause()
      if (!options.force && (await this.getActiveCount()) > 0)
        throw new Error('Cannot obliterate queue with active jobs')
      await obliterate(data)
    })
  }

  /** Runs all failed jobs again, or all completed ones. */
  retryJobs(
    options: {
      readonly state?: 'failed' | 'completed'
      readonly timestamp?: number
      readonly count?: number
    } = {},
  ): Promise<void> {
    return this.#traced('retryJobs', async (data) => {
      const state = options.state === 'completed' ? 'completed' : 'dead'
      await editEach(data, { state }, { change: retry, untilMs: options.timestamp })
    })
  }

  /** Makes all delayed jobs ready to run immediately. */
  promoteJobs(_options: { readonly count?: number } = {}): Promise<void> {
    return this.#traced('promoteJobs', async (data) => {
      await editEach(data, { state: 'delayed' }, { change: (_, entry) => entry.toWaiting('back') })
    })
  }

  #optionsOf(given: JobsOptions | undefined, trace: Trace | undefined): JobsOptions {
    const options = given ? withDefaults(this.jobsOpts, given) : this.jobsOpts
    return trace?.passOn(options) ?? options
  }

  #traced<T>(operation: string, work: (data: QueueData, trace?: Trace) => Promise<T>): Promise<T> {
    return traced(this, { operation }, async (trace) => await work(await this.data(), trace))
  }
}

/** Edits in the same lane run in order, so a process's changes of one scheduler do not conflict. */
function schedulerLane(id: string): { readonly lane: string; readonly id: string } {
  return { lane: `scheduler ${id}`, id }
}
