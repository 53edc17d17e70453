import { AlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Any } from './any.ts'
import { lacking, refuseMethods } from './lacking.ts'
import { jobKey } from './job-children.ts'
import { backoffOf, type JobsOptions } from './job-options.ts'
import type { QueueData } from './queue-data.ts'
import type { JobState, StoredJob } from './stored-job.ts'

export type JobProgress = string | boolean | number | object

/** The queue or worker that a job was got from. */
export interface JobHome {
  readonly name: string
  data(): Promise<QueueData>
  emit(event: 'progress' | 'removed', ...values: unknown[]): boolean
}

/** A job at work, as its worker sees it. */
export interface JobAtWork {
  progress(value: unknown): Promise<void>
  update(data: unknown): Promise<void>
  delayUntil(timestamp: number): void
  hasLogged: boolean
  /** Where it was fetched by hand. */
  complete?(result: unknown): Promise<void>
  fail?(error: Error): Promise<void>
}

interface FinishedEvents {
  waitUntilReady(): Promise<unknown>
  on(event: string, listener: (event: Any) => void): unknown
  off(event: string, listener: (event: Any) => void): unknown
}

export class Job<DataType = Any, ReturnType = Any, NameType extends string = string> {
  readonly id: string
  readonly name: NameType
  data: DataType
  readonly opts: JobsOptions
  progress: JobProgress = 0
  returnvalue: ReturnType
  /** Of the last attempt that failed. */
  stacktrace: string[]
  delay: number
  priority: number
  readonly timestamp: number
  attemptsStarted: number
  /** Attempts that have ended. */
  attemptsMade: number
  failedReason: string | undefined
  finishedOn: number | undefined
  processedOn: number | undefined
  processedBy: string | undefined
  readonly parent: { readonly id: string; readonly queueKey: string } | undefined
  readonly parentKey: string | undefined
  /** The id of the scheduler that added it. */
  readonly repeatJobKey: string | undefined
  readonly queueName: string
  readonly #home: JobHome
  readonly #atWork: JobAtWork | undefined

  static {
    refuseMethods(
      this,
      'moveToWait moveToWaitingChildren extendLock removeChildDependency removeUnprocessedChildren removeDeduplicationKey ' +
        'getIgnoredChildrenFailures getFailedChildrenValues getDependencies addJob asJSON asJSONSandbox toFlowEntry',
    )
  }

  /** Jobs come from `queue.add`, `queue.getJob` and the worker. */
  constructor(home: JobHome, stored: StoredJob, atWork?: JobAtWork) {
    const { header, attemptsMade, stack } = stored
    const { opts = {}, parent, scheduler } = header.bullmq ?? {}
    this.#home = home
    this.#atWork = atWork
    this.id = stored.id
    this.name = (header.type ?? '') as NameType
    this.queueName = home.name
    this.data = stored.data as DataType
    const backoff = backoffOf(opts)
    this.opts = { attempts: 0, ...opts, ...(backoff === undefined ? {} : { backoff }) }
    this.progress = (stored.progress as JobProgress | undefined) ?? 0
    this.returnvalue = (stored.returnvalue ?? null) as ReturnType
    this.stacktrace = stack === undefined ? [] : [stack]
    this.delay = stored.delay ?? Math.max(0, (header.notBeforeMs ?? 0) - header.atMs)
    this.priority = -(header.priority ?? 0) || 0
    this.timestamp = header.atMs
    this.attemptsMade = attemptsMade
    this.attemptsStarted = attemptsMade
    this.failedReason = stored.failedReason
    this.finishedOn = stored.finishedOn
    this.processedOn = stored.processedOn
    this.processedBy = stored.processedBy
    this.repeatJobKey = scheduler
    this.parent = parent && { id: parent.id, queueKey: `bull:${parent.queue}` }
    this.parentKey = parent && jobKey(parent)
  }

