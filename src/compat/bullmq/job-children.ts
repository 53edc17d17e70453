import type { Operation, Store } from '../../core/contracts/store.ts'
import { writtenAt } from '../../core/block/key-operations.ts'
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { bodyOf, encodeRecord, headerOf, jsonIn } from '../../blocks/queues/job-record.ts'
import { QueueKeys } from '../../blocks/queues/queue-keys.ts'
import { BullKeys, lastPart } from './bull-keys.ts'
import { type BullHeader, deadJob, type ParentLink, type StoredJob } from './stored-job.ts'

/** As BullMQ names a job among those of all queues. */
export function jobKey({ queue, id }: ParentLink): string {
  return `bull:${queue}:${id}`
}

function linkOf(key: string): ParentLink {
  const at = key.lastIndexOf(':')
  return { queue: key.slice('bull:'.length, at), id: key.slice(at + 1) }
}

/** Writes that note a child with its parent, before either is in its queue. */
export function pendingChild(parent: ParentLink, child: ParentLink): Operation {
  return { op: 'put', key: keyOf('pending', parent, child), value: new Uint8Array() }
}

/** Writes that tell the parent what its child has returned; without a result, that it goes on without it. */
export function endedChild(parent: ParentLink, child: ParentLink, result?: string): readonly Operation[] {
  const removal: Operation = { op: 'delete', key: keyOf('pending', parent, child) }
  return result === undefined
    ? [removal]
    : [removal, { op: 'put', key: keyOf('results', parent, child), value: Buffer.from(result) }]
}

function keyOf(kind: 'pending' | 'results', parent: ParentLink, child: ParentLink): string {
  return new BullKeys(parent.queue).of(
    kind,
    keySegment('jobId', parent.id),
    encodeURIComponent(jobKey(child)),
  )
}

/** Jobs of one queue that wait for others, which may be of other queues. */
export class JobChildren {
  readonly #store: Store
  readonly #own: BullKeys
  readonly #keys: QueueKeys
  readonly #queue: string

  constructor(store: Store, queue: string) {
    this.#store = store
    this.#queue = queue
    this.#own = new BullKeys(queue)
    this.#keys = new QueueKeys(queue)
  }

  /** By {@link jobKey}. */
  async results(parent: string): Promise<Record<string, unknown>> {
    const range = this.#own.range('results', keySegment('jobId', parent))
    const { kvs } = await readWholeRange(this.#store, range)
    return Object.fromEntries(kvs.map(({ key, value }) => [nameOfSegment(lastPart(key)), jsonIn(value)]))
  }

  async pending(parent: string): Promise<readonly ParentLink[]> {
    const range = this.#own.range('pending', keySegment('jobId', parent))
    const { kvs } = await readWholeRange(this.#store, { ...range, keysOnly: true })
    return kvs.map(({ key }) => linkOf(nameOfSegment(lastPart(key))))
  }

  async counts(parent: string): Promise<{ processed: number; unprocessed: number }> {
    const id = keySegment('jobId', parent)
    const countOf = async (kind: string): Promise<number> =>
      (await this.#store.range({ ...this.#own.range(kind, id), countOnly: true })).count
    return { processed: await countOf('results'), unprocessed: await countOf('pending') }
  }

  /** Adds a job whose children have all ended to its queue; with a `failure`, so that it fails. Does nothing where it is too early or done already. */
  async release(parent: string, failure?: string): Promise<void> {
    const id = keySegment('jobId', parent)
    const key = this.#own.of('parents', id)
    const { replies } = await this.#store.txn({
      then: [
        { op: 'range', key },
        { op: 'range', ...this.#own.range('pending', id), countOnly: true },
      ],
    })
    const [found, pending] = replies.map((reply) => (reply.op === 'range' ? reply : undefined))
    const [kv] = found?.kvs ?? []
    if (kv === undefined || (pending?.count !== 0 && failure === undefined)) return
    const header = headerOf<BullHeader>(kv.value)
    const value =
      failure === undefined || header.bullmq === undefined
        ? kv.value
        : encodeRecord({ ...header, bullmq: { ...header.bullmq, failure } }, bodyOf(kv.value))
    await this.#store.txn({
      compare: [writtenAt(key, kv.modRevision)],
      then: [
        { op: 'delete', key },
        { op: 'put', key: this.#keys.of('jobs', id), value },
      ],
    })
  }

  /** Does what was left undone because a process died: parents whose last child has ended go on. */
  async releaseAll(): Promise<void> {
    const { kvs } = await readWholeRange(this.#store, { ...this.#own.range('parents'), keysOnly: true })
    for (const { key } of kvs) {
      const parent = nameOfSegment(lastPart(key))
      for (const child of await this.pending(parent)) {
        const deadKey = new QueueKeys(child.queue).of('dead', keySegment('jobId', child.id))
        const [dead] = (await this.#store.range({ key: deadKey })).kvs
        if (dead !== undefined) await this.childFailed(parent, child, deadJob(dead))
      }
      await this.release(parent)
    }
  }

  /** Has the parent do what the options of its dead child ask for. By default it waits on. */
  async childFailed(parent: string, child: ParentLink, { header }: Pick<StoredJob, 'header'>): Promise<void> {
    const { opts = {} } = header.bullmq ?? {}
    if (opts.failParentOnFailure === true) await this.release(parent, `child ${jobKey(child)} failed`)
    else if (opts.ignoreDependencyOnFailure === true || opts.removeDependencyOnFailure === true) {
      await this.#store.txn({ then: endedChild({ queue: this.#queue, id: parent }, child) })
      await this.release(parent)
    }
  }
}
