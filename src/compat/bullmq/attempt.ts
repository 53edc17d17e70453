import { errorText } from '../../core/base/error-text.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { resultJson } from '../../core/contracts/values.ts'
import type { Delivery } from '../../blocks/queues/delivery.ts'
import type { Any } from './any.ts'
import { Job, type JobAtWork, type JobHome } from './job.ts'
import { endedChild, JobChildren } from './job-children.ts'
import { backoffOf, type KeepJobs, type Kept, keptBy } from './job-options.ts'
import type { QueueData } from './queue-data.ts'
import type { BullHeader, ParentLink, StoredJob } from './stored-job.ts'

export type BackoffStrategy = (
  attemptsMade: number,
  type?: string,
  error?: Error,
  job?: Job,
) => number | Promise<number>

export interface AttemptOptions {
  readonly removeOnComplete?: KeepJobs | undefined
  readonly removeOnFail?: KeepJobs | undefined
  readonly backoffStrategy?: BackoffStrategy | undefined
}

/** What becomes of a job whose processor did not return a result. `later` is no attempt. */
export type Verdict =
  | { readonly next: 'dead'; readonly error: Error }
  | { readonly next: 'retry' | 'later'; readonly delayMs: number }

/** One delivery of a job to a worker: what BullMQ has happen at its end, in terms of Althing's queue. */
export class Attempt implements JobAtWork {
  readonly job: Job
  hasLogged = false
  readonly #data: QueueData
  readonly #delivery: Delivery
  readonly #options: AttemptOptions
  readonly #header: BullHeader
  readonly #place: ParentLink
  #delayedUntil: number | undefined
  #isFinal = false

  constructor(
    home: JobHome,
    data: QueueData,
    delivery: Delivery,
    options: AttemptOptions,
    byHand?: Pick<JobAtWork, 'complete' | 'fail'>,
  ) {
    this.#data = data
    this.#delivery = delivery
    this.#options = options
    this.#header = delivery.header as BullHeader
    this.#place = { queue: home.name, id: delivery.id }
    const stored: StoredJob = {
      id: delivery.id,
      state: 'active',
      header: this.#header,
      data: delivery.data,
      attemptsMade: delivery.attempt - 1,
      processedOn: data.clock.wallMs(),
    }
    this.job = new Job(home, stored, Object.assign(this, byHand))
    this.job.attemptsStarted = delivery.attempt
  }

  /** A child failed that was to take this job with it. */
  get inheritedFailure(): string | undefined {
    return this.#header.bullmq?.failure
  }

  progress(value: unknown): Promise<void> {
    return this.#delivery.progress(value)
  }

  update(data: unknown): Promise<void> {
    return this.#delivery.update(data)
  }

  delayUntil(timestamp: number): void {
    if (!Number.isFinite(timestamp)) throw invalidArgument('timestamp', timestamp, 'a time in milliseconds')
    this.#delayedUntil = timestamp
  }

  /** The processor has returned: the writes that go with the end of the job. Throws what JSON cannot hold. */
  completed(result: unknown): void {
    const text = resultJson('result', result)
    const { job } = this
    job.returnvalue = result as Any
    job.attemptsMade = this.#delivery.attempt
    job.finishedOn = this.#data.clock.wallMs()
    const { parent, hasChildren } = this.#header.bullmq ?? {}
    const { writer } = this.#data
    // Most jobs leave nothing, and only writes of single keys share a transaction.
    const leavesKeys = hasChildren === true || this.hasLogged || job.attemptsMade > 1
    const left = leavesKeys ? writer.belongingsRemoval(job.id) : []
    const kept = this.#keptCompleted.count === 0 ? left : writer.keeping(this.#asStored(job.finishedOn))
    const told = parent === undefined ? [] : endedChild(parent, this.#place, text)
    if (kept.length + told.length > 0) this.#delivery.atEnd([...kept, ...told])
  }

  /** The processor has thrown. */
  async failed(error: Error): Promise<Verdict> {
    const { job } = this
    const nowMs = this.#data.clock.wallMs()
    job.failedReason = error.message
    if (error.stack !== undefined) job.stacktrace = [...job.stacktrace, error.stack]
    const { attempt } = this.#delivery
    job.attemptsMade = attempt
    const isLast = error.name === 'UnrecoverableError' || attempt >= (this.#header.attemptsMax ?? Infinity)
    try {
      const delayMs = isLast ? -1 : await this.#pauseMs(attempt, error)
      if (delayMs >= 0) return { next: 'retry', delayMs }
    } catch (wrong) {
      logUserError(this.#data.world, 'error', 'the backoff strategy failed', wrong, {
        queue: this.#place.queue,
        job: job.id,
      })
      // Without a pause there can be no next attempt.
      job.failedReason = `${error.message}; ${errorText(wrong)}`
    }
    this.#isFinal = true
    job.finishedOn = nowMs
    return { next: 'dead', error: job.failedReason === error.message ? error : new Error(job.failedReason) }
  }

  /** Where `moveToDelayed` was called. */
  get delayed(): Verdict | undefined {
    const at = this.#delayedUntil
    return at === undefined
      ? undefined
      : { next: 'later', delayMs: Math.max(0, at - this.#data.clock.wallMs()) }
  }

  /** What else follows, once the store has its end. */
  async tidyCompleted(): Promise<void> {
    const { parent } = this.#header.bullmq ?? {}
    if (parent !== undefined) await this.#parentJobs(parent).release(parent.id)
    const kept = this.#keptCompleted
    if (kept.count > 0) await this.#data.trims.completed(kept)
  }

  async tidyFailed(): Promise<void> {
    if (!this.#isFinal) return
    const { parent } = this.#header.bullmq ?? {}
    if (parent !== undefined)
      await this.#parentJobs(parent).childFailed(parent.id, this.#place, { header: this.#header })
    const kept = keptBy(this.job.opts.removeOnFail ?? this.#options.removeOnFail)
    if (kept.count > 0) return await this.#data.trims.failed(kept)
    const dead = await this.#data.finder.find(this.#delivery.id)
    if (dead?.state === 'failed') await this.#data.writer.remove(dead)
  }

  get #keptCompleted(): Kept {
    return keptBy(this.job.opts.removeOnComplete ?? this.#options.removeOnComplete)
  }

  #asStored(finishedOn: number): StoredJob & { readonly finishedOn: number } {
    const { progress, returnvalue, attemptsMade, processedOn } = this.job
    return {
      id: this.#delivery.id,
      state: 'completed',
      header: this.#header,
      data: this.#delivery.data,
      attemptsMade,
      progress,
      returnvalue: returnvalue as unknown,
      processedOn,
      finishedOn,
    }
  }

  /** Before the next attempt; negative: there is to be none. */
  async #pauseMs(attemptsMade: number, error: Error): Promise<number> {
    const backoff = backoffOf(this.job.opts)
    if (backoff === undefined) return 0
    const { type, delay = 0, jitter = 0 } = backoff
    if (type !== 'fixed' && type !== 'exponential') {
      const strategy = this.#options.backoffStrategy
      if (strategy === undefined)
        throw invalidArgument(
          'backoff.type',
          type,
          'fixed, exponential, or known to settings.backoffStrategy',
        )
      return await strategy(attemptsMade, type, error, this.job)
    }
    const wholeMs = type === 'fixed' ? delay : delay * 2 ** (attemptsMade - 1)
    return Math.round(wholeMs * (1 - jitter * this.#data.world.random.float()))
  }

  #parentJobs({ queue }: ParentLink): JobChildren {
    return new JobChildren(this.#data.althing.raw, queue)
  }
}
