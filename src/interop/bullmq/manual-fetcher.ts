import type { Hold } from './storage/hold.ts'
import type { QueueData } from './storage/queue-data.ts'
import type { Job } from './job.ts'
import { type JobSink, JobSource } from './job-source.ts'
import type { QueueBase } from './queue-base.ts'
import type { WorkerOptions } from './worker-options.ts'

interface Request extends PromiseWithResolvers<Job | undefined> {
  readonly token: string
  readonly isBlocking: boolean
}

/** Implements `worker.getNextJob`. Its claim loop has a slot for each waiting caller, and for each job handed out. */
export class ManualFetcher implements JobSink {
  readonly source: JobSource
  readonly #worker: QueueBase<WorkerOptions>
  readonly #data: QueueData
  readonly #requests = new Set<Request>()
  #handedOut = 0

  constructor(worker: QueueBase<WorkerOptions>, data: QueueData) {
    this.#worker = worker
    this.#data = data
    this.source = new JobSource(worker, data, this)
    void this.source.loop.closed.then(() => this.#answerWithNoJob([...this.#requests]))
  }

  next(token: string, isBlocking: boolean): Promise<Job | undefined> {
    const request = { ...Promise.withResolvers<Job | undefined>(), token, isBlocking }
    const waitMs = (this.#worker.opts.drainDelay ?? 5) * 1_000
    const { world } = this.#data
    const timer = world.timers.after(waitMs, () => this.#answerWithNoJob([request]))
    this.#requests.add(request)
    this.#updateSlots()
    return request.promise.finally(() => timer.cancel())
  }

  async work(job: Job, hold: Hold): Promise<void> {
    const [request] = this.#requests
    if (request === undefined) return void (await job.moveToWait())
    const { token } = request
    this.#requests.delete(request)
    this.#handedOut += 1
    try {
      // With the token in the store, any process can end the job.
      await this.#data.editJob(job.id, 'getNextJob', (entry) => {
        entry.set().note.lock = [hold.claim.job.delivery, token]
      })
      job.token = token
      if (this.#worker.opts.lockDuration !== undefined) this.source.expire(hold)
      this.#worker.emit('active', job, 'waiting')
      request.resolve(job)
      await hold.over.promise
    } catch (error) {
      request.reject(error)
    } finally {
      this.#handedOut -= 1
      this.#updateSlots()
    }
  }

  onShort(): void {
    // The first callers will get the jobs that are claimed but not handed out yet. Other non-blocking callers get none.
    const unserved = [...this.#requests].slice(this.source.holds.size - this.#handedOut)
    this.#answerWithNoJob(unserved.filter(({ isBlocking }) => !isBlocking))
  }

  onError(error: unknown): void {
    this.#worker.emit('error', error)
  }

  #answerWithNoJob(requests: readonly Request[]): void {
    for (const request of requests) if (this.#requests.delete(request)) request.resolve(undefined)
    if (requests.length > 0) this.#updateSlots()
  }

  #updateSlots(): void {
    this.source.loop.setConcurrency(this.#handedOut + this.#requests.size)
  }
}