  static async fromId<T = Any, R = Any, N extends string = string>(
    queue: JobHome,
    id: string,
  ): Promise<Job<T, R, N> | undefined> {
    const stored = await (await queue.data()).finder.find(id)
    return stored && new Job<T, R, N>(queue, stored)
  }

  get prefix(): string {
    return 'bull'
  }

  get queueQualifiedName(): string {
    return `bull:${this.queueName}`
  }

  async updateProgress(progress: JobProgress): Promise<void> {
    this.progress = progress
    if (this.#atWork !== undefined) await this.#atWork.progress(progress)
    else await this.#data().then(({ writer }) => writer.progress(this.id, progress))
    this.#home.emit('progress', this, progress)
  }

  async updateData(data: DataType): Promise<void> {
    this.data = data
    if (this.#atWork !== undefined) await this.#atWork.update(data)
    else await this.#data().then(({ writer }) => writer.update(this.id, data))
  }

  /** Returns how many rows there are. */
  async log(row: string): Promise<number> {
    if (this.#atWork !== undefined) this.#atWork.hasLogged = true
    const { logs } = await this.#data()
    return await logs.add(this.id, row, this.opts.keepLogs)
  }

  async clearLogs(keepLogs = 0): Promise<void> {
    const { logs } = await this.#data()
    await logs.trim(this.id, keepLogs)
  }

  async getState(): Promise<JobState | 'unknown'> {
    return (await this.#stored())?.state ?? 'unknown'
  }

  async isCompleted(): Promise<boolean> {
    return await this.#is('completed')
  }

  async isFailed(): Promise<boolean> {
    return await this.#is('failed')
  }

  async isDelayed(): Promise<boolean> {
    return await this.#is('delayed')
  }

  async isActive(): Promise<boolean> {
    return await this.#is('active')
  }

  async isWaiting(): Promise<boolean> {
    return await this.#is('waiting')
  }

  async isWaitingChildren(): Promise<boolean> {
    return await this.#is('waiting-children')
  }

  /** Throws for a job at work, or with a child at work. */
  async remove(): Promise<void> {
    const stored = await this.#stored()
    if (stored === undefined) return
    if (!(await (await this.#data()).remove(stored)))
      throw new Error(`Job ${this.id} could not be removed because it is at work`)
    this.#home.emit('removed', this)
  }

  /** Has an ended job done again. */
  async retry(
    state: 'completed' | 'failed' = 'failed',
    { resetAttemptsMade = false }: { readonly resetAttemptsMade?: boolean } = {},
  ): Promise<void> {
    const { writer } = await this.#data()
    await writer.retry(await this.#storedAs(state, 'retry'), resetAttemptsMade)
    this.failedReason = undefined
    this.finishedOn = undefined
    this.processedOn = undefined
    this.returnvalue = null as ReturnType
    if (resetAttemptsMade) this.attemptsMade = 0
  }

  /** Has a delayed job start now. */
  async promote(): Promise<void> {
    const { writer } = await this.#data()
    await writer.reschedule(await this.#storedAs('delayed', 'promote'), {
      delayMs: undefined,
      notBeforeMs: undefined,
    })
    this.delay = 0
  }

  async changeDelay(delay: number): Promise<void> {
    const { writer, clock } = await this.#data()
    const notBeforeMs = clock.wallMs() + delay
    await writer.reschedule(await this.#storedAs('delayed', 'changeDelay'), { delayMs: delay, notBeforeMs })
    this.delay = delay
  }

  async changePriority({
    priority = 0,
    lifo,
  }: {
    readonly priority?: number
    readonly lifo?: boolean
  }): Promise<void> {
    if (lifo === true) throw lacking('the option lifo of changePriority')
    const { writer } = await this.#data()
    const stored = await this.#stored()
    if (stored === undefined || !['waiting', 'prioritized', 'delayed'].includes(stored.state))
      throw new Error(`Job ${this.id} does not wait. changePriority`)
    await writer.reschedule(stored, { priority: priority === 0 ? undefined : -priority })
    this.priority = priority
  }

  /** To be called by the processor, which then throws a {@link DelayedError}. */
  moveToDelayed(timestamp: number, _token?: string): Promise<void> {
    if (this.#atWork === undefined)
      throw lacking('job.moveToDelayed() outside of the processor', 'use changeDelay()')
    this.#atWork.delayUntil(timestamp)
    return Promise.resolve()
  }

  /** Of a job that `worker.getNextJob()` gave. */
  async moveToCompleted(returnValue: ReturnType, _token: string, _fetchNext = true): Promise<void> {
    if (this.#atWork?.complete === undefined)
      throw lacking('job.moveToCompleted() where getNextJob() did not give it')
    await this.#atWork.complete(returnValue)
  }

  /** Of a job that `worker.getNextJob()` gave. */
  async moveToFailed(error: Error, _token: string, _fetchNext = false): Promise<void> {
    if (this.#atWork?.fail === undefined)
      throw lacking('job.moveToFailed() where getNextJob() did not give it')
    await this.#atWork.fail(error)
  }

  /** What the job returned, once it has. Rejects with the reason where it has failed, and after `ttl` milliseconds. */
  async waitUntilFinished(queueEvents: FinishedEvents, ttl?: number): Promise<ReturnType> {
    const { finder, core, world } = await this.#data()
    const ending = new AbortController()
    const finished = new Promise<ReturnType>((resolve, reject) => {
      const onCompleted = (event: { returnvalue: ReturnType }): void => resolve(event.returnvalue)
      const onFailed = (event: { failedReason: string }): void => reject(new Error(event.failedReason))
      queueEvents.on(`completed:${this.id}`, onCompleted)
      queueEvents.on(`failed:${this.id}`, onFailed)
      ending.signal.addEventListener('abort', () => {
        queueEvents.off(`completed:${this.id}`, onCompleted)
        queueEvents.off(`failed:${this.id}`, onFailed)
      })
    })
    // It may lose the race below.
    finished.catch(() => {})
    try {
      await queueEvents.waitUntilReady()
      const stored = await finder.find(this.id)
      if (stored?.state === 'completed') return stored.returnvalue as ReturnType
      if (stored?.state === 'failed') throw new Error(stored.failedReason)
      if (stored === undefined) return (await core.result(this.id)) as ReturnType
      return await Promise.race(
        ttl === undefined ? [finished] : [finished, this.#late(world, ttl, ending.signal)],
      )
    } finally {
      ending.abort()
    }
  }

  async #late(world: World, ttl: number, signal: AbortSignal): Promise<never> {
    await pause(world, ttl, signal, true)
    throw new AlthingError(
      'timeout',
      `Job wait ${this.name} timed out before finishing, after ${ttl}ms (id=${this.id})`,
    )
  }

  /** What its children returned, by `bull:QUEUE:ID`. */
  async getChildrenValues<Value = Any>(): Promise<Record<string, Value>> {
    const { children } = await this.#data()
    return (await children.results(this.id)) as Record<string, Value>
  }

  /** How many children have ended, and how many have not. */
  async getDependenciesCount(): Promise<{ processed: number; unprocessed: number }> {
    const { children } = await this.#data()
    return await children.counts(this.id)
  }

  toJSON(): object {
    return Object.fromEntries(Object.entries(this))
  }

  #data(): Promise<QueueData> {
    return this.#home.data()
  }

  async #stored(): Promise<StoredJob | undefined> {
    return await (await this.#data()).finder.find(this.id)
  }

  async #storedAs(state: JobState, call: string): Promise<StoredJob> {
    const stored = await this.#stored()
    if (stored === undefined) throw new Error(`Missing key for job ${this.id}. ${call}`)
    if (stored.state !== state) throw new Error(`Job ${this.id} is not in the ${state} state. ${call}`)
    return stored
  }

  async #is(state: JobState): Promise<boolean> {
    return (await this.getState()) === state
  }
}
