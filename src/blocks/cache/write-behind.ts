import { interrupt } from '../../core/block/interrupt.ts'
import type { WriteOptions } from '../../core/contracts/store.ts'
import type { Queue } from '../queues/queue.ts'
import type { QueueService } from '../queues/queue-service.ts'
import type { JobWorker } from '../queues/worker.ts'
import type { Save } from './cache-types.ts'
import type { NewEntry, SharedLevel } from './shared-entries.ts'

export interface PendingWrite {
  readonly key: string
  readonly entry: NewEntry
}

export interface WriteBehindParts<Value> {
  readonly name: string
  readonly queues: QueueService
  readonly shared: SharedLevel<Value>
  readonly save: Save<Value>
}

export const queueOfCache = (name: string): string => `caches/${name}`

const maxSaves = 10
/** A job's key must be short. Cache keys that are equal after truncation share one order. */
const maxJobKeyChars = 64

// Saves a cache's values to their source later. Each write is a job, stored together with the entry, so any process
// with the same cache can run it. The writes of one key keep their order.
export class WriteBehind<Value> {
  readonly #parts: WriteBehindParts<Value>
  readonly #queue: Queue<PendingWrite>
  readonly #worker: JobWorker<PendingWrite>

  constructor(parts: WriteBehindParts<Value>) {
    this.#parts = parts
    this.#queue = parts.queues.open<PendingWrite>(queueOfCache(parts.name), {
      perKey: { concurrency: 1 },
      attempts: 1_000,
      backoff: { first: '1s', max: '1m' },
      // Do not keep a finished job's data: a value must not outlive its deletion from the cache.
      results: { data: false },
    })
    this.#worker = this.#queue.process(
      async ({ id, data, signal, fence }) => {
        const { key, entry } = data
        await parts.save(key, entry.value as Value, { signal, token: fence.token })
        await parts.shared.settle(key, entry, id)
      },
      { concurrency: maxSaves },
    )
  }

  /** Returns the revision at which the entry and the job were stored. */
  async put(key: string, entry: NewEntry, call: WriteOptions): Promise<number> {
    const jobKey = encodeURIComponent(key).slice(0, maxJobKeyChars)
    const job = await this.#queue.writes({ key, entry }, { key: jobKey })
    return await this.#parts.shared.putPending(key, entry, job, call)
  }

  /** Unsaved values are left to other processes, or to the next start. */
  async close(): Promise<void> {
    await this.#worker[interrupt]()
    await this.#queue.close()
  }
}
