import { parseExactJson } from '../../core/base/exact-json.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { type Compare, limitsOf, type Operation, type Store } from '../../core/contracts/store.ts'
import { resultJson } from '../../core/contracts/values.ts'
import { deleteKey, isAbsent, isPresent, putJson, writtenAt } from '../../core/block/key-operations.ts'
import { keySegment } from '../../core/block/names.ts'
import { dataText } from '../../core/messages/message.ts'
import {
  type ActiveRecord,
  bodyOf,
  encodeRecord,
  headerOf,
  jsonIn,
  type TriesRecord,
} from '../../blocks/queues/job-record.ts'
import type { Queue as CoreQueue } from '../../blocks/queues/queue.ts'
import { QueueKeys } from '../../blocks/queues/queue-keys.ts'
import { BullKeys, lastPart } from './bull-keys.ts'
import { checkJobOptions, coreOptions, type JobsOptions } from './job-options.ts'
import { type BullHeader, encodeCompleted, type ParentLink, type StoredJob } from './stored-job.ts'

export interface NewJob {
  readonly name: string
  readonly data: unknown
  readonly opts: JobsOptions
  readonly parent?: ParentLink | undefined
  readonly hasChildren?: true | undefined
  /** The id of the scheduler that adds it. */
  readonly scheduler?: string | undefined
}

/** A job as it will be stored. */
export interface JobEntry {
  /** As it stands in keys. */
  readonly id: string
  /** Its id was chosen, so there may be one already. */
  readonly isNamed: boolean
  readonly record: Uint8Array
  /** What is stored together with it, on these conditions. */
  readonly also?: { readonly compare: readonly Compare[]; readonly then: readonly Operation[] }
}

const bytesMax = 1024 * 1024

/** Writes the jobs of one queue. */
export class JobWriter {
  readonly #store: Store
  readonly #core: CoreQueue
  readonly #keys: QueueKeys
  readonly #own: BullKeys

  constructor(store: Store, core: CoreQueue, queue: string) {
    this.#store = store
    this.#core = core
    this.#keys = new QueueKeys(queue)
    this.#own = new BullKeys(queue)
  }

  /** Throws for options that are not supported. */
  async entryOf(job: NewJob, id = job.opts.jobId): Promise<JobEntry> {
    checkJobOptions(job.opts)
    const entry = await this.recordOf(job, { id, header: timesOf(job.opts) })
    const bytes = bodyOf(entry.record).length
    const { sizeLimit = Infinity } = job.opts
    if (bytes > sizeLimit)
      throw refusal('too-large', `the job ${job.name} has ${bytes} bytes: sizeLimit is ${sizeLimit}`)
    return entry
  }

  /** `header` goes before what follows from the options. */
  async recordOf(
    { name, data = {}, opts, parent, hasChildren, scheduler }: NewJob,
    given: { readonly id: string | undefined; readonly header: Partial<BullHeader> },
  ): Promise<JobEntry> {
    // BullMQ takes whatever JSON.stringify takes, also a Map or NaN.
    const text = resultJson('data', data)
    const sent = /null|\{\}/.test(text) ? parseExactJson(text) : data
    const { id, then } = await this.#core.writes(sent, coreOptions(opts))
    const [written] = then as readonly [Extract<Operation, { op: 'put' }>]
    const header = {
      ...headerOf<BullHeader>(written.value),
      type: name,
      attemptsMax: Math.max(1, opts.attempts ?? 0),
      ...given.header,
      bullmq: { opts, parent, hasChildren, scheduler },
    }
    return {
      id: keySegment('jobId', given.id ?? id),
      isNamed: given.id !== undefined,
      record: encodeRecord(header, bodyOf(written.value)),
    }
  }

