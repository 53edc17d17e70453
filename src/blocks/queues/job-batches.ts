// Implements `queue.processBatch`. Its worker is an ordinary one, whose handler for each job waits for that job's
// batch. So each job keeps its own attempts, limits, fence and `atEnd`.
import { detached } from '../../core/base/async-context.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { withinScope } from '../../core/block/call-scope.ts'
import { inHandlerContext } from '../../core/block/handler-context.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { unlessFailedResponse } from '../../core/retries/judge-failure.ts'
import { retryAfter } from '../../core/retries/retry-errors.ts'
import { asAttempt } from '../../core/retries/work-attempt.ts'
import { ActiveDelivery, type ActiveJob } from './delivery.ts'

/** Options for `queue.processBatch`. */
export interface JobBatchOptions {
  /** The maximum number of jobs in a batch, from 1 to 1,000. Default 100. */
  readonly size?: number
  /** How long the first job of a batch waits for more. Default 0: a batch has the jobs that are there. */
  readonly wait?: Duration
  /** The maximum number of batches that this worker runs at once. Together they hold up to 10,000 jobs. Default 1. */
  readonly concurrency?: number
  /** The time limit for each batch, which must exceed `wait`. When it expires, all its jobs fail. Default: no limit. */
  readonly timeout?: Duration
  /** Drains this process's other workers on the queue, as a hot reload needs. Default false. */
  readonly replace?: boolean
}

/** A job of a batch. The first call of `fail` or `succeed` counts, and is stored when the handler ends. */
export interface BatchJob<Payload = unknown, Result = unknown> extends ActiveJob<Payload> {
  /** Fails this job's attempt as if its handler had thrown `error`, which may come from `reject` or `retryAfter`. */
  fail(this: void, error: unknown): void
  /** Completes this job with an optional result, even if the handler throws afterwards. */
  succeed(this: void, result?: Result): void
}

/** Processes several jobs. `batch.signal` fires once the signals of all of them have fired. */
export type BatchHandler<Payload, Result = unknown> = (
  jobs: BatchJob<Payload, Result>[],
  batch: { readonly signal: AbortSignal },
) => unknown

type Outcome = { readonly result: unknown } | { readonly error: unknown }

// A job from its arrival until its batch ends. `end` settles its handler, and `outcome` comes from `fail` or `succeed`.
interface Member<Payload> {
  readonly job: BatchJob<Payload> & Pick<ActiveDelivery<Payload>, 'endMs'>
  readonly end: PromiseWithResolvers<unknown>
  outcome?: Outcome
  batch?: Batch<Payload>
}

interface Batch<Payload> {
  /** The jobs that still occupy a slot of the worker. */
  readonly held: Set<Member<Payload>>
  readonly over: AbortController
}

const maxJobs = 10_000

/** Gathers a worker's jobs into batches, and lets the worker claim only what a free batch can take. */
export class JobBatches<Payload> {
  readonly timeoutMs: number | undefined
  readonly #world: World
  readonly #handler: BatchHandler<Payload>
  readonly #size: number
  readonly #waitMs: number
  readonly #gathered: Member<Payload>[] = []
  readonly #running = new Set<Batch<Payload>>()
  #concurrency: number
  #setSlots: ((jobs: number) => void) | undefined
  #timer: Timer | undefined
  /** True once the gathered jobs have waited long enough for others. */
  #isDue = false
  #isDraining = false

