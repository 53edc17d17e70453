// How a saga moves. Its whole state is one record, and a job only says "look at this record".
//
//   SagaHandle --- record and job ---> queue ---> SagaDriver ---> SagaRun    replays the function, runs new steps
//   start, signal, cancel                ^                        Branches   knows when all its branches rest
//                                        +----- delayed job ----- Journal    writes the record under the job's fence
//
// The queue gives out one job of a saga at a time, and gives it out again if its process dies.
import { errorText } from '../../../core/base/error-text.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { keySegment } from '../../../core/block/names.ts'
import { SharedReads } from '../../../core/block/shared-reads.ts'
import { retryAfter } from '../../queues/job-errors.ts'
import type { Queue } from '../../queues/queue.ts'
import { QueueService, type QueueServiceOptions } from '../../queues/queue-service.ts'
import { SharedWrites } from '../../../core/block/shared-writes.ts'
import type { JobWorker } from '../../queues/worker.ts'
import { digestOf } from '../digest.ts'
import { Journal, type JournalParts } from './journal.ts'
import { queueOf } from './saga-record.ts'
import { type SagaDefinition, SagaRun } from './saga-run.ts'
import { addsJob } from '../../queues/queue-reserve.ts'

export interface SagaOptions {
  /** How many this process drives at a time. Those that wait do not count. Default 100. */
  readonly concurrency?: number
  /** Failures of a compensation, or of a step past the point of no return, before it waits for an operator. Default 25: about seven minutes. */
  readonly parkAfter?: number
}

export interface SagaPlace {
  readonly name: string
  /** In a choreography. */
  readonly step?: string
}

const sagaQueue = {
  perKey: { concurrency: 1 },
  attempts: 1_000,
  backoff: { first: 100, most: 5_000 },
  results: { most: 0 },
}

/** Owns the queues whose jobs drive sagas, and this process's workers on them. */
export class SagaDriver {
  readonly parts: JournalParts
  readonly #queues: QueueService
  readonly #opened = new Map<string, Queue<string>>()
  readonly #workers = new Map<string, JobWorker<string>>()

  constructor(options: QueueServiceOptions) {
    const { store, world } = options
    this.#queues = new QueueService(options)
    this.parts = {
      store,
      world,
      reads: new SharedReads(store, world),
      writes: new SharedWrites(store, addsJob),
      cancelJob: (queue, id) => this.queue(queue).cancel(id),
      wake: (queue, path, delayMs) =>
        this.queue(queue).writes(path, {
          key: path.length > 256 ? digestOf(path) : path,
          delay: delayMs || undefined,
        }),
    }
  }

  drive(
    { name, step }: SagaPlace,
    body: SagaDefinition['body'],
    { concurrency = 100, parkAfter = 25 }: SagaOptions,
  ): void {
    const queue = queueOf(name, step)
    const ownPaths = `${keySegment('name', name)}/`
    if (typeof body !== 'function') throw invalidArgument('body', body, 'an async function')
    if (this.#workers.has(queue))
      throw refusal('conflict', `${queue} is defined already; define it once, when the program starts`)
    const { world } = this.parts
    const definition = { body, parkAfter: wholeNumber('parkAfter', parkAfter, 1, Number.MAX_SAFE_INTEGER) }
    const worker = this.queue(queue).process(
      async (job) => {
        // The saga `a/b` shares its queue with the step `b` of the choreography `a`.
        if (!job.data.startsWith(ownPaths))
          throw retryAfter(500, 'it belongs to another saga', { counts: false })
        try {
          const journal = await Journal.open(this.parts, job)
          if (journal?.record.queue === queue && journal.record.parked === undefined)
            await new SagaRun(world, journal, definition).drive()
        } catch (error) {
          // The journal could not be written. The job must come again however long that lasts.
          world.logger.log('debug', 'a saga is interrupted', { saga: job.data, error: errorText(error) })
          throw retryAfter(500, errorText(error), { counts: false })
        }
      },
      { concurrency },
    )
    this.#workers.set(queue, worker)
  }

  /** The settings count only where this service works on the queue. */
  queue(name: string): Queue<string> {
    const queue = this.#opened.get(name) ?? this.#queues.open<string>(name, sagaQueue)
    this.#opened.set(name, queue)
    return queue
  }

  async drain(): Promise<void> {
    await Promise.all([...this.#workers.values()].map((worker) => worker.drain()))
  }

  close(): Promise<void> {
    return this.#queues.close()
  }
}
