import type { Compare, Store } from '../../core/contracts/store.ts'
import type { Clock } from '../../core/contracts/world.ts'
import { deleteKey, putJson, writtenAt } from '../../core/block/key-operations.ts'
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import { jsonIn } from '../../blocks/queues/job-record.ts'
import type { QueueKeys } from '../../blocks/queues/queue-keys.ts'
import type { BullKeys } from './bull-keys.ts'
import type { JobFinder } from './job-finder.ts'
import type { DeduplicationOptions } from './job-options.ts'
import type { JobEntry, JobWriter } from './job-writer.ts'

/** Who has an id for deduplication, in `duplicates/ID`. */
interface Owner {
  readonly job: string
  /** Absent: until the job has ended. */
  readonly untilMs?: number | undefined
}

export interface DuplicatesParts {
  readonly store: Store
  readonly clock: Clock
  readonly keys: BullKeys
  readonly queue: QueueKeys
  readonly finder: JobFinder
  readonly writer: JobWriter
}

const pageMax = 100

/** Adds a job only where no other one has its id for deduplication. */
export class JobDuplicates {
  readonly #parts: DuplicatesParts

  constructor(parts: DuplicatesParts) {
    this.#parts = parts
  }

  /** Returns the id of the job that there is then: this one, or the one before it. */
  async add(entry: JobEntry, { id, ttl }: DeduplicationOptions): Promise<string> {
    const { clock, writer } = this.#parts
    const key = this.#keyOf(id)
    const job = nameOfSegment(entry.id)
    for (;;) {
      const { owner, compare } = await this.#read(id)
      if (owner !== undefined) return owner
      const record: Owner = { job, untilMs: ttl === undefined ? undefined : clock.wallMs() + ttl }
      const then = [putJson(key, record)]
      const refused = await writer.add([{ ...entry, also: { compare: [compare], then } }])
      if (refused.length === 0) return job
      // Another process was faster, or there is a job of this name already.
      if (entry.isNamed && (await this.#read(id)).owner === undefined) return job
    }
  }

  async ownerOf(id: string): Promise<string | undefined> {
    return (await this.#read(id)).owner
  }

  /** False where there was none. */
  async forget(id: string): Promise<boolean> {
    const { owner, compare } = await this.#read(id)
    const then = [deleteKey(this.#keyOf(id))]
    return owner !== undefined && (await this.#parts.store.txn({ compare: [compare], then })).succeeded
  }

  /** Deletes the ids that are free again. One that is taken meanwhile keeps its page for the next sweep. */
  async sweep(): Promise<void> {
    const { store, clock, keys, queue } = this.#parts
    let { key, end } = keys.range('duplicates')
    for (let isLast = false; !isLast; ) {
      const { kvs, more } = await store.range({ key, end, limit: pageMax })
      if (kvs.length === 0) return
      const owners = kvs.map(({ value }) => jsonIn(value) as Owner)
      const { replies } = await store.txn({
        then: owners.map(({ job }) => ({
          op: 'range',
          key: queue.of('jobs', keySegment('jobId', job)),
          countOnly: true,
        })),
      })
      const free = kvs.filter((_, i) => {
        const [untilMs, reply] = [owners[i]?.untilMs, replies[i]]
        return untilMs === undefined ? reply?.op === 'range' && reply.count === 0 : untilMs <= clock.wallMs()
      })
      const compare = free.map((kv) => writtenAt(kv.key, kv.modRevision))
      if (free.length > 0) await store.txn({ compare, then: free.map((kv) => deleteKey(kv.key)) })
      key = `${kvs.at(-1)?.key}\0`
      isLast = !more
    }
  }

  /** Who has it now, and what holds while that stays so. */
  async #read(id: string): Promise<{ readonly owner: string | undefined; readonly compare: Compare }> {
    const { store, clock, finder } = this.#parts
    const key = this.#keyOf(id)
    const [kv] = (await store.range({ key })).kvs
    const compare: Compare = writtenAt(key, kv?.modRevision ?? 0)
    if (kv === undefined) return { owner: undefined, compare }
    const { job, untilMs } = jsonIn(kv.value) as Owner
    const isTaken = untilMs === undefined ? await finder.isOpen(job) : clock.wallMs() < untilMs
    return { owner: isTaken ? job : undefined, compare }
  }

  #keyOf(id: string): string {
    return this.#parts.keys.of('duplicates', keySegment('deduplication.id', id))
  }
}
