import { prefixRange } from '../../core/base/bytes.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import { checkOneOf } from '../../core/contracts/log-arguments.ts'
import {
  type CallOptions,
  type Compare,
  type KeyValue,
  limitsOf,
  type Operation,
  type Store,
  type WriteOptions,
} from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { writtenAt } from '../../core/block/key-operations.ts'
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import { dataText } from '../../core/messages/message.ts'
import { storedNames } from '../../core/messages/stored-names.ts'
import { trimCancelled } from './cancelled-jobs.ts'
import { completionOfCancel } from './job-end.ts'
import {
  type JobDetails,
  type JobFilter,
  JobFinder,
  type JobPage,
  type JobState,
  jobStates,
} from './job-finder.ts'
import { assertFits, bodyOf, encodeRecord, headerOf, type JobHeader, jsonIn } from './job-record.ts'
import type { QueueCounts, QueueFigures } from './queue-figures.ts'
import { QueueKeys, queuesPrefix } from './queue-keys.ts'
import { queueSettings } from './queue-settings.ts'

export interface QueueSummary {
  readonly name: string
  /** Jobs that could start now. */
  readonly waiting: number
  /** Those that wait for their time to come. Absent while nobody works on the queue: then they count as waiting. */
  readonly delayed?: number | undefined
  readonly active: number
  /** Those that wait for another attempt. */
  readonly retrying: number
  readonly dead: number
  readonly workers: number
  readonly isPaused: boolean
  /** Since when the oldest job is due that has not ended. */
  readonly dueSinceMs?: number | undefined
  /** Over the last ten seconds; `failed` counts attempts. Absent while nobody works on the queue. */
  readonly perSecond?: QueueCounts | undefined
}

/** Which jobs to change. */
export interface Selection extends WriteOptions {
  /** Only this job. */
  readonly id?: string | undefined
  /** Only those with this text in their id, key, data or last error. */
  readonly contains?: string | undefined
  /** So many at most. Default: no limit. */
  readonly limit?: number | undefined
  /** Change nothing, and tell what would be done. */
  readonly dryRun?: boolean | undefined
}

export interface ReplayOptions extends Selection {
  /** So many start a second at most. */
  readonly perSecond?: number | undefined
  /** In place of its data: of one job only, by its `id`. */
  readonly data?: unknown
}

export interface PurgeOptions extends Selection {
  /** Default: the dead. Others are cancelled, and a handler at work on one is told. */
  readonly state?: Exclude<JobState, 'completed' | 'cancelled'> | undefined
}

type Change = (kv: KeyValue, id: string) => readonly Operation[]

const dueLookMax = 50
const dueLooksMax = 20
const togetherMax = 8

