import { detached } from '../../core/base/async-context.ts'
import { errorText } from '../../core/base/error-text.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Delivery } from '../../blocks/queues/delivery.ts'
import { reject, retryAfter } from '../../blocks/queues/job-errors.ts'
import { queueEvents } from '../../blocks/queues/queue-events.ts'
import type { Queue as CoreQueue } from '../../blocks/queues/queue.ts'
import type { JobWorker } from '../../blocks/queues/worker.ts'
import type { Any } from './any.ts'
import { Attempt, type AttemptOptions, type BackoffStrategy, type Verdict } from './attempt.ts'
import { DelayedError, UnrecoverableError } from './errors.ts'
import type { Job } from './job.ts'
import type { KeepJobs } from './job-options.ts'
import { lacking, refuseMethods, refuseUnknown } from './lacking.ts'
import { QueueBase, type QueueBaseOptions } from './queue-base.ts'
import type { QueueData } from './queue-data.ts'

export type Processor<DataType = Any, ResultType = Any, NameType extends string = string> = (
  job: Job<DataType, ResultType, NameType>,
  token?: string,
  /** Fires when the job was removed, or went to another worker. */
  signal?: AbortSignal,
) => Promise<ResultType>

export interface WorkerOptions extends QueueBaseOptions {
  /** Jobs at a time in this worker. Default 1. */
  readonly concurrency?: number
  /** Jobs started in so many milliseconds, over all workers of the queue. */
  readonly limiter?: { readonly max: number; readonly duration: number }
  /** Default true. */
  readonly autorun?: boolean
  readonly removeOnComplete?: KeepJobs
  readonly removeOnFail?: KeepJobs
  readonly settings?: { readonly backoffStrategy?: BackoffStrategy }
}

const known = [
  ...['connection', 'concurrency', 'limiter', 'autorun', 'removeOnComplete', 'removeOnFail', 'settings'],
]
const sweepMs = 30_000

/** Has `processor` do the jobs of a queue. */
export class Worker<DataType = Any, ResultType = Any, NameType extends string = string> extends QueueBase {
  readonly opts: WorkerOptions
  readonly #processor: Processor<DataType, ResultType, NameType> | undefined
  readonly #attemptOptions: AttemptOptions
  #concurrency: number
  #worker: JobWorker | undefined
  #byHand: CoreQueue | undefined
  #running: Promise<void> | undefined
  #isPaused = false
  #isForced = false
  /** What follows the ends of jobs. */
  readonly #following = new Set<Promise<void>>()
  #active = 0

  static {
    refuseMethods(
      this,
      'cancelJob cancelAllJobs extendJobLocks rateLimit startStalledCheckTimer processJob delay',
    )
  }

  static RateLimitError(): Error {
    throw lacking('Worker.RateLimitError()', 'use the option limiter')
  }

