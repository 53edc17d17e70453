import { inHandlerContext } from '../../core/block/handler-context.ts'
import { detached } from '../../core/base/async-context.ts'
import { errorText } from '../../core/base/error-text.ts'
import { exactJson } from '../../core/base/exact-json.ts'
import { withinTrace } from '../../core/block/call-scope.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { isAbortOf, logUserError } from '../../core/contracts/log-user-error.ts'
import { parseTraceparent } from '../../core/contracts/trace-context.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { handleTraced } from '../../core/messages/traced-handler.ts'
import { headerIn } from '../../blocks/queues/job-record.ts'
import type { Any } from './any.ts'
import type { Hold } from './storage/hold.ts'
import { RateLimitError, refuseMethods, UnrecoverableError } from './errors.ts'
import type { Job } from './job.ts'
import { holdQueue } from './storage/queue-limits.ts'
import { JobSource } from './job-source.ts'
import { ManualFetcher } from './manual-fetcher.ts'
import { QueueBase } from './queue-base.ts'
import { SandboxPool } from './sandbox/sandbox-pool.ts'
import { type Trace, traced } from './telemetry.ts'
import {
  checkedConcurrency,
  checkedWorkerOptions,
  workerOptionNames,
  type WorkerOptions,
} from './worker-options.ts'

/** Processes a job. Return to complete it, or throw to fail this attempt. */
export type Processor<DataType = Any, ResultType = Any, NameType extends string = string> = (
  job: Job<DataType, ResultType, NameType>,
  token?: string,
  /** Fires when the job is cancelled, removed, or lost to another worker. */
  signal?: AbortSignal,
) => Promise<ResultType>

/** A processor throws one of these after it has moved its job itself. */
const movedErrors = new Set(['DelayedError', 'WaitingError', 'WaitingChildrenError'])

/**
 * Runs the jobs of a queue. A processor given as a file runs in child processes or threads.
 *
 * @example
 * ```ts
 * import { Worker } from 'althing/bullmq'
 * const worker = new Worker('mail', async (job) => console.log(job.data), { connection: 'file:./data' })
 * worker.on('error', console.error)
 * ```
 */
export class Worker<
  DataType = Any,
  ResultType = Any,
  NameType extends string = string,
