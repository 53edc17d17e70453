// An Althing queue as one end of a bridge. A job that the other end refuses becomes a dead letter.
import { errorText } from '../../../core/base/error-text.ts'
import { untilFired } from '../../../core/contracts/waiting.ts'
import { reject, retryAfter } from '../job-errors.ts'
import type { JobOptions } from '../job-options.ts'
import type { ProcessOptions } from '../queue.ts'
import type { Handler } from '../worker.ts'
import {
  type BridgedMessage,
  type BridgeEnd,
  isRefused,
  type BridgeReceiveOptions,
  type Take,
} from './bridge-end.ts'
import { relayed } from '../cancelled-ids.ts'

/** The queue methods that a bridge needs, for any payload type. */
export interface BridgedQueue {
  /** Adds a job to the queue. */
  add(data: never, options: JobOptions): Promise<unknown>
  /** Starts a worker that passes each job to `handler`. */
  process(handler: Handler<unknown>, options: ProcessOptions): { drain(): Promise<void> }
}

export class QueueEnd implements BridgeEnd {
  readonly #queue: BridgedQueue

  constructor(queue: BridgedQueue) {
    this.#queue = queue
  }

  async send({ id, header, data }: BridgedMessage): Promise<void> {
    // Only the fields that any message has are passed on. A job's dependencies, for example, are not in this queue.
    const { subject, type, version, source, correlationId, priority, ttlMs: ttl } = header
    const { traceparent, contentType, headers } = header
    const messageOptions = { subject, type, version, source, correlationId, priority, ttl }
    // The id makes the queue ignore a message that it has already got.
    const options = relayed({ ...messageOptions, traceparent, contentType, headers, id })
    await this.#queue.add(data as never, options)
  }

  async receive(take: Take, { concurrency, signal }: BridgeReceiveOptions): Promise<void> {
    const worker = this.#queue.process(
      async ({ id, header, data, signal: lost }) => {
        try {
          await take({ id, header, data }, lost)
        } catch (error) {
          const reason = error instanceof Error ? error : errorText(error)
          // Any other error means that the bridge was closed, which is no failure of the job.
          throw isRefused(error) ? reject(reason) : retryAfter(0, reason, { counts: false })
        }
      },
      { concurrency },
    )
    await untilFired(signal)
    await worker.drain()
  }

  async close(): Promise<void> {}
}