  constructor(
    name: string,
    processor: Processor<DataType, ResultType, NameType> | null | undefined,
    options: WorkerOptions,
  ) {
    super(name, options?.connection)
    if (typeof processor === 'string' || processor instanceof URL)
      throw lacking('a processor in a file of its own', 'pass a function')
    refuseUnknown('Worker', options, known)
    refuseUnknown('Worker: settings', options.settings ?? {}, ['backoffStrategy'])
    const { concurrency = 1, removeOnComplete, removeOnFail, settings, autorun = true } = options
    this.opts = options
    this.on('newListener', (event: string) => {
      if (event === 'stalled' && this.listenerCount(event) === 0)
        detached(() => this.#followStalled()).catch((error: unknown) => this.report(error))
    })
    this.#processor = processor ?? undefined
    this.#concurrency = wholeNumber('concurrency', concurrency, 1, 10_000)
    this.#attemptOptions = { removeOnComplete, removeOnFail, backoffStrategy: settings?.backoffStrategy }
    if (processor !== undefined && processor !== null && autorun)
      this.run().catch((error: unknown) => this.report(error))
  }

  get concurrency(): number {
    return this.#concurrency
  }

  set concurrency(concurrency: number) {
    this.#concurrency = wholeNumber('concurrency', concurrency, 1, 10_000)
    this.#allow().catch((error: unknown) => this.report(error))
  }

  /** Resolves when the worker is closed. */
  run(): Promise<void> {
    if (this.#processor === undefined) return Promise.reject(new Error('No process function is defined.'))
    if (this.#running !== undefined) return Promise.reject(new Error('Worker is already running.'))
    this.#running = detached(() => this.#run())
    return this.#running
  }

  isRunning(): boolean {
    return this.#running !== undefined && !this.closingSignal.aborted
  }

  isPaused(): boolean {
    return this.#isPaused
  }

  /** Takes no more jobs in this worker. Resolves when those at work are done, unless it is not to wait. */
  async pause(doNotWaitActive = false): Promise<void> {
    if (this.#isPaused) return
    this.#isPaused = true
    await this.#allow()
    const { world } = await this.data()
    while (!doNotWaitActive && this.#active > 0) await pause(world, 10, this.closingSignal)
    this.emit('paused')
  }

  async resume(): Promise<void> {
    if (!this.#isPaused) return
    this.#isPaused = false
    await this.#allow()
    this.emit('resumed')
  }

  /** Takes no more jobs, and resolves when those at work are done; with `force`, at once: they go to other workers. */
  override close(force = false): Promise<void> {
    this.#isForced ||= force
    return super.close()
  }

  /** For programs that end their jobs by hand, with `job.moveToCompleted` and `job.moveToFailed`. */
  async getNextJob(
    _token: string,
    { block = true }: { readonly block?: boolean } = {},
  ): Promise<Job<DataType, ResultType, NameType> | undefined> {
    const data = await this.data()
    this.#byHand ??= this.#open(data)
    const received = await this.#byHand.receive({
      signal: this.closingSignal,
      ...(block ? {} : { timeout: 100 }),
    })
    if (received === undefined) return undefined
    const attempt = new Attempt(this, data, received, this.#attemptOptions, {
      complete: async (result) => {
        attempt.completed(result)
        await received.ack(result)
        await this.#afterCompletion(attempt)
      },
      fail: async (error) => {
        const verdict = await attempt.failed(error)
        if (verdict.next === 'dead') await received.reject(verdict.error)
        else await received.nack(error, { delay: verdict.delayMs })
        await this.#afterFailure(attempt, error)
      },
    })
    return attempt.job as Job<Any, Any, NameType>
  }

  protected override async end(): Promise<void> {
    if (this.#isForced) await this.#worker?.close()
    else await this.#worker?.drain()
    await this.#byHand?.close()
    await Promise.allSettled([...this.#following])
  }

  #open({ althing }: QueueData): CoreQueue {
    const { limiter } = this.opts
    const rate = limiter && { max: limiter.max, per: limiter.duration }
    return althing.queues.open(this.name, rate === undefined ? {} : { rate })
  }

  async #run(): Promise<void> {
    const data = await this.dataWhenever()
    if (this.closing !== undefined) return
    this.#worker = this.#open(data).process((delivery) => this.#process(data, delivery), {
      concurrency: this.#concurrency,
    })
    if (this.#isPaused) await this.#allow()
    this.emit('ready')
    void this.#emitIfDrained(data)
    while (!this.closingSignal.aborted) {
      await data.children.releaseAll().catch((error: unknown) => this.report(error))
      await data.duplicates.sweep().catch((error: unknown) => {
        if (this.closing === undefined) this.report(error)
      })
      await pause(data.world, sweepMs, this.closingSignal)
    }
  }

  async #allow(): Promise<void> {
    await this.#worker?.setConcurrency(this.#isPaused ? 0 : this.#concurrency)
  }

  async #process(data: QueueData, delivery: Delivery): Promise<unknown> {
    const attempt = new Attempt(this, data, delivery, this.#attemptOptions)
    const job = attempt.job as Job<Any, Any, NameType>
    this.#active += 1
    this.emit('active', job, 'waiting')
    try {
      if (attempt.inheritedFailure !== undefined) throw new UnrecoverableError(attempt.inheritedFailure)
      const result: unknown = await this.#processor?.(job, delivery.fence.key, delivery.signal)
      if (attempt.delayed !== undefined) throw new DelayedError()
      attempt.completed(result)
      this.#settle(data, delivery, () => this.#afterCompletion(attempt))
      return result
    } catch (thrown) {
      const error = thrown instanceof Error ? thrown : new Error(errorText(thrown))
      const verdict = attempt.delayed ?? (await attempt.failed(error))
      this.#settle(data, delivery, () =>
        verdict.next === 'later' ? Promise.resolve() : this.#afterFailure(attempt, error),
      )
      throw asWished(error, verdict)
    }
  }

  /** What follows once the store has the end of the job. */
  #settle(data: QueueData, { settled }: Delivery, next: () => Promise<void>): void {
    const follow = async (): Promise<void> => {
      try {
        await settled
        await next()
      } catch (error) {
        if (!isAlthingError(error, 'closed')) this.report(error)
      } finally {
        this.#active -= 1
        await this.#emitIfDrained(data)
      }
    }
    const following = follow()
    this.#following.add(following)
    void following.finally(() => this.#following.delete(following))
  }

  async #afterCompletion(attempt: Attempt): Promise<void> {
    const { job } = attempt
    await attempt.tidyCompleted()
    this.emit('completed', job, job.returnvalue, 'active')
  }

  async #afterFailure(attempt: Attempt, error: Error): Promise<void> {
    await attempt.tidyFailed()
    this.emit('failed', attempt.job, error, 'active')
  }

  async #emitIfDrained({ finder }: QueueData): Promise<void> {
    if (this.#active > 0 || this.listenerCount('drained') === 0 || this.closingSignal.aborted) return
    try {
      const { waiting, prioritized } = await finder.counts()
      if (waiting + prioritized === 0) this.emit('drained')
    } catch (error) {
      this.report(error)
    }
  }

  async #followStalled(): Promise<void> {
    const { althing } = await this.dataWhenever()
    for await (const event of queueEvents(althing.raw, this.name, { signal: this.closingSignal }))
      if (event.type === 'retrying' && event.failure.reason === 'worker-lost')
        this.emit('stalled', event.id, 'active')
  }
}

function asWished(error: Error, verdict: Verdict): Error {
  if (verdict.next === 'dead') return reject(verdict.error)
  return retryAfter(verdict.delayMs, error, { counts: verdict.next === 'retry' })
}