  /** Throws `invalid-argument`. */
  constructor(world: World, handler: BatchHandler<Payload>, options: JobBatchOptions) {
    if (typeof handler !== 'function') throw invalidArgument('handler', handler, 'a function')
    assertKnownOptions(options, ['size', 'wait', 'concurrency', 'timeout', 'replace'])
    const { size, wait, concurrency, timeout } = withDefaults({ size: 100, wait: 0, concurrency: 1 }, options)
    this.#world = world
    this.#handler = inHandlerContext(world, handler)
    this.#size = wholeNumber('size', size, 1, 1_000)
    this.#waitMs = durationArgument('wait', wait)
    this.#concurrency = wholeNumber('concurrency', concurrency, 1, Math.floor(maxJobs / size))
    this.timeoutMs = timeout === undefined ? undefined : durationArgument('timeout', timeout)
    if (this.timeoutMs !== undefined && this.#waitMs >= this.timeoutMs)
      throw invalidArgument('timeout', timeout, `longer than wait, which is ${this.#waitMs} ms`)
  }

  // How many jobs the worker may hold now: those of the running batches, plus a full batch for each free place.
  get slots(): number {
    let jobs = Math.max(0, this.#concurrency - this.#running.size) * this.#size
    for (const { held } of this.#running) jobs += held.size
    return jobs
  }

  /** Takes the function that tells the worker how many jobs it may hold. */
  control(setSlots: (jobs: number) => void): void {
    this.#setSlots = setSlots
  }

  setConcurrency(batches: number): void {
    this.#concurrency = wholeNumber('concurrency', batches, 0, Math.floor(maxJobs / this.#size))
    this.#startBatches()
  }

  drain(): void {
    this.#isDraining = true
    this.#startBatches()
  }

  /** The worker's handler for one job. It settles with that job's outcome in its batch. */
  add(delivery: ActiveJob<Payload>): Promise<unknown> {
    const job = Object.assign(delivery as ActiveDelivery<Payload>, {
      fail: (error: unknown) => void (member.outcome ??= { error }),
      succeed: (result: unknown) => void (member.outcome ??= { result }),
    })
    const member: Member<Payload> = { job, end: Promise.withResolvers() }
    const { timers } = this.#world
    const markDue = (): void => {
      this.#isDue = true
      this.#startBatches()
    }
    this.#gathered.push(member)
    // A full batch starts in the next turn of the event loop. The first job of a batch starts the wait for others.
    if (this.#gathered.length % this.#size === 0) detached(() => timers.immediate(() => this.#startBatches()))
    if (this.#gathered.length === 1) {
      this.#timer?.cancel()
      if (this.#waitMs === 0 || this.#isDraining) detached(() => timers.immediate(markDue))
      else this.#timer = detached(() => timers.after(this.#waitMs, markDue))
    }
    if (job.signal.aborted) this.#onJobLost(member)
    else job.signal.addEventListener('abort', () => this.#onJobLost(member), { once: true })
    return member.end.promise
  }

  #onJobLost(member: Member<Payload>): void {
    const { batch, job, end } = member
    if (batch === undefined) {
      this.#gathered.splice(this.#gathered.indexOf(member), 1)
      end.reject(retryAfter(0, 'its batch had not started', { counts: false }))
    } else if (batch.held.delete(member) && batch.held.size === 0) {
      this.#running.delete(batch)
      batch.over.abort(job.signal.reason)
    }
    this.#setSlots?.(this.slots)
    // A worker that closes loses all its jobs in this turn, and none of them may start meanwhile.
    detached(() => this.#world.timers.immediate(() => this.#startBatches()))
  }

  #startBatches(): void {
    const gathered = this.#gathered
    // A paused worker finishes the jobs that it holds.
    while (this.#running.size < Math.max(1, this.#concurrency)) {
      const minJobs = this.#isDue || this.#isDraining ? 1 : this.#size
      if (gathered.length < minJobs) break
      // A lost job's signal is about to fire, which calls this method again.
      if (gathered.some(({ job }) => !ActiveDelivery.isHeld(job))) break
      const members = gathered.splice(0, this.#size)
      void detached(() => this.#run(members))
    }
    if (gathered.length === 0) {
      this.#timer?.cancel()
      this.#isDue = false
    }
    this.#setSlots?.(this.slots)
  }

  async #run(members: readonly Member<Payload>[]): Promise<void> {
    const batch: Batch<Payload> = { held: new Set(members), over: new AbortController() }
    this.#running.add(batch)
    for (const member of members) member.batch = batch
    const jobs = members.map(({ job }) => job)
    const outcome = await this.#outcomeOf(jobs, batch.over.signal)
    this.#running.delete(batch)
    for (const { end, outcome: jobOutcome = outcome } of members)
      if ('error' in jobOutcome) end.reject(jobOutcome.error)
      else end.resolve(jobOutcome.result)
    this.#startBatches()
  }

  async #outcomeOf(jobs: Member<Payload>['job'][], signal: AbortSignal): Promise<Outcome> {
    const { timeoutMs } = this
    // The timeout counts from the start of the batch, not from each job's arrival.
    if (timeoutMs !== undefined) for (const job of jobs) job.extend(timeoutMs)
    const scope = {
      /** A getter, since `job.extend` may move the deadline. */
      get deadlineMs() {
        return Math.max(...jobs.map(({ endMs }) => endMs))
      },
      signal,
      retriesLeft: Infinity,
    }
    try {
      const work = () => asAttempt({ signal }, () => this.#handler([...jobs], { signal }))
      unlessFailedResponse(await withinScope(timeoutMs ? scope : undefined, work))
      return { result: undefined }
    } catch (error) {
      return { error }
    }
  }
}
