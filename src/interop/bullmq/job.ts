// BullMQ's `Job`. Each method edits the stored job in an optimistic transaction: an `Edit`, in which an `Entry` is the
// decoded job. `call` is BullMQ's name for an operation, for errors. A `Hold` is a worker's lock on its job.
import { refusal } from '../../core/contracts/errors.ts'
import { valueIn } from '../../blocks/queues/job-record.ts'
import type { Any } from './any.ts'
import type { Edit } from './storage/edit.ts'
import type { Entry, JobState } from './storage/entry.ts'
import { anyToken, type Hold, lockError } from './storage/hold.ts'
import { addJobs, sharedLane } from './storage/job-addition.ts'
import {
  type Dependencies,
  type DependenciesOpts,
  dependenciesOf,
  dependencyCounts,
  type DependencyKind,
} from './storage/job-dependencies.ts'
import { freeId } from './storage/job-duplicates.ts'
import { outcomesOf, parentOf, settleAndRelease } from './storage/job-family.ts'
import { addLog, trimLogs } from './storage/job-logs.ts'
import { awaitChildren, complete, fail, refund, retry, type RetryOpts } from './storage/job-moves.ts'
import { type JobPlace, queueOf } from './storage/job-place.ts'
import { removeJob, removeUnprocessedChildren } from './storage/job-removal.ts'
import type { NewJob } from './storage/new-job.ts'
import type { QueueData } from './storage/queue-data.ts'
import { countEnd } from './storage/queue-metrics.ts'
import { jobErrors, refuseMethods } from './errors.ts'
import { failureOf } from './job-failure.ts'
import { JobFields, type JobJson, type JobProgress } from './job-fields.ts'
import {
  checkJobOptions,
  checkMs,
  checkPriority,
  type JobsOptions,
  type KeepJobs,
  keptBy,
} from './job-options.ts'
import { type FinishedEvents, resultOf } from './job-result.ts'
import { meterAttempt, traced } from './telemetry.ts'
import type { WorkerOptions } from './worker-options.ts'

/** The queue or worker that a job came from. */
export interface JobHome {
  readonly name: string
  readonly qualifiedName: string
  readonly opts: WorkerOptions
  /** Returns the queue's storage handle. */
  data(): Promise<QueueData>
  /** Emits an event on the queue or worker. */
  emit(event: 'progress' | 'removed' | 'error', ...values: unknown[]): boolean
}

export interface BulkJob<DataType = Any, NameType extends string = string> {
  readonly name: NameType
  readonly data: DataType
  readonly opts?: JobsOptions | undefined
}

type Change<T> = (entry: Entry, edit: Edit) => T | Promise<T>

/** A job with BullMQ's API. Its properties are a snapshot from when it was read. */
export class Job<DataType = Any, ReturnType = Any, NameType extends string = string> extends JobFields<
  DataType,
  ReturnType,
  NameType
