import { textFromBytes } from '../../core/base/bytes.ts'
import { exactJson } from '../../core/base/exact-json.ts'
import type { CallOptions, KeyValue, Store } from '../../core/contracts/store.ts'
import type { Clock } from '../../core/contracts/world.ts'
import { readKeys } from '../../core/block/key-operations.ts'
import { keySegment } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import {
  bodyOf,
  type DeadHeader,
  type DoneHeader,
  headerOf,
  type JobFailure,
  type JobHeader,
  jsonIn,
  type TriesRecord,
} from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'

/** Where jobs of each state are found. */
const kinds = {
  waiting: 'jobs',
  delayed: 'jobs',
  active: 'active',
  retrying: 'tries',
  dead: 'dead',
  completed: 'done',
  cancelled: 'done',
} as const

export type JobState = keyof typeof kinds

export const jobStates = Object.keys(kinds) as readonly JobState[]

export interface JobSummary {
  readonly id: string
  readonly state: JobState
  /** Not known any more of completed and cancelled ones. */
  readonly addedAtMs?: number | undefined
  readonly attempts?: number | undefined
  readonly key?: string | undefined
  readonly priority?: number | undefined
  /** It does not start before. */
  readonly notBeforeMs?: number | undefined
  readonly endedAtMs?: number | undefined
  /** Which is at work on it. */
  readonly worker?: string | undefined
  /** As its handler said last. */
  readonly progress?: unknown
  /** Why the last attempt failed. */
  readonly failure?: JobFailure | undefined
}

export interface JobDetails extends JobSummary {
  readonly data?: unknown
  /** What the handler of a completed one returned. */
  readonly result?: unknown
  /** All else that came with it: `traceparent`, `after` and so on. */
  readonly header?: Readonly<Record<string, unknown>> | undefined
}

export interface JobFilter {
  /** Default: all that have not ended. */
  readonly state?: JobState | undefined
  /** Only those with this text in their id, key, data or last error. */
  readonly contains?: string | undefined
  readonly limit: number
  /** Of the page before. */
  readonly cursor?: string | undefined
}

export interface JobPage {
  /** By id, which is the order of their coming unless they were given ids; completed and cancelled ones backwards. */
  readonly jobs: readonly JobSummary[]
  /** Where the next page begins. A page may have fewer jobs than asked for, and more may follow all the same: each looks at a bounded number of them. */
  readonly cursor?: string | undefined
}

interface ActiveJob {
  readonly worker: string
  readonly attempt: number
  readonly progress?: unknown
}

const pageMax = 250
const readMax = 50
const examinedMax = 10_000

/** Finds jobs of one queue for people to look at. It reads them in pages, whatever their number. */
export class JobFinder {
  readonly #store: Store
  readonly #clock: Clock
  readonly #keys: QueueKeys

  constructor(store: Store, clock: Clock, keys: QueueKeys) {
    this.#store = store
    this.#clock = clock
    this.#keys = keys
  }