/** What an operator sees of the queues of a store, and can do about them. */
export class QueueOverview {
  readonly #store: Store
  readonly #world: World

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
  }

  async list(options: CallOptions = {}): Promise<readonly QueueSummary[]> {
    const names = await storedNames(this.#store, queuesPrefix, options)
    const found: QueueSummary[] = []
    for (let at = 0; at < names.length; at += togetherMax) {
      const some = names.slice(at, at + togetherMax).map((name) => this.#summary(name, options))
      found.push(...(await Promise.all(some)))
    }
    return found
  }

  async jobs(queue: string, filter: CallOptions & JobFilter): Promise<JobPage> {
    const page = await this.#finder(queue).find(filter, filter)
    if (page.jobs.length === 0) await this.assertKnown(queue, filter)
    return page
  }

  async job(queue: string, id: string, options: CallOptions = {}): Promise<JobDetails> {
    return (await this.#finder(queue).one(id, options)) ?? (await this.#refuse(queue, id, options))
  }

  /** False when the job has ended already. Rejects with `not-found` when nothing is known of it. */
  async cancel(queue: string, id: string, options: CallOptions = {}): Promise<boolean> {
    const keys = new QueueKeys(queue)
    const segment = keySegment('id', id)
    const [cancelled] = await this.#change(keys, 'jobs', [segment], this.#cancelling(keys), options)
    if (cancelled === undefined) await this.job(queue, id, options)
    return cancelled !== undefined
  }

  async setPaused(queue: string, isPaused: boolean, options?: CallOptions): Promise<void> {
    const { paused: key } = new QueueKeys(queue)
    await writeTxn(
      this.#store,
      { then: [isPaused ? { op: 'put', key, value: new Uint8Array() } : { op: 'delete', key }] },
      options,
    )
  }

  /** Has dead jobs done again, each with all its attempts. Returns their ids. */
  async replay(queue: string, options: ReplayOptions): Promise<readonly string[]> {
    const { perSecond, data, id } = options
    if (data !== undefined && id === undefined)
      throw refusal('invalid-argument', 'data can be given for one job only: say its id too')
    if (perSecond !== undefined && !(perSecond > 0))
      throw invalidArgument('perSecond', perSecond, 'a number above 0')
    const keys = new QueueKeys(queue)
    const atMs = this.#world.clock.wallMs()
    let count = 0
    const again: Change = ({ key, value }, segment) => {
      const job = bodyOf(value)
      const delayMs = perSecond === undefined ? undefined : Math.floor((count++ * 1_000) / perSecond)
      const notBeforeMs = delayMs === undefined ? undefined : atMs + delayMs
      const header: JobHeader = { ...headerOf<JobHeader>(job), atMs, delayMs, notBeforeMs }
      const body = data === undefined ? bodyOf(job) : dataText(data)
      const record = encodeRecord(header, body)
      if (data !== undefined) assertFits('data', record.length, limitsOf(this.#store.capabilities))
      return [
        { op: 'put', key: keys.of('jobs', segment), value: record },
        { op: 'delete', key },
      ]
    }
    return await this.#changeAll(queue, 'dead', again, options)
  }

  /** Deletes dead jobs for good, or cancels those that have not ended. Returns their ids. */
  async purge(queue: string, options: PurgeOptions): Promise<readonly string[]> {
    const { state = 'dead' } = options
    checkOneOf('state', state, jobStates)
    const remove: Change =
      state === 'dead' ? ({ key }) => [{ op: 'delete', key }] : this.#cancelling(new QueueKeys(queue))
    const purged = await this.#changeAll(queue, state, remove, options)
    if (state !== 'dead' && options.id === undefined && options.dryRun !== true) {
      const { signal, fence } = options
      await trimCancelled(this.#store, new QueueKeys(queue), this.#world.clock.wallMs(), { signal, fence })
    }
    return purged
  }

  /** A queue is there once it has a job, a worker or a setting. Rejects with `not-found`. */
  async assertKnown(queue: string, options: CallOptions = {}): Promise<void> {
    const range = prefixRange(new QueueKeys(queue).prefix)
    const { kvs } = await this.#store.range({ ...range, limit: 1, keysOnly: true }, options)
    if (kvs.length === 0)
      throw refusal('not-found', `there is no queue ${queue}: nobody has added a job to it or works on it`)
  }

  #finder(queue: string): JobFinder {
    return new JobFinder(this.#store, this.#world.clock, new QueueKeys(queue))
  }

  async #refuse(queue: string, id: string, options: CallOptions): Promise<never> {
    await this.assertKnown(queue, options)
    throw refusal(
      'not-found',
      `queue ${queue} has no job ${id}: it was never there, or ended so long ago that it is forgotten`,
    )
  }

  #cancelling(keys: QueueKeys): Change {
    const nowMs = this.#world.clock.wallMs()
    return ({ value }, id) => completionOfCancel(keys, queueSettings(), id, headerOf<JobHeader>(value), nowMs)
  }

  /** Changes the jobs that are meant, page by page. */
  async #changeAll(
    queue: string,
    state: JobState,
    change: Change,
    { id, contains, limit = Infinity, dryRun = false, signal, fence }: Selection,
  ): Promise<readonly string[]> {
    if (limit !== Infinity) wholeNumber('limit', limit, 0)
    const keys = new QueueKeys(queue)
    const finder = this.#finder(queue)
    const changed: string[] = []
    const apply = async (ids: readonly string[]): Promise<void> => {
      const segments = ids.map((each) => keySegment('id', each))
      const kind = state === 'dead' ? 'dead' : 'jobs'
      const done = dryRun ? segments : await this.#change(keys, kind, segments, change, { signal, fence })
      changed.push(...done.map(nameOfSegment))
    }
    if (limit === 0) return changed
    if (id !== undefined) {
      const job = await this.job(queue, id, { signal })
      if (job.state !== state)
        throw refusal('conflict', `job ${id} of queue ${queue} is not ${state}, but ${job.state}`)
      await apply([id])
      return changed
    }
    let cursor: string | undefined
    do {
      const most = Math.min(limit - changed.length, 1_000)
      const page = await finder.find({ state, contains, limit: most, cursor }, { signal })
      await apply(page.jobs.map((job) => job.id))
      cursor = page.cursor
    } while (cursor !== undefined && changed.length < limit)
    if (changed.length === 0) await this.assertKnown(queue, { signal })
    return changed
  }

  /** Writes the change of each of these entries that is still there, many in one transaction. Returns the ids of those. */
  async #change(
    keys: QueueKeys,
    kind: 'jobs' | 'dead',
    ids: readonly string[],
    change: Change,
    options: WriteOptions,
  ): Promise<readonly string[]> {
    const { txnOperationsMax, txnBytesMax } = limitsOf(this.#store.capabilities)
    const most = Math.floor(txnOperationsMax / 4)
    const changed: string[] = []
    for (let from = 0; from < ids.length; ) {
      const some = ids.slice(from, from + most)
      const { replies } = await this.#store.txn(
        { then: some.map((id) => ({ op: 'range', key: keys.of(kind, id) })) },
        options,
      )
      const compare: Compare[] = []
      const then: Operation[] = []
      const meant: string[] = []
      let bytes = 0
      let looked = 0
      for (const [i, reply] of replies.entries()) {
        const [kv] = reply.op === 'range' ? reply.kvs : []
        bytes += kv?.value.byteLength ?? 0
        if (looked > 0 && bytes > txnBytesMax / 2) break
        looked += 1
        if (kv === undefined) continue
        const id = some[i] as string
        compare.push(writtenAt(kv.key, kv.modRevision))
        then.push(...change(kv, id))
        meant.push(id)
      }
      // Where one has changed meanwhile, these are read again.
      if (then.length > 0 && !(await writeTxn(this.#store, { compare, then }, options)).succeeded) continue
      changed.push(...meant)
      from += looked
    }
    return changed
  }

  async #summary(name: string, options: CallOptions): Promise<QueueSummary> {
    const keys = new QueueKeys(name)
    const kinds = ['jobs', 'active', 'tries', 'dead', 'workers'] as const
    const { replies } = await this.#store.txn(
      {
        then: [
          ...kinds.map((kind) => ({ op: 'range', ...keys.range(kind), countOnly: true }) as const),
          { op: 'range', key: keys.paused, countOnly: true },
          { op: 'range', key: keys.figures },
        ],
      },
      options,
    )
    const counts = replies.map((reply) => (reply.op === 'range' ? reply.count : 0))
    const [jobs = 0, active = 0, tries = 0, dead = 0, workers = 0, paused = 0] = counts
    const last = replies.at(-1)
    const [kv] = last?.op === 'range' ? last.kvs : []
    const figures = kv && (jsonIn(kv.value) as QueueFigures)
    const { delayed, retrying = tries, perSecond } = figures ?? {}
    return {
      name,
      waiting: Math.max(0, jobs - active - (delayed ?? 0) - retrying),
      delayed,
      active,
      retrying,
      dead,
      workers,
      isPaused: paused > 0,
      dueSinceMs: jobs === 0 ? undefined : await this.#dueSinceMs(keys, options),
      perSecond,
    }
  }

  /** The first jobs are the oldest, unless they were given ids: so it looks on only while all wait for their time. */
  async #dueSinceMs(keys: QueueKeys, options: CallOptions): Promise<number | undefined> {
    const nowMs = this.#world.clock.wallMs()
    let { key, end } = keys.range('jobs')
    for (let looks = 0; looks < dueLooksMax; looks++) {
      const { kvs, more } = await this.#store.range({ key, end, limit: dueLookMax }, options)
      const times = kvs.map(({ value }) => {
        const { atMs, notBeforeMs = 0 } = headerOf<JobHeader>(value)
        return Math.max(atMs, notBeforeMs)
      })
      const first = Math.min(...times)
      if (first <= nowMs) return first
      if (!more) return undefined
      key = `${kvs.at(-1)?.key}\0`
    }
    return undefined
  }
}