  /** Adds those whose ids are free, as many in one transaction as the engine allows. Returns the others. */
  async add(entries: readonly JobEntry[]): Promise<readonly JobEntry[]> {
    const refused: JobEntry[] = []
    const most = Math.floor(limitsOf(this.#store.capabilities).txnOperationsMax / 5)
    let [group, bytes]: [JobEntry[], number] = [[], 0]
    for (const entry of entries) {
      const last = group.at(-1)
      // Within one transaction the ids decide which comes first.
      const isInOrder = last === undefined || last.id < entry.id
      if (!isInOrder || group.length >= most || bytes + entry.record.length > bytesMax) {
        refused.push(...(await this.#addGroup(group)))
        ;[group, bytes] = [[], 0]
      }
      group.push(entry)
      bytes += entry.record.length
    }
    return [...refused, ...(await this.#addGroup(group))]
  }

  async #addGroup(group: readonly JobEntry[]): Promise<readonly JobEntry[]> {
    if (group.length === 0) return []
    const compare = group.flatMap((entry) => [...this.isFree(entry), ...(entry.also?.compare ?? [])])
    const then = group.flatMap((entry) => [...this.insertion(entry), ...(entry.also?.then ?? [])])
    const { succeeded } = await this.#store.txn({ compare, then })
    if (succeeded) return []
    if (group.length === 1) return group
    const refused: JobEntry[] = []
    for (const entry of group) refused.push(...(await this.#addGroup([entry])))
    return refused
  }

  isFree({ id, isNamed }: JobEntry): readonly Compare[] {
    if (!isNamed) return []
    const places = [
      this.#keys.of('jobs', id),
      this.#keys.of('dead', id),
      this.#own.of('ended', id),
      this.#own.of('parents', id),
    ]
    return places.map(isAbsent)
  }

  insertion({ id, isNamed, record }: JobEntry): readonly Operation[] {
    const job: Operation = { op: 'put', key: this.#keys.of('jobs', id), value: record }
    // Of a former one with this id.
    return isNamed ? [job, { op: 'delete', key: this.#keys.of('done', id) }] : [job]
  }

  /** Writes that add a job which waits for others first. */
  parentInsertion({ id, record }: JobEntry): Operation {
    return { op: 'put', key: this.#own.of('parents', id), value: record }
  }

  /** Writes that keep a completed job. */
  keeping(job: StoredJob & { readonly finishedOn: number }): readonly Operation[] {
    const id = keySegment('jobId', job.id)
    return [
      { op: 'put', key: this.#own.of('ended', id), value: encodeCompleted(job) },
      { op: 'put', key: this.#own.order(job.finishedOn, id), value: new Uint8Array() },
    ]
  }

  /** Deletes what is known of a job, wherever it is. One at work is not stopped. */
  async remove(job: Pick<StoredJob, 'id' | 'state' | 'finishedOn'>): Promise<void> {
    const id = keySegment('jobId', job.id)
    const ended =
      job.state === 'completed'
        ? [deleteKey(this.#own.of('ended', id)), deleteKey(this.#own.order(job.finishedOn ?? 0, id))]
        : [deleteKey(this.#own.of('parents', id))]
    await this.#store.txn({
      then: [
        ...(['jobs', 'tries', 'dead'] as const).map((kind) => deleteKey(this.#keys.of(kind, id))),
        ...ended,
        ...this.belongingsRemoval(job.id),
      ],
    })
  }

  /** Writes that delete the log of a job, and what it knows of its children. */
  belongingsRemoval(jobId: string): readonly Operation[] {
    const id = keySegment('jobId', jobId)
    return ['pending', 'results', 'logs'].map((kind) => ({ op: 'delete', ...this.#own.range(kind, id) }))
  }

  /** Replaces the data of a job that has not ended. */
  async update(jobId: string, data: unknown): Promise<void> {
    const key = this.#keys.of('jobs', keySegment('jobId', jobId))
    for (;;) {
      const [kv] = (await this.#store.range({ key })).kvs
      if (kv === undefined) throw new Error(`Missing key for job ${jobId}. updateData`)
      const value = encodeRecord(headerOf(kv.value), resultJson('data', data))
      const compare = [writtenAt(key, kv.modRevision)]
      if ((await this.#store.txn({ compare, then: [{ op: 'put', key, value }] })).succeeded) return
    }
  }

  /** Of a job at work: `active` is its key there. */
  async progress(jobId: string, progress: unknown): Promise<void> {
    const id = keySegment('jobId', jobId)
    const { kvs } = await this.#store.range(this.#keys.range('active'))
    const active = kvs.find(({ key }) => lastPart(key) === id)
    if (active === undefined) throw new Error(`Job ${jobId} is not at work. updateProgress`)
    const record = { ...(jsonIn(active.value) as ActiveRecord), progress }
    const { key, modRevision: value } = active
    await this.#store.txn({
      compare: [writtenAt(key, value)],
      then: [putJson(key, record)],
    })
  }

  /** Deletes all but the keys of the workers. */
  async obliterate(): Promise<void> {
    const kinds = ['jobs', 'active', 'tries', 'done', 'dead', 'rates', 'repeats']
    await this.#store.txn({
      then: [
        ...kinds.map((kind) => ({ op: 'delete', ...this.#keys.range(kind) }) as const),
        { op: 'delete', key: this.#keys.paused },
        { op: 'delete', ...this.#own.all },
      ],
    })
  }

  /** Has an ended job done again. Its attempts go on to count, unless it is to begin anew. */
  async retry(job: StoredJob, isAnew: boolean): Promise<void> {
    const id = keySegment('jobId', job.id)
    const place = job.state === 'failed' ? this.#keys.of('dead', id) : this.#own.of('ended', id)
    const { notBeforeMs: _, delayMs: __, ...header } = job.header
    const record = encodeRecord(header, dataText(job.data))
    const { succeeded } = await this.#store.txn({
      compare: [isPresent(place)],
      then: [
        { op: 'put', key: this.#keys.of('jobs', id), value: record },
        ...(isAnew ? [] : this.tried(job)),
        { op: 'delete', key: place },
        { op: 'delete', key: this.#own.order(job.finishedOn ?? 0, id) },
      ],
    })
    if (!succeeded) throw new Error(`Job ${job.id} is not in the ${job.state} state. retry`)
  }

  /** Changes what decides when a waiting job starts. */
  async reschedule(job: StoredJob, change: Partial<BullHeader>): Promise<void> {
    const id = keySegment('jobId', job.id)
    const key = this.#keys.of('jobs', id)
    const value = encodeRecord({ ...job.header, ...change }, dataText(job.data))
    await this.#store.txn({
      compare: [isPresent(key)],
      then: [{ op: 'put', key, value }, ...this.tried(job)],
    })
  }

  /** Writes that keep the attempts of a job, and no pause after the last one. */
  tried({
    id,
    attemptsMade: attempts,
    failedReason = '',
  }: Pick<StoredJob, 'id' | 'attemptsMade' | 'failedReason'>): readonly Operation[] {
    if (attempts === 0) return []
    const last = { reason: 'failed', message: failedReason } as const
    const value = encodeRecord({ attempts, notBeforeMs: 0, delayMs: 0, last } satisfies TriesRecord)
    return [{ op: 'put', key: this.#keys.of('tries', keySegment('jobId', id)), value }]
  }
}

function timesOf({ timestamp, delay = 0 }: JobsOptions): Partial<BullHeader> {
  if (timestamp === undefined) return {}
  return { atMs: timestamp, delayMs: undefined, notBeforeMs: delay > 0 ? timestamp + delay : undefined }
}
