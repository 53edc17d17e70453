// Implements `queue.receive`: a worker whose handler passes each job to a caller, and waits for `ack` or `nack`.
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import type { Duration } from '../../core/base/duration.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { abortedError, pause, settledWithin, untilAborted } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { ActiveDelivery, type ActiveJob } from './delivery.ts'
import { reject, retryAfter } from './job-errors.ts'
import type { JobHandler, JobWorker } from './worker.ts'
import { interrupt } from '../../core/block/interrupt.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'

export interface ReceiveOptions extends Pick<CallOptions, 'signal'> {
  /** How long to wait for a job before returning `undefined`. Default: no limit. */
  readonly timeout?: Duration
}

/**
 * A job that you acknowledge manually. Each method resolves once the outcome is stored, and rejects with
 * `stale-token` if you no longer own the job.
 */
export interface ReceivedJob<Payload = unknown, Result = unknown> extends ActiveJob<Payload> {
  /** Completes the job, with an optional JSON result. */
  ack(result?: Result): Promise<void>
  /**
   * Fails this attempt. If attempts remain, the job is retried after `delay` or the queue's backoff. With
   * `counts: false`, it does not use up an attempt.
   */
  nack(
    reason: string | Error,
    options?: { readonly delay?: Duration | undefined; readonly counts?: boolean | undefined },
  ): Promise<void>
  /** Sends the job to the dead-letter queue without further retries. */
  reject(reason: string | Error): Promise<void>
}

/** A claimed job that no caller asks for goes back to the queue after this time. */
const keptMs = 1_000

export class Receiver<Payload> {
  readonly #world: World
  readonly #worker: JobWorker<Payload>
  #concurrency = 1
  readonly #callers: PromiseWithResolvers<ReceivedJob<Payload>>[] = []
  readonly #unrequested: ReceivedJob<Payload>[] = []

  constructor(world: World, work: (handler: JobHandler<Payload>) => JobWorker<Payload>) {
    this.#world = world
    this.#worker = work((job) => this.#handOut(job))
  }

  async receive({ signal, timeout }: ReceiveOptions = {}): Promise<ReceivedJob<Payload> | undefined> {
    const timeoutMs = timeout === undefined ? undefined : durationArgument('timeout', timeout)
    const at = this.#unrequested.findIndex((job) => ActiveDelivery.isHeld(job))
    if (at >= 0) return this.#unrequested.splice(at, 1)[0]
    const waiting = Promise.withResolvers<ReceivedJob<Payload>>()
    this.#callers.push(waiting)
    // The worker needs one slot for each waiting caller, and for each job that is not acknowledged yet.
    const wanted = this.#callers.length + this.#worker.active
    if (wanted > this.#concurrency) this.#setConcurrency(wanted)
    try {
      const given = untilAborted(waiting.promise, signal)
      if (timeoutMs === undefined) return await given
      await settledWithin(this.#world, given, timeoutMs)
      const hasGotJob = !this.#removeWaiter(waiting)
      if (hasGotJob) return await waiting.promise
      if (signal?.aborted === true) throw abortedError(signal)
      return undefined
    } finally {
      this.#removeWaiter(waiting)
    }
  }

  /** Stops the worker. Jobs that were received and not acknowledged go to other workers. */
  async close(): Promise<void> {
    await this.#worker[interrupt]()
  }

  #removeWaiter(waiting: PromiseWithResolvers<ReceivedJob<Payload>>): boolean {
    const at = this.#callers.indexOf(waiting)
    if (at >= 0) this.#callers.splice(at, 1)
    return at >= 0
  }

  #setConcurrency(handlers: number): void {
    this.#concurrency = handlers
    void this.#worker.setConcurrency(handlers)
  }

  async #handOut(job: ActiveJob<Payload>): Promise<unknown> {
    const end = Promise.withResolvers<unknown>()
    const endWith = async (result: unknown): Promise<void> => {
      end.resolve(result)
      await job.settled
    }
    const failWith = (error: Error): Promise<void> => endWith(Promise.reject(error))
    const received: ReceivedJob<Payload> = Object.assign(job, {
      ack: endWith,
      nack: (reason, options = {}) => {
        assertKnownOptions(options, ['delay', 'counts'])
        return failWith(retryAfter(options.delay, reason, { counts: options.counts }))
      },
      reject: (reason) => failWith(reject(reason)),
    } satisfies Pick<ReceivedJob, 'ack' | 'nack' | 'reject'>)
    const first = this.#callers.shift()
    if (first === undefined) void this.#keepBriefly(received)
    else first.resolve(received)
    return await end.promise
  }

  // Keeps a job whose caller has stopped waiting. If no other asks for it, its slot goes, and it returns to the queue.
  async #keepBriefly(job: ReceivedJob<Payload>): Promise<void> {
    this.#unrequested.push(job)
    await pause(this.#world, keptMs, job.signal)
    const at = this.#unrequested.indexOf(job)
    if (at < 0) return
    this.#unrequested.splice(at, 1)
    this.#setConcurrency(Math.max(0, this.#callers.length + this.#worker.active - 1))
    await job.nack('nobody asked for it', { delay: 0, counts: false }).catch(() => {})
  }
}