> extends QueueBase<WorkerOptions> {
  /** The worker's id. It is empty until the worker is ready. */
  id = ''
  readonly #processor: Processor<Any, unknown, Any> | undefined
  readonly #sandboxes: SandboxPool | undefined
  readonly #opened: Promise<unknown>
  /** `#source` supplies the processor with jobs, and `#fetcher` serves `getNextJob`. */
  #source: JobSource | undefined
  #fetcher: ManualFetcher | undefined
  /** Resolves when the outcome of the job that returned last is stored, and its event is emitted. */
  #lastEnd: Promise<unknown> | undefined
  #concurrency: number
  #run: PromiseWithResolvers<void> | undefined
  #isPaused = false
  #isForced = false
  #isDrained = false

  static {
    refuseMethods(this, 'extendJobLocks')
  }

  /** Creates the error that a processor throws after `queue.rateLimit()`. */
  static RateLimitError(): Error {
    return new RateLimitError()
  }

  constructor(
    name: string,
    processor: Processor<DataType, ResultType, NameType> | string | URL | null | undefined,
    options: WorkerOptions,
  ) {
    super(name, checkedWorkerOptions(options), workerOptionNames)
    this.#concurrency = checkedConcurrency(this.opts.concurrency as number)
    if (processor && typeof processor !== 'function') this.#sandboxes = new SandboxPool(processor, options)
    const { connection } = options
    const world = typeof connection === 'object' && 'raw' in connection ? connection.world : {}
    this.#processor =
      typeof processor === 'function'
        ? inHandlerContext(world, processor as Processor<Any, Any, Any>)
        : this.#sandboxes?.process
    this.#opened = detached(() => this.#open())
    const started = processor && this.opts.autorun ? this.run() : this.#opened
    started.catch((error: unknown) => this.report(error))
  }

  /** The maximum number of jobs that this worker runs at once. */
  get concurrency(): number {
    return this.#concurrency
  }

  set concurrency(concurrency: number) {
    this.#concurrency = checkedConcurrency(concurrency)
    this.#applyConcurrency()
  }

  /** Resolves once the connection is ready. */
  override async waitUntilReady(): Promise<void> {
    await this.data()
    await this.#opened
    await (this.#source ?? this.#fetcher?.source)?.joined.promise
  }

  /** Starts processing jobs, and resolves when the worker is closed or paused. */
  async run(): Promise<void> {
    if (this.#processor === undefined) throw new Error('No process function is defined.')
    if (this.isRunning()) throw new Error('Worker is already running.')
    if (this.#isPaused || this.closing !== undefined || this.#source?.loop.closing.aborted) return
    const run = Promise.withResolvers<void>()
    this.#run = run
    try {
      await this.#opened
      this.#applyConcurrency()
      await run.promise
    } finally {
      if (this.#run === run) this.#stop()
    }
  }

  /** Returns whether the worker is running. */
  isRunning(): boolean {
    return this.#run !== undefined
  }

  /** Returns whether the worker is paused. */
  isPaused(): boolean {
    return this.#isPaused
  }

  /** Stops this worker from taking jobs. Waits for its active jobs unless `doNotWaitActive` is true. */
  async pause(doNotWaitActive = false): Promise<void> {
    if (this.#isPaused) return
    this.#isPaused = true
    this.#applyConcurrency()
    const stopped = Promise.resolve(this.#source?.loop.slots.idle()).then(
      () => this.#isPaused && this.#stop(),
    )
    if (!doNotWaitActive) await stopped
    this.emit('paused')
  }

  /** Resumes a paused worker. */
  resume(): Promise<void> {
    const mayStart = !this.isRunning() && this.#processor !== undefined
    if (this.#isPaused || mayStart) {
      this.#isPaused = false
      if (mayStart) this.run().catch((error: unknown) => this.report(error))
      this.#applyConcurrency()
      this.emit('resumed')
    }
    return Promise.resolve()
  }

  /** Closes the worker after its active jobs finish. With `force`, it closes immediately and they stall. */
  override close(force = false): Promise<void> {
    this.#isForced ||= force
    return super.close()
  }

  /** Fetches a job for manual processing. Finish it with `job.moveToCompleted` or `job.moveToFailed`. */
  async getNextJob(
    token: string,
    { block = true }: { readonly block?: boolean } = {},
  ): Promise<Job<DataType, ResultType, NameType> | undefined> {
    const data = await this.data()
    if (this.#isPaused || this.closing !== undefined) return undefined
    this.#fetcher ??= new ManualFetcher(this, data)
    return (await this.#fetcher.next(token, block)) as Job<Any, Any, NameType> | undefined
  }

  /** Aborts the signal passed to the job's processor. Returns false if this worker is not running the job. */
  cancelJob(jobId: string, reason?: string): boolean {
    const hold = this.#source?.holds.get(jobId)
    if (hold === undefined || hold.hasReturned) return false
    hold.cancelling.abort(reason)
    return true
  }

  /** Fires the signals of all jobs that this worker is running. */
  cancelAllJobs(reason?: string): void {
    for (const id of this.#source?.holds.keys() ?? []) this.cancelJob(id, reason)
  }

  /** Stops all workers from starting jobs for this many milliseconds. */
  async rateLimit(expireTimeMs: number): Promise<void> {
    await holdQueue(await this.data(), expireTimeMs)
  }

  /** Exists for compatibility with BullMQ. Workers recover stalled jobs without this call. */
  startStalledCheckTimer(): Promise<void> {
    return this.waitUntilReady()
  }

  /** Waits for `milliseconds` (default 100), or until `controller` is aborted. */
  async delay(milliseconds = 100, controller?: AbortController): Promise<void> {
    await pause((await this.data()).world, milliseconds, controller?.signal, true)
  }

  /** Runs the processor on an active job, and stores the outcome. */
  processJob(job: Job<DataType, ResultType, NameType>, token: string): Promise<void> {
    return this.#process(job, token)
  }

  protected override async end(): Promise<void> {
    await (this.#isForced ? this.#source?.loop.close() : this.#source?.loop.drain())
    await this.#fetcher?.source.loop.close()
    this.#sandboxes?.close()
    this.#stop()
  }

  async #open(): Promise<void> {
    const data = await this.dataWhenAvailable()
    if (this.closing !== undefined) return
    this.id = data.ids.v7()
    if (this.#processor === undefined) this.#fetcher ??= new ManualFetcher(this, data)
    else
      this.#source = new JobSource(this, data, {
        work: (job, hold) => this.#work(job, hold),
        onShort: ({ jobs }) => void (jobs.length === 0 && this.#emitDrained()),
        onError: (error) => this.report(error),
      })
    void this.#source?.loop.closed.then(() => this.#stop())
    void (this.#source ?? this.#fetcher?.source)?.joined.promise.then(
      () => this.closing === undefined && this.emit('ready'),
    )
  }

  #stop(): void {
    this.#run?.resolve()
    this.#run = undefined
  }

  #applyConcurrency(): void {
    const isTaking = this.isRunning() && !this.#isPaused && this.closing === undefined
    this.#source?.loop.setConcurrency(isTaking ? this.#concurrency : 0)
  }

  async #work(job: Job, hold: Hold): Promise<void> {
    this.#isDrained = false
    // This job was claimed in the request that ended the previous one, whose event must come first.
    if (this.#concurrency === 1) await this.#lastEnd
    this.emit('active', job, 'waiting')
    await this.#process(job, job.token as string, hold)
  }

  async #emitDrained(): Promise<void> {
    if (this.#isDrained) return
    this.#isDrained = true
    await this.#lastEnd
    this.emit('drained')
  }

  /** Calls the processor, and stores the outcome. `hold` is the worker's lock, which `processJob` does not have. */
  #process(job: Job, token: string, hold?: Hold): Promise<void> {
    return traced(this, { operation: 'process', metadata: job.opts.telemetry?.metadata }, async (trace) => {
      const { id, name } = job
      trace?.set({ 'worker.id': this.id, 'worker.name': this.opts.name, 'job.id': id, 'job.name': name })
      const attempt = { job, token, hold, trace }
      let ending: Promise<void>
      try {
        ending = this.#complete(attempt, await this.#callProcessor(attempt))
      } catch (thrown) {
        ending = this.#fail(attempt, thrown)
      }
      if (hold !== undefined) hold.hasReturned = true
      this.#lastEnd = ending.catch((error: unknown) => this.#isSettled(attempt) || this.report(error))
      await this.#lastEnd
      trace?.set({
        'job.attempts.made': job.attemptsMade,
        'job.processed.timestamp': job.processedOn,
        'job.attempt_finished_timestamp': job.finishedOn ?? (await this.data()).nowMs,
      })
    })
  }

  #callProcessor({ job, token, hold }: Attempt): unknown {
    if (job.deferredFailure !== undefined) throw new UnrecoverableError(job.deferredFailure)
    if (job.attemptsStarted > (this.opts.maxStartedAttempts || Infinity))
      throw new UnrecoverableError('job started more than allowable limit')
    const call = (): unknown => this.#processor?.(job, token, hold?.cancelling.signal)
    if (hold === undefined) return call()
    const header = headerIn(hold.claim.job.body)
    const trace = parseTraceparent(header.traceparent)
    const dueMs = header.notBeforeMs ?? header.atMs
    const waitedMs = job.attemptsStarted === 1 ? Math.max(0, hold.claim.job.atMs - dueMs) : 0
    const message = { id: job.id, header, destination: this.name, waitedMs }
    return handleTraced(message, () => withinTrace(trace, call))
  }

  async #complete(attempt: Attempt, result: unknown): Promise<void> {
    const { job, token, trace } = attempt
    if (this.#isSettled(attempt)) return
    try {
      await job.moveToCompleted(result, token, false)
    } catch (error) {
      if (!this.#isSettled(attempt)) this.report(error)
      // A result that is too large is final, because another attempt would return as much.
      const failure = isAlthingError(error, 'too-large') ? new UnrecoverableError(error.message) : error
      return await this.#fail(attempt, failure)
    }
    this.emit('completed', job, result, 'active')
    trace?.event('job completed', { 'job.result': exactJson(result) })
  }

  async #fail(attempt: Attempt, thrown: unknown): Promise<void> {
    const { job, token, hold, trace } = attempt
    const error =
      typeof (Object(thrown) as Error).message === 'string' ? (thrown as Error) : new Error(errorText(thrown))
    if (this.#isSettled(attempt) || (hold === undefined && movedErrors.has(error.name))) return
    if (error.name === 'RateLimitError') return void (await job.moveToWait(token))
    await job.moveToFailed(error, token, false)
    this.emit('failed', job, error, 'active')
    trace?.event('job failed', { 'job.failed.reason': error.message })
    if (hold !== undefined && isAbortOf(hold.cancelling.signal, thrown)) return
    const { world } = await this.data()
    const subject = { queue: this.name, job: job.id, attempt: job.attemptsMade }
    const retryMessage = 'a job attempt failed; the job will be retried after its backoff'
    if (job.finishedOn) logUserError(world, 'error', 'a job failed and will not be retried', error, subject)
    else logUserError(world, 'warn', retryMessage, error, subject)
  }

  /** Whether nothing is left to store: the processor has moved the job itself, or the worker was closed by force. */
  #isSettled({ hold }: Attempt): boolean {
    return hold !== undefined && (hold.hasMoved || this.#source?.loop.closing.aborted === true)
  }
}

interface Attempt {
  readonly job: Job
  readonly token: string
  readonly hold: Hold | undefined
  readonly trace: Trace | undefined
}