> {
  readonly #home: JobHome
  #hold: Hold | undefined

  static {
    refuseMethods(this, 'addJob toFlowEntry')
  }

  /** Creates a job object without storing it. Use `queue.add` instead. */
  constructor(queue: JobHome, name: NameType, data: DataType, opts: JobsOptions = {}, id = '') {
    super(queue, name, data, opts, id)
    this.#home = queue
  }

  /** Adds a job to a queue. */
  static async create<T = Any, R = Any, N extends string = string>(
    queue: JobHome,
    name: N,
    data: T,
    opts?: JobsOptions,
  ): Promise<Job<T, R, N>> {
    return (await this.createBulk<T, R, N>(queue, [{ name, data, opts }]))[0] as Job<T, R, N>
  }

  /** Adds several jobs to a queue. */
  static async createBulk<T = Any, R = Any, N extends string = string>(
    queue: JobHome,
    jobs: readonly BulkJob<T, N>[],
  ): Promise<Job<T, R, N>[]> {
    const data = await queue.data()
    const added = jobs.map((job) => newJob(data, job))
    const { nowMs } = data
    const ids = await addJobs(data, added, nowMs)
    return jobs.map(({ name, data: given, opts }, i) => {
      const job = new this<T, R, N>(queue, name, given, opts, ids[i])
      job.timestamp ||= nowMs
      return job
    })
  }

  /** Returns the job with this id, or `undefined` if it does not exist. */
  static async fromId<T = Any, R = Any, N extends string = string>(
    queue: JobHome,
    id: string,
  ): Promise<Job<T, R, N> | undefined> {
    const entry = id ? await (await queue.data()).find(id) : undefined
    return entry && this.fromEntry<T, R, N>(queue, entry)
  }

  /** Creates a job object from its serialized form. */
  static fromJSON<T = Any, R = Any, N extends string = string>(
    queue: JobHome,
    json: JobJson,
    id?: string,
  ): Job<T, R, N> {
    const job = new this<T, R, N>(queue, json['name'] as N, {} as T, json['opts'] as JobsOptions, id)
    const texts = ['data', 'returnvalue', 'stacktrace', 'failedReason']
    for (const [name, value] of Object.entries(json))
      Reflect.set(job, name, texts.includes(name) ? valueIn(value as string) : value)
    return job
  }

  /** @internal */
  static fromEntry<T = Any, R = Any, N extends string = string>(
    home: JobHome,
    entry: Entry,
    hold?: Hold,
  ): Job<T, R, N> {
    const name = (entry.header.type ?? '') as N
    const job = new this<T, R, N>(home, name, undefined as T, entry.bull.opts, entry.id)
    job.#hold = hold
    return job.read(entry)
  }

  /** Appends a line to the job's log, and returns the number of lines. */
  static async addJobLog(queue: JobHome, id: string, row: string, keepLogs?: number): Promise<number> {
    return await addLog(await queue.data(), id, row, keepLogs)
  }

  /** Stores the job's progress. */
  async updateProgress(progress: JobProgress): Promise<void> {
    this.progress = progress
    await this.#edit('updateProgress', (entry) => {
      this.#refuseIfLost(entry, 'updateProgress')
      entry.emit('progress', { data: progress }).note.progress = progress
    })
    this.#home.emit('progress', this, progress)
  }

  /** Replaces the job's data. */
  async updateData(data: DataType): Promise<void> {
    this.data = data
    const text = (await this.#home.data()).json('data', data)
    await this.#edit('updateData', (entry) => {
      this.#refuseIfLost(entry, 'updateData')
      entry.setBody({}, text)
    })
  }

  /** Appends a line to the job's log, and returns the number of lines. */
  async log(row: string): Promise<number> {
    const lane = sharedLane(this.opts)
    return await addLog(await this.#home.data(), this.id, row, this.opts.keepLogs, { lane })
  }

  /** Deletes the job's log, except for the last `keepLogs` lines (default 0). */
  async clearLogs(keepLogs = 0): Promise<void> {
    await trimLogs(await this.#home.data(), this.id, keepLogs)
  }

  /** Returns the job's current state, or `'unknown'` if it does not exist. */
  async getState(): Promise<JobState | 'unknown'> {
    return (await (await this.#home.data()).find(this.id))?.bullState ?? 'unknown'
  }

  /** Returns whether the job has completed. */
  async isCompleted(): Promise<boolean> {
    return (await this.getState()) === 'completed'
  }

  /** Returns whether the job has failed. */
  async isFailed(): Promise<boolean> {
    return (await this.getState()) === 'failed'
  }

  /** Returns whether the job is currently delayed. */
  async isDelayed(): Promise<boolean> {
    return (await this.getState()) === 'delayed'
  }

  /** Returns whether the job is currently active. */
  async isActive(): Promise<boolean> {
    return (await this.getState()) === 'active'
  }

  /** Returns whether the job is currently waiting. */
  async isWaiting(): Promise<boolean> {
    return (await this.getState()) === 'waiting'
  }

  /** Returns whether the job is currently waiting for its children. */
  async isWaitingChildren(): Promise<boolean> {
    return (await this.getState()) === 'waiting-children'
  }

  /** Removes the job and, by default, its children. Throws if any of them is active. */
  async remove({ removeChildren = true } = {}): Promise<void> {
    if (!(await removeJob(await this.#home.data(), this.id, removeChildren)))
      throw new Error(`Job ${this.id} could not be removed because it is locked by another worker`)
    this.#home.emit('removed', this)
  }

  /** Removes the job's children that have not been processed. */
  async removeUnprocessedChildren(): Promise<void> {
    await removeUnprocessedChildren(await this.#home.data(), this.id)
  }

  /** Detaches this job from its parent, which stops waiting for it. */
  async removeChildDependency(): Promise<boolean> {
    const isRemoved = await this.#edit('removeChildDependency', async (entry, edit) => {
      if ((await parentOf(edit, entry)) === undefined)
        throw jobErrors.missingParent(String(this.parentKey), 'removeChildDependency')
      const wasPending = await settleAndRelease(edit, entry, 'dropped')
      if (wasPending) entry.setBody({ parent: undefined })
      return wasPending
    })
    if (isRemoved) this.setParent(undefined)
    return isRemoved
  }

  /** Frees the job's deduplication id. */
  async removeDeduplicationKey(): Promise<boolean> {
    const { deduplicationId } = this
    if (deduplicationId === undefined) return false
    return await this.#run((edit, { queue, id }) => freeId(edit, queue, deduplicationId, id))
  }

  /** Moves a failed or completed job back to the queue to run again. */
  async retry(state: 'completed' | 'failed' = 'failed', options: RetryOpts = {}): Promise<void> {
    await this.#editIn(state, 'reprocessJob', (entry, edit) => retry(edit, entry, options))
    Object.assign(this, { failedReason: null, finishedOn: null, processedOn: null, returnvalue: null })
    if (options.resetAttemptsMade) this.attemptsMade = 0
    if (options.resetAttemptsStarted) this.attemptsStarted = 0
  }

  /** Makes a delayed job ready to run immediately. */
  async promote(): Promise<void> {
    await this.#editIn('delayed', 'promote', (entry) => entry.toWaiting('back'))
    this.delay = 0
  }

  /** Reschedules a delayed job to start `delay` milliseconds from now. */
  async changeDelay(delay: number): Promise<void> {
    const delayMs = checkMs('delay', delay)
    await this.#editIn('delayed', 'changeDelay', (entry, { nowMs }) =>
      entry.toDelayed(nowMs + delayMs, delayMs),
    )
    this.delay = delay
  }

  /** Changes the job's priority. */
  async changePriority(options: { readonly priority?: number; readonly lifo?: boolean }): Promise<void> {
    const { priority = 0, lifo } = options
    checkPriority(priority)
    await this.#edit('changePriority', (entry) => {
      // Lower priorities run first in BullMQ, and higher ones in the job store.
      entry.set({ priority: 0 - priority })
      if (entry.state === 'waiting') entry.set({ place: lifo ? 'front' : 'back' })
    })
    this.priority = priority
  }

  /** Extends the job's lock by `duration` milliseconds. Returns 1 if the caller holds the job, and otherwise 0. */
  async extendLock(token: string, duration: number): Promise<number> {
    const data = await this.#home.data()
    const entry = await data.find(this.id)
    if (entry === undefined || lockError(entry, 'extendLock', token, this.#hold)) return 0
    data.holds.get(this.id)?.extend(checkMs('duration', duration))
    return 1
  }

  /** Delays an active job until `timestamp`. The processor must then throw a `DelayedError`. */
  async moveToDelayed(timestamp: number, token?: string): Promise<void> {
    checkMs('timestamp', timestamp)
    await this.#leaveActive('moveToDelayed', token, 'delayed', (entry, { nowMs }) => {
      this.delay = Math.max(0, timestamp - nowMs)
      refund(entry).toDelayed(nowMs + this.delay, this.delay)
    })
  }

  /**
   * Moves an active job back to waiting. The processor must then throw a `WaitingError`. Returns the
   * remaining rate-limit time in milliseconds.
   */
  async moveToWait(token?: string): Promise<number> {
    await this.#leaveActive('moveJobFromActiveToWait', token, 'waiting', (entry) =>
      refund(entry).toWaiting('front'),
    )
    return (await (await this.#home.data()).link.status()).heldForMs
  }

  /**
   * Makes an active job wait for its children. If it returns true, the processor must throw a
   * `WaitingChildrenError`.
   */
  moveToWaitingChildren(
    token: string,
    { child }: { readonly child?: JobsOptions['parent'] } = {},
  ): Promise<boolean> {
    const only = child && { queue: queueOf(child.queue), id: child.id }
    return this.#leaveActive('moveToWaitingChildren', token, 'waiting-children', (entry, edit) =>
      awaitChildren(edit, entry, only),
    )
  }

  /** Completes an active job. Unlike BullMQ, it never fetches the next job, and resolves with an empty array. */
  moveToCompleted(returnValue: ReturnType, token: string, _fetchNext = true): Promise<Any> {
    return this.#traced('complete', async () => {
      const data = await this.#home.data()
      const result = data.json('result', returnValue)
      const kept = keptBy(this.opts.removeOnComplete ?? this.#home.opts.removeOnComplete)
      const { nowMs } = data
      // Old jobs are trimmed in the same request if possible, and otherwise afterwards.
      let trimmed = Promise.resolve(false)
      const move: Change<void> = (entry, edit) => complete(edit, entry, result, kept.count !== 0)
      await this.#leaveActive('moveToFinished', token, 'completed', move, () => {
        if (needsTrim(kept)) trimmed = data.trims.completed.keepWithEnd(kept)
      })
      this.returnvalue = returnValue
      this.attemptsMade += 1
      await this.#afterFinish(data, 'completed', (await trimmed) ? {} : kept, nowMs)
      return []
    })
  }

  /** Fails the current attempt. The job is retried if it has attempts left. */
  async moveToFailed(error: Error, token: string, _fetchNext = false): Promise<Any> {
    const data = await this.#home.data()
    this.failedReason = error.message
    const failed = await failureOf(data.world, this, error, this.#home.opts.settings?.backoffStrategy)
    const kept = keptBy(this.opts.removeOnFail ?? this.#home.opts.removeOnFail)
    // A negative delay means no retry, and 0 a retry at once.
    const { delayMs } = failed
    const { nowMs } = data
    const retryKind = delayMs > 0 ? 'delay' : 'retry'
    const operation = delayMs < 0 ? 'fail' : retryKind
    if (delayMs === 0) data.promoteDueJobs()
    const [call, state] = failedMoves[operation]
    await this.#traced(operation, () =>
      this.#leaveActive(call, token, state, (entry, edit) => fail(edit, entry, failed, kept.count !== 0)),
    )
    this.failedReason = failed.failure.message
    this.stacktrace = failed.stacktrace
    this.attemptsMade += 1
    if (delayMs > 0) this.delay = delayMs
    if (delayMs < 0) await this.#afterFinish(data, 'failed', kept, nowMs)
    return []
  }

  /** Resolves with the job's result. Rejects if the job fails, and after `ttl` milliseconds. */
  async waitUntilFinished(queueEvents: FinishedEvents, ttl?: number): Promise<ReturnType> {
    return (await resultOf(this.#home, this, queueEvents, ttl)) as ReturnType
  }

  /** Returns the results of the job's children, keyed by `<prefix>:<queue>:<id>`. */
  getChildrenValues<Value = Any>(): Promise<Record<string, Value>> {
    return this.#outcomes('processed')
  }

  /** Returns the error messages of children whose failure was ignored. */
  getIgnoredChildrenFailures(): Promise<Record<string, string>> {
    return this.#outcomes('ignored')
  }

  /** Returns the failure reasons of ignored children, by job key. */
  getFailedChildrenValues(): Promise<Record<string, string>> {
    return this.#outcomes('ignored')
  }

  /** Lists the job's children by outcome. */
  getDependencies(pages: DependenciesOpts = {}): Promise<Dependencies> {
    return this.#run((edit, place) => dependenciesOf(edit, place, pages))
  }

  /** Counts the job's children by outcome. */
  getDependenciesCount(
    kinds: Partial<Record<DependencyKind, boolean>> = {},
  ): Promise<Record<DependencyKind, number>> {
    return this.#run((edit, place) => dependencyCounts(edit, place, kinds))
  }

  async #outcomes<T>(outcome: 'processed' | 'ignored'): Promise<Record<string, T>> {
    const outcomes = await this.#run((edit, place) => outcomesOf(edit, place, outcome))
    return Object.fromEntries(outcomes) as Record<string, T>
  }

  async #run<T>(work: (edit: Edit, place: JobPlace) => Promise<T>): Promise<T> {
    const { editor, name } = await this.#home.data()
    return await editor.run((edit) => work(edit, { queue: name, id: this.id }))
  }

  async #edit<T>(call: string, change: Change<T>): Promise<T> {
    return await (await this.#home.data()).editJob(this.id, call, change, { lane: sharedLane(this.opts) })
  }

  #editIn(state: JobState, call: string, change: Change<unknown>): Promise<unknown> {
    return this.#edit(call, (entry, edit) => {
      if (entry.bullState !== state) throw jobErrors.notIn(state, this.id, call)
      return change(entry, edit)
    })
  }

  /** Throws if this job object's processor has lost the job, so that it cannot overwrite its successor's work. */
  #refuseIfLost(entry: Entry, call: string): void {
    const error = this.#hold?.hasMoved === false ? lockError(entry, call, '', this.#hold) : undefined
    if (error !== undefined) throw error
  }

  /** Takes the job out of the state `active`. Resolves with false if `move` has left it there. */
  async #leaveActive(
    call: string,
    token: string | undefined,
    state: string,
    move: Change<unknown>,
    beforeEnd?: () => void,
  ): Promise<boolean> {
    const data = await this.#home.data()
    const hold = this.#hold ?? data.holds.get(this.id)
    const change: Change<boolean> = async (entry, edit) => {
      const error = lockError(entry, call, token ?? anyToken, this.#hold)
      if (error !== undefined) throw error
      const { note, stored } = entry
      note.processedOn = stored?.atMs
      note.processedBy = this.processedBy
      // Without `ifDelivery`, the worker would be notified that its job was taken away.
      await move(entry.set({ ifDelivery: hold && stored?.delivery }), edit)
      return entry.state !== 'active'
    }
    const beforeCommit = (): void => {
      beforeEnd?.()
      hold?.beforeEnd()
    }
    const options = { lane: sharedLane(this.opts), beforeCommit }
    const write = (): Promise<boolean> => data.editJob(this.id, call, change, options)
    const hasLeft = await (hold?.store(write) ?? write())
    if (hasLeft) meterAttempt(this.#home, this.name, state, data.nowMs - (this.processedOn ?? data.nowMs))
    return hasLeft
  }

  /** Updates the metrics and trims old jobs. The outcome is already stored, so a failure here does not fail the job. */
  async #afterFinish(data: QueueData, state: 'completed' | 'failed', kept: KeepJobs, atMs: number) {
    const maxPoints = this.#home.opts.metrics?.maxDataPoints
    this.finishedOn = atMs
    try {
      if (maxPoints) await countEnd(data, state, atMs, maxPoints)
      if (needsTrim(kept)) await data.trims[state].keep(kept)
    } catch (error) {
      this.#home.emit('error', error)
    }
  }

  #traced<T>(operation: string, work: () => Promise<T>): Promise<T> {
    return traced(this.#home, { operation, attributes: { 'job.name': this.name, 'job.id': this.id } }, work)
  }
}

/** A count of 0 needs no trim, because such a job is removed as it ends. */
const needsTrim = ({ count, age }: KeepJobs): boolean => count !== 0 && (count ?? age) !== undefined

/** For each result of a failed attempt: BullMQ's name for the call in errors, and the state in metrics. */
const failedMoves = {
  fail: ['moveToFinished', 'failed'],
  delay: ['moveToDelayed', 'delayed'],
  retry: ['retryJob', 'retried'],
} as const

/** Checks and encodes a job. If other records will name it, it needs its id beforehand, and so gets a UUID. */
export function newJob(queue: QueueData, { name, data = {}, opts = {} }: BulkJob<unknown>): NewJob {
  checkJobOptions(opts)
  const text = queue.json('data', data)
  if (opts.sizeLimit && Buffer.byteLength(text) > opts.sizeLimit)
    throw refusal('too-large', `The size of job ${name} exceeds the limit ${opts.sizeLimit} bytes`)
  let id = opts.jobId ? String(opts.jobId as string | number) : ''
  if (!opts.jobId && sharedLane(opts) !== undefined) id = queue.ids.v7()
  return { queue: queue.name, id, name, data: text, opts }
}
