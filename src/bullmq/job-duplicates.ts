import type { Compare, Store } from '../contracts/store.ts'
import type { Clock } from '../contracts/world.ts'
import { putJson, writtenAt } from '../coordination/key-operations.ts'
import { keySegment, nameOfSegment } from '../coordination/names.ts'
import { jsonIn } from '../messaging/queues/job-record.ts'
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
  readonly finder: JobFinder
  readonly writer: JobWriter
}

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
    const then = [{ op: 'delete', key: this.#keyOf(id) } as const]
    return owner !== undefined && (await this.#parts.store.txn({ compare: [compare], then })).succeeded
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
