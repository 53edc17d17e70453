import type { KeyRange, KeyValue, Store } from '../../core/contracts/store.ts'
import type { Clock } from '../../core/contracts/world.ts'
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { type DeadHeader, headerOf, type TriesRecord } from '../../blocks/queues/job-record.ts'
import { QueueKeys } from '../../blocks/queues/queue-keys.ts'
import { BullKeys, lastPart } from './bull-keys.ts'
import {
  type BullHeader,
  completedJob,
  deadJob,
  type JobState,
  parentJob,
  startMsOf,
  type StoredJob,
  waitingJob,
  waitingState,
} from './stored-job.ts'

export interface Place {
  /** As it stands in keys. */
  readonly id: string
  readonly state: JobState
  readonly order: number
  readonly revision: number
}

/** At a time. */
const findMax = 32
/** Keys that surely fit in one reply. */
const pageMax = 10_000

/** Finds jobs of one queue by their id, or by their state in BullMQ's order. */
export class JobFinder {
  readonly #store: Store
  readonly #clock: Clock
  readonly #keys: QueueKeys
  readonly #own: BullKeys

  constructor(store: Store, clock: Clock, queue: string) {
    this.#store = store
    this.#clock = clock
    this.#keys = new QueueKeys(queue)
    this.#own = new BullKeys(queue)
  }

  async find(id: string): Promise<StoredJob | undefined> {
    const [keys, own, segment] = [this.#keys, this.#own, keySegment('jobId', id)]
    const ranges: readonly KeyRange[] = [
      { key: keys.of('jobs', segment) },
      { key: keys.of('tries', segment) },
      { key: keys.of('dead', segment) },
      { key: own.of('ended', segment) },
      { key: own.of('parents', segment) },
      keys.range('active'),
    ]
    const { replies } = await this.#store.txn({ then: ranges.map((range) => ({ op: 'range', ...range })) })
    const found = replies.map((reply) => (reply.op === 'range' ? reply.kvs : []))
    const [job, tries, dead, ended, parent] = found.map(([first]) => first)
    const active = found[5]?.find(({ key }) => lastPart(key) === segment)
    if (job !== undefined) return waitingJob(job, tries, active, this.#clock.wallMs())
    if (dead !== undefined) return deadJob(dead)
    if (ended !== undefined) return completedJob(ended)
    return parent && parentJob(parent)
  }

  /** From the first to the last of these places, both included; `-1` is the end. Reads all jobs that have not ended, unless they are to be completed ones. */
  async list(
    state: JobState,
    first: number,
    last: number,
    isAscending: boolean,
  ): Promise<readonly StoredJob[]> {
    const end = last === -1 ? Infinity : last + 1
    const ids =
      state === 'completed'
        ? await this.#completed(first, end, isAscending)
        : (await this.#sorted(state, isAscending)).slice(first, end)
    const jobs: StoredJob[] = []
    for (let at = 0; at < ids.length; at += findMax) {
      const found = await Promise.all(ids.slice(at, at + findMax).map((id) => this.find(nameOfSegment(id))))
      jobs.push(...found.filter((job) => job !== undefined))
    }
    return jobs
  }

  /** Whether the job has not ended. */
  async isOpen(id: string): Promise<boolean> {
    const state = (await this.find(id))?.state
    return state !== undefined && state !== 'completed' && state !== 'failed'
  }

  async isPaused(): Promise<boolean> {
    return (await this.#store.range({ key: this.#keys.paused, countOnly: true })).count > 0
  }

  async counts(): Promise<Readonly<Record<JobState, number>>> {
    const countOf = async (range: KeyRange): Promise<number> =>
      (await this.#store.range({ ...range, countOnly: true })).count
    const waiting = await this.#waiting()
    const of = (state: JobState): number => waiting.filter((place) => place.state === state).length
    return {
      active: of('active'),
      completed: await countOf(this.#own.range('order')),
      delayed: of('delayed'),
      failed: await countOf(this.#keys.range('dead')),
      prioritized: of('prioritized'),
      waiting: of('waiting'),
      'waiting-children': await countOf(this.#own.range('parents')),
    }
  }

  async #sorted(state: JobState, isAscending: boolean): Promise<readonly string[]> {
    const places =
      state === 'failed'
        ? await this.failed()
        : state === 'waiting-children'
          ? await this.#parents()
          : (await this.#waiting()).filter((place) => place.state === state)
    const sorted = places.toSorted(
      (a, b) => a.order - b.order || a.revision - b.revision || (a.id < b.id ? -1 : 1),
    )
    return (isAscending ? sorted : sorted.toReversed()).map(({ id }) => id)
  }

  async #completed(first: number, end: number, isAscending: boolean): Promise<readonly string[]> {
    const range = this.#own.range('order')
    if (end <= pageMax) {
      const order = isAscending ? 'ascending' : 'descending'
      const { kvs } = await this.#store.range({ ...range, keysOnly: true, limit: end, order })
      return kvs.slice(first).map(({ key }) => lastPart(key))
    }
    const { kvs } = await readWholeRange(this.#store, { ...range, keysOnly: true })
    const ids = kvs.map(({ key }) => lastPart(key))
    return (isAscending ? ids : ids.reverse()).slice(first)
  }

  /** All that are in the queue. */
  async #waiting(): Promise<readonly Place[]> {
    const nowMs = this.#clock.wallMs()
    const tries = await this.#byId('tries')
    const active = await this.#byId('active')
    const places: Place[] = []
    let { key, end } = this.#keys.range('jobs')
    for (let more = true; more; ) {
      const page = await this.#store.range({ key, end })
      for (const kv of page.kvs) places.push(this.#placeOf(kv, tries, active, nowMs))
      more = page.more && page.kvs.length > 0
      key = `${page.kvs.at(-1)?.key}\0`
    }
    return places
  }

  #placeOf(
    { key, value, createRevision: revision }: KeyValue,
    tries: ReadonlyMap<string, KeyValue>,
    active: ReadonlyMap<string, KeyValue>,
    nowMs: number,
  ): Place {
    const id = lastPart(key)
    const given = active.get(id)
    if (given !== undefined) return { id, state: 'active', order: given.createRevision, revision }
    const header = headerOf<BullHeader>(value)
    const record = tries.get(id)
    const tried = record && headerOf<TriesRecord>(record.value)
    const state = waitingState(header, tried, nowMs)
    const order = state === 'delayed' ? startMsOf(header, tried) : -(header.priority ?? 0)
    return { id, state, order, revision }
  }

  /** `order`: when it failed. */
  async failed(): Promise<readonly Place[]> {
    const { kvs } = await readWholeRange(this.#store, this.#keys.range('dead'))
    return kvs.map(({ key, value, createRevision: revision }) => {
      return { id: lastPart(key), state: 'failed', order: headerOf<DeadHeader>(value).atMs, revision }
    })
  }

  async #parents(): Promise<readonly Place[]> {
    const { kvs } = await readWholeRange(this.#store, { ...this.#own.range('parents'), keysOnly: true })
    return kvs.map(({ key, createRevision: revision }) => {
      return { id: lastPart(key), state: 'waiting-children', order: 0, revision }
    })
  }

  async #byId(kind: string): Promise<ReadonlyMap<string, KeyValue>> {
    const { kvs } = await readWholeRange(this.#store, this.#keys.range(kind))
    return new Map(kvs.map((kv) => [lastPart(kv.key), kv]))
  }
}
