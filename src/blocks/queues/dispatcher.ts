import { holdRole } from '../../core/block/role.ts'
import { type DispatcherParts, DispatcherTerm } from './dispatcher-term.ts'
import type { JobHeader } from './job-record.ts'
import type { QueueWrite } from '../../core/block/shared-writes.ts'

export interface NewJob extends QueueWrite {
  readonly id: string
  readonly header: JobHeader
  readonly record: Uint8Array
}

/** A worker of the same process. */
export interface NearWorker {
  /** This job is being added for it: not the watch begins it, but {@link begin}. */
  expect(id: string): void
  begin(id: string, worker: string, token: number, record: Uint8Array): void
  /** It is not known to be there: should the watch tell of it, it begins. */
  expectNot(id: string, worker: string): void
}

/**
 * Gives out the jobs of one queue. Each process that works on the queue has a dispatcher; one of them has the role, by a key on its lease. It knows all jobs
 * that wait, decides by its {@link DispatchPlan}, and writes each decision under its fence: one that has lost the role decides nothing any more.
 */
export class Dispatcher {
  readonly #parts: DispatcherParts
  #term: DispatcherTerm | undefined
  readonly #workers = new Map<string, NearWorker>()
  /** Jobs on their way to the store that this dispatcher learns of from there. */
  #adding = 0
  #addedAt = 0

  constructor(parts: DispatcherParts) {
    this.#parts = parts
  }

  /** A worker of this process. */
  join(name: string, worker: NearWorker): void {
    this.#workers.set(name, worker)
  }

  leave(name: string): void {
    this.#workers.delete(name)
  }

  /** Jobs are added by this write, whose revision it gives: those that come later do not overtake them. */
  async follow(write: Promise<number | undefined>): Promise<number | undefined> {
    this.#adding += 1
    try {
      const writtenAt = await write
      this.#addedAt = Math.max(this.#addedAt, writtenAt ?? 0)
      return writtenAt
    } finally {
      this.#adding -= 1
    }
  }

  /** Stores a job; false when there is one of its id. Where it can start at once in this process, the same transaction says so: one write to the disk, and not two. */
  async add({ id, header, record, compare, then }: NewJob): Promise<boolean> {
    const { writes } = this.#parts
    const term = this.#term
    const mayStart = compare.length === 0 && this.#adding === 0
    const start = mayStart
      ? term?.startNew(id, header, this.#addedAt, (worker) => this.#workers.has(worker))
      : undefined
    if (start === undefined) return (await this.follow(writes.write({ compare, then, id }))) !== undefined
    const worker = this.#workers.get(start.worker) as NearWorker
    worker.expect(id)
    try {
      const writtenAt = await writes.write({ compare: start.compare, then: [...then, ...start.then], id })
      if (writtenAt !== undefined) {
        worker.begin(id, start.worker, writtenAt, record)
        return true
      }
    } catch (error) {
      worker.expectNot(id, start.worker)
      term?.end(error)
      throw error
    }
    worker.expectNot(id, start.worker)
    term?.end(new Error('the role of the dispatcher has ended'))
    return (await writes.write({ compare, then, id })) !== undefined
  }

  /** See {@link DispatchPlan.expectEnd}. Does nothing where another process has the role. */
  expectEnd(id: string): void {
    this.#term?.expectEnd(id)
  }

  /** Takes the role whenever it is free, until the signal fires. */
  async run(signal: AbortSignal): Promise<void> {
    const role = { ...this.#parts, key: this.#parts.keys.dispatcher, what: 'the role of the dispatcher' }
    await holdRole(role, signal, async (hold, lease) => {
      this.#term = new DispatcherTerm(this.#parts, hold, lease)
      try {
        await this.#term.run(signal)
      } finally {
        this.#term = undefined
      }
    })
  }
}