  async find({ state, contains = '', limit, cursor }: JobFilter, call: CallOptions): Promise<JobPage> {
    const kind = state === undefined ? 'jobs' : kinds[state]
    const order = kind === 'done' ? 'descending' : 'ascending'
    const whole = this.#keys.range(kind)
    const active = kind === 'jobs' || kind === 'tries' ? await this.#active(call) : new Map()
    const jobs: JobSummary[] = []
    let at = cursor
    for (let examined = 0; examined < examinedMax; ) {
      const range = at === undefined ? whole : rest(whole, at, order)
      const { kvs, more } = await this.#store.range(
        { ...range, order, limit: kind === 'active' || kind === 'tries' ? readMax : pageMax },
        call,
      )
      const details = await this.#details(kind, kvs, active, call)
      for (const [i, kv] of kvs.entries()) {
        at = kv.key.slice(whole.key.length)
        const job = details[i]
        if (job === undefined || (state !== undefined && job.state !== state) || !hasText(job, contains))
          continue
        jobs.push(summaryOf(job))
        if (jobs.length === limit) return { jobs, cursor: more || i < kvs.length - 1 ? at : undefined }
      }
      if (!more) return { jobs }
      examined += kvs.length
    }
    return { jobs, cursor: at }
  }

  /** `undefined` when nothing is known of it (any more). */
  async one(id: string, call: CallOptions): Promise<JobDetails | undefined> {
    const segment = keySegment('id', id)
    const kinds = ['jobs', 'dead', 'done'] as const
    const found = await readKeys(
      this.#store,
      kinds.map((kind) => this.#keys.of(kind, segment)),
      call,
    )
    for (const [i, kv] of found.entries()) {
      if (kv === undefined) continue
      const kind = kinds[i] as (typeof kinds)[number]
      const [job] = await this.#details(kind, [kv], await this.#active(call), call)
      return job
    }
    return undefined
  }

  /** Of each entry of this kind; `undefined` where its job has ended meanwhile. */
  async #details(
    kind: (typeof kinds)[JobState],
    kvs: readonly KeyValue[],
    active: ReadonlyMap<string, ActiveJob>,
    call: CallOptions,
  ): Promise<readonly (JobDetails | undefined)[]> {
    if (kvs.length === 0) return []
    const ids = kvs.map(({ key }) => this.#keys.partsOf(key).at(-1) as string)
    if (kind === 'dead') return kvs.map(({ value }, i) => deadJob(ids[i] as string, value))
    if (kind === 'done') return kvs.map(({ value }, i) => doneJob(ids[i] as string, value))
    const nowMs = this.#clock.wallMs()
    if (kind === 'jobs') {
      const tries = await this.#triesBetween(ids[0] as string, ids.at(-1) as string, call)
      return ids.map((id, i) =>
        openJob(id, (kvs[i] as KeyValue).value, active.get(id), tries.get(id)?.value, nowMs),
      )
    }
    const { replies } = await this.#store.txn(
      {
        then: (['jobs', 'tries'] as const).flatMap((each) =>
          ids.map((id) => ({ op: 'range', key: this.#keys.of(each, id) }) as const),
        ),
      },
      call,
    )
    const found = replies.map((reply) => (reply.op === 'range' ? reply.kvs[0]?.value : undefined))
    return ids.map((id, i) => {
      const record = found[i]
      const at = kind === 'active' ? this.#activeIn(kvs[i] as KeyValue) : active.get(id)
      return record && openJob(id, record, at, found[ids.length + i], nowMs)
    })
  }

  /** Only jobs that have not ended have them: so there are no more than jobs between the two. */
  async #triesBetween(
    first: string,
    last: string,
    call: CallOptions,
  ): Promise<ReadonlyMap<string, KeyValue>> {
    const range = { key: this.#keys.of('tries', first), end: `${this.#keys.of('tries', last)}\0` }
    const { kvs } = await this.#store.range(range, call)
    return new Map(kvs.map((kv) => [this.#keys.partsOf(kv.key)[1] as string, kv]))
  }

  async #active(call: CallOptions): Promise<ReadonlyMap<string, ActiveJob>> {
    const { kvs } = await readWholeRange(this.#store, this.#keys.range('active'), call)
    return new Map(kvs.map((kv) => [this.#keys.partsOf(kv.key)[2] as string, this.#activeIn(kv)]))
  }

  #activeIn({ key, value }: KeyValue): ActiveJob {
    const [, worker = ''] = this.#keys.partsOf(key)
    return { worker, ...(jsonIn(value) as Omit<ActiveJob, 'worker'>) }
  }
}

function rest(
  { key, end }: { readonly key: string; readonly end: string },
  cursor: string,
  order: 'ascending' | 'descending',
): { readonly key: string; readonly end: string } {
  return order === 'ascending' ? { key: `${key}${cursor}\0`, end } : { key, end: `${key}${cursor}` }
}

function openJob(
  id: string,
  record: Uint8Array,
  active: ActiveJob | undefined,
  triesRecord: Uint8Array | undefined,
  nowMs: number,
): JobDetails {
  const header = headerOf<JobHeader>(record)
  const tries = triesRecord && headerOf<TriesRecord>(triesRecord)
  const notBeforeMs = tries?.notBeforeMs ?? header.notBeforeMs
  const waits = tries === undefined ? ((notBeforeMs ?? 0) > nowMs ? 'delayed' : 'waiting') : 'retrying'
  return {
    ...jobIn(id, record),
    state: active === undefined ? waits : 'active',
    attempts: active?.attempt ?? tries?.attempts ?? 0,
    notBeforeMs: active === undefined ? notBeforeMs : undefined,
    worker: active?.worker,
    progress: active?.progress,
    failure: tries?.last,
  }
}

function deadJob(id: string, record: Uint8Array): JobDetails {
  const { attempts, atMs, reason, message, stack, worker } = headerOf<DeadHeader>(record)
  const failure = { reason, message, stack, worker }
  return { ...jobIn(id, bodyOf(record)), state: 'dead', attempts, endedAtMs: atMs, failure }
}

function doneJob(id: string, record: Uint8Array): JobDetails {
  const { status, atMs } = headerOf<DoneHeader>(record)
  return { id: decodeURIComponent(id), state: status, endedAtMs: atMs, result: dataIn(record) }
}

function jobIn(id: string, record: Uint8Array): Omit<JobDetails, 'state'> {
  const given = headerOf<JobHeader>(record)
  const { atMs, key, priority, notBeforeMs: _, delayMs: __, uniqueUntilMs: ___, ...header } = given
  return { id: decodeURIComponent(id), addedAtMs: atMs, key, priority, header, data: dataIn(record) }
}

/** As JSON, or as the text that it is. */
function dataIn(record: Uint8Array): unknown {
  const body = bodyOf(record)
  try {
    return jsonIn(body)
  } catch {
    return textFromBytes(body)
  }
}

/** Without what may be long. */
function summaryOf({
  data: _data,
  result: _result,
  header: _header,
  failure,
  ...job
}: JobDetails): JobSummary {
  return { ...job, failure: failure && { ...failure, stack: undefined } }
}

function hasText({ id, key, data, failure }: JobDetails, text: string): boolean {
  if (text === '') return true
  const places = [id, key, failure?.message, typeof data === 'string' ? data : exactJson(data)]
  return places.some((place) => place?.includes(text) === true)
}
