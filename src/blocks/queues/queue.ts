import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { writeTxn, fencesOf, fenceCompare } from '../../core/contracts/fenced-txn.ts'
import { warnOfUnknownOptions } from '../../core/contracts/known-options.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { invalidArgument, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, Compare, Operation, Store, WriteOptions } from '../../core/contracts/store.ts'
import { limitsOf } from '../../core/contracts/store.ts'
import { isTraced } from '../../core/contracts/tracing.ts'
import { abortedError, keepingAlive, pause } from '../../core/contracts/waiting.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import type { StandardSchema } from '../../core/schemas/standard-schema.ts'
import { deleteKey, isAbsent, isPresent, writtenAt } from '../../core/block/key-operations.ts'
import { keySegment, shortText } from '../../core/block/names.ts'
import { dataText } from '../../core/messages/message.ts'
import { checkedData } from '../../core/messages/types/checked-data.ts'
import { declareType } from '../../core/messages/types/declared-types.ts'
import type { MessageType } from '../../core/messages/types/message-type.ts'
import type { NewJob } from './dispatcher.ts'
import { headerFrom, jobOptionNames, type JobOptions } from './job-options.ts'
import { assertFits, type DoneHeader, encodeRecord, headerOf } from './job-record.ts'
import { EndWatch } from '../../core/block/end-watch.ts'
import { resultIn } from './job-results.ts'
import type { QueueKeys } from './queue-keys.ts'
import { QueueOverview, type ReplayOptions } from './queue-overview.ts'
import type { QueueSettings, QueueSettingsOptions } from './queue-settings.ts'
import { type ReceivedJob, type ReceiveOptions, Receiver } from './receiver.ts'
import { listRepeats, type RepeatedJob, type RepeatOption, setRepeat } from './repeats.ts'
import type { Handler, JobWorker, WorkerOptions } from './worker.ts'

export interface QueueOptions<Payload> extends QueueSettingsOptions {
  /** Checks what is added, before it is stored: zod, valibot, arktype or any other Standard Schema. */
  readonly schema?: StandardSchema<Payload>
  /** In place of `schema`: a type whose older and newer versions live side by side. */
  readonly type?: MessageType<Payload>
  /** Jobs that may wait or be at work: past it, `add` waits for `waitTimeout`, then fails with `overloaded`. Default 10,000. */
  readonly jobsMax?: number
  /** Default '5s'. */
  readonly waitTimeout?: Duration
}

export interface ProcessOptions {
  /** Handlers at a time in this process. Default 1. */
  readonly concurrency?: number
  /** A handler that takes longer has failed, and its signal fires. Default: no limit. */
  readonly timeout?: Duration
}

/** A job that was added. */
export interface AddedJob {
  readonly id: string
  /** The name of its queue. */
  readonly queue?: string
  /** False: one of this id was there already, and nothing was added. */
  readonly isNew: boolean
  /** What its handler returned, once it has. Rejects when the job has failed for good, or was cancelled. */
  result(options?: { readonly signal?: AbortSignal }): Promise<unknown>
}

/** The writes that add a job, for a transaction of one's own. */
export interface JobWrites {
  readonly id: string
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
}

interface Encoded {
  readonly text: string
  readonly typed?: { readonly type: string; readonly version: number }
}

export interface QueueParts {
  readonly store: Store
  readonly world: World
  readonly name: string
  readonly keys: QueueKeys
  readonly settings: QueueSettings
  newId(): string
  add(job: NewJob): Promise<boolean>
  /** See {@link Dispatcher.follow}. */
  follow(write: Promise<number | undefined>): Promise<number | undefined>
  nowMs(): number
  /** Of the service. */
  readonly closing: AbortSignal
  work<Payload>(handler: Handler<Payload>, options: WorkerOptions<Payload>): JobWorker<Payload>
}

/** Leaves room for `@TIME` in the id of each job. */
const repeatIdCharsMax = 242
const settingNames = ['concurrency', 'rate', 'perKey', 'attempts', 'backoff', 'results']
const lookMs = 50
/** Without counting again a tenth of the free places is filled, for a second at most. */
const freeShare = 0.1
const countedForMs = 1_000

/** Jobs that are done once each by whichever process takes them. */
export class Queue<Payload = unknown> {
  readonly #parts: QueueParts
  readonly #options: QueueOptions<Payload>
  #declared: Promise<void> | undefined
  readonly #jobsMax: number
  readonly #waitTimeoutMs: number
  readonly #results: EndWatch
  readonly #overview: QueueOverview
  #waits = new AbortController()
  #receiver: Receiver<Payload> | undefined
  #room = { places: 0, untilMs: 0 }

  constructor(parts: QueueParts, options: QueueOptions<Payload>) {
    warnOfUnknownOptions(options, [...settingNames, 'schema', 'type', 'jobsMax', 'waitTimeout'])
    const { jobsMax, waitTimeout } = withDefaults({ jobsMax: 10_000, waitTimeout: '5s' }, options)
    this.#parts = parts
    this.#options = options
    this.#jobsMax = wholeNumber('jobsMax', jobsMax, 1, 100_000_000)
    this.#waitTimeoutMs = durationArgument('waitTimeout', waitTimeout)
    this.#results = new EndWatch(parts.store, parts.world, {
      open: parts.keys.of('jobs', ''),
      ended: [parts.keys.of('done', ''), parts.keys.of('dead', '')],
    })
    this.#overview = new QueueOverview(parts.store, parts.world)
  }

  get name(): string {
    return this.#parts.name
  }

  /** Stores a job; once this resolves, it is not lost. */
  async add(data: Payload, options: JobOptions = {}): Promise<AddedJob> {
    const { signal, timeoutMs, fence } = options
    if (signal !== undefined || timeoutMs !== undefined || fence !== undefined) {
      const [job] = await this.addMany([{ data, ...options }], options)
      return job as AddedJob
    }
    const job = await this.#prepared(data, options)
    await this.#takePlaces(1, signal)
    let isNew = await this.#parts.add(job)
    if (!isNew) {
      const free = await this.#freed(job)
      isNew = free !== job && (await this.#parts.add(free))
    }
    return this.#added(decodeURIComponent(job.id), isNew)
  }

  /** Stores jobs, as many in one transaction as the engine allows; of each transaction all or none. */
  async addMany(
    jobs: readonly (JobOptions & { readonly data: Payload })[],
    call: WriteOptions = {},
  ): Promise<readonly AddedJob[]> {
    const { signal, timeoutMs } = call
    const fences = [
      ...new Set([call, ...jobs].flatMap(({ fence }) => (fence === undefined ? [] : fencesOf(fence)))),
    ]
    const fence = fences.length === 0 ? undefined : fences
    const writes: JobWrites[] = []
    for (const { data, ...options } of jobs)
      writes.push(await this.#writes(data, options, jobs.length > 1 && isTraced()))
    await this.#takePlaces(writes.length, signal)
    const { txnOperationsMax, txnBytesMax } = limitsOf(this.#parts.store.capabilities)
    const added: AddedJob[] = []
    // One with an id of its own may be there already: it is added by itself.
    let bytes = 0
    const batches = chunksOf(writes, (batch, each) => {
      bytes = (batch.length === 1 ? bytesOf(batch[0]) : bytes) + bytesOf(each)
      const isPlain = each.compare.length === 0 && batch[0]?.compare.length === 0
      return isPlain && batch.length < txnOperationsMax && bytes <= txnBytesMax / 2
    })
    for (const batch of batches) {
      const write = {
        compare: batch.flatMap(({ compare }) => compare),
        then: batch.flatMap(({ then }) => then),
      }
      const txn = writeTxn(this.#parts.store, write, { signal, timeoutMs, fence })
      const addedAt = await this.#parts.follow(
        txn.then(({ succeeded, revision }) => (succeeded ? revision : undefined)),
      )
      added.push(...batch.map(({ id }) => this.#added(id, addedAt !== undefined)))
    }
    return added
  }

  /**
   * The writes that add a job: put them into a transaction of the same store, so that the job is there exactly if your own writes are. The bound on waiting jobs does
   * not hold for it.
   */
  async writes(data: Payload, options: JobOptions = {}): Promise<JobWrites> {
    const writes = await this.#writes(data, options, false)
    if (options.fence === undefined) return writes
    return { ...writes, compare: [...fencesOf(options.fence).map(fenceCompare), ...writes.compare] }
  }

  async #writes(data: Payload, options: JobOptions, isOneOfMany: boolean): Promise<JobWrites> {
    const job = await this.#prepared(data, options, isOneOfMany)
    const { id, compare, then } = options.id === undefined ? job : await this.#freed(job)
    return { id: decodeURIComponent(id), compare, then }
  }

  /** The id of a job that ended longer ago than it suppresses others is free again. */
  async #freed(job: NewJob): Promise<NewJob> {
    const { store, keys, nowMs } = this.#parts
    const [done] = (await store.range({ key: keys.of('done', job.id) })).kvs
    if (done === undefined || (headerOf<DoneHeader>(done.value).uniqueUntilMs ?? 0) > nowMs()) return job
    const [isFree] = job.compare
    const isSame: Compare = writtenAt(done.key, done.modRevision)
    return {
      ...job,
      compare: isFree === undefined ? [isSame] : [isFree, isSame],
      then: [...job.then, { op: 'delete', key: done.key }],
    }
  }

  async #prepared(data: Payload, options: JobOptions, isOneOfMany = false): Promise<NewJob> {
    warnOfUnknownOptions(options, jobOptionNames)
    const { keys, nowMs } = this.#parts
    const atMs = nowMs()
    const id = options.id === undefined ? this.#parts.newId() : keySegment('id', options.id)
    const { text, typed } = await this.#encoded(data)
    const said = headerFrom({ ...options, ...typed }, atMs)
    for (const job of options.after ?? []) {
      // Its id is unknown here, so it would count as done.
      const { queue = this.name } = job as Partial<AddedJob>
      if (queue !== this.name)
        throw invalidArgument('after', `a job of ${queue}`, `jobs of the queue ${this.name}`)
    }
    const header = isOneOfMany ? { ...said, isOneOfMany } : said
    const record = encodeRecord(header, text)
    assertFits('data', record.length, limitsOf(this.#parts.store.capabilities))
    const key = keys.of('jobs', id)
    const put: Operation = { op: 'put', key, value: record }
    if (options.id === undefined) return { id, header, record, compare: [], then: [put] }
    // An id names one job: a dead one would answer for the new one, and overwrite it when replayed.
    const then = [put, deleteKey(keys.of('dead', id))]
    return { id, header, record, compare: [isAbsent(key), isAbsent(keys.of('done', id))], then }
  }

  /** Has a job done again and again, at these times. Replaces what was repeated under this id. Each is a job of its own, with the id `ID@TIME`. */
  async repeat(id: string, data: Payload, options: RepeatOption & JobOptions): Promise<void> {
    this.#assertOpen()
    warnOfUnknownOptions(options, ['cron', 'timeZone', 'every', ...jobOptionNames])
    const { keys, store, nowMs } = this.#parts
    const { text, typed } = await this.#encoded(data)
    // Each begins a trace of its own: that of this call would never end.
    const header = { ...headerFrom({ ...options, ...typed }, nowMs()), traceparent: options.traceparent }
    shortText('id', id, repeatIdCharsMax)
    assertFits('data', encodeRecord(header, text).length, limitsOf(store.capabilities))
    await setRepeat(store, keys.of('repeats', keySegment('id', id)), options, header, text, options)
  }

  /** False when there was none of this id. Jobs that it has added stay. */
  async stopRepeating(id: string, options?: WriteOptions): Promise<boolean> {
    this.#assertOpen()
    const { keys, store } = this.#parts
    const key = keys.of('repeats', keySegment('id', id))
    return (await writeTxn(store, { compare: [isPresent(key)], then: [deleteKey(key)] }, options)).succeeded
  }

  async repeats(options?: CallOptions): Promise<readonly RepeatedJob[]> {
    this.#assertOpen()
    return await listRepeats(this.#parts.store, this.#parts.keys, options)
  }

  /** Has `handler` do the jobs: one that returns has done its job, one that throws gets it again later. */
  process(handler: Handler<Payload>, options: ProcessOptions = {}): JobWorker<Payload> {
    this.#assertOpen()
    if (typeof handler !== 'function') throw invalidArgument('handler', handler, 'a function')
    warnOfUnknownOptions(options, ['concurrency', 'timeout'])
    const { concurrency, timeout } = withDefaults({ concurrency: 1 }, options)
    return this.#parts.work(handler, {
      concurrency: wholeNumber('concurrency', concurrency, 1, 10_000),
      timeoutMs: timeout === undefined ? undefined : durationArgument('timeout', timeout),
      type: this.#options.type,
    })
  }

  /** The next job, to be ended by hand. Each call takes part in the sharing of the queue as a handler of {@link process} does. */
  async receive(options?: ReceiveOptions): Promise<ReceivedJob<Payload> | undefined> {
    return await this.#whileOpen(options?.signal, (signal) => {
      this.#receiver ??= new Receiver(this.#parts.world, (handler) => this.process(handler))
      return this.#receiver.receive({ ...options, signal })
    })
  }

  /** What the job's handler returned, once it has. */
  async result(id: string, options: { readonly signal?: AbortSignal } = {}): Promise<unknown> {
    const end = await this.#whileOpen(options.signal, (signal) =>
      this.#results.of(keySegment('id', id), signal),
    )
    return resultIn(id, this.#parts.keys, end)
  }

  /** True: the job will not be completed any more, and a handler at work on it is told by its signal. False: it has ended already. */
  async cancel(id: string, options: WriteOptions = {}): Promise<boolean> {
    this.#assertOpen()
    try {
      return await this.#overview.cancel(this.name, id, options)
    } catch (error) {
      // It ended so long ago that nothing is known of it.
      if (isAlthingError(error, 'not-found')) return false
      throw error
    }
  }

  /** Starts no more jobs until {@link resume}; those at work go on. */
  async pause(options?: WriteOptions): Promise<void> {
    this.#assertOpen()
    await this.#overview.setPaused(this.name, true, options)
  }

  async resume(options?: WriteOptions): Promise<void> {
    this.#assertOpen()
    await this.#overview.setPaused(this.name, false, options)
  }

  /** Resolves once no job is left, waiting or at work. */
  async drained(options: Pick<CallOptions, 'signal'> = {}): Promise<void> {
    const { store, world, keys } = this.#parts
    const range = { ...keys.range('jobs'), countOnly: true }
    await this.#whileOpen(options.signal, async (signal) => {
      while ((await store.range(range, { signal })).count > 0) await pause(world, lookMs, signal, true)
    })
  }

  /** Has dead jobs done again, each with all its attempts. Returns their ids. */
  async replay(options: ReplayOptions = {}): Promise<readonly string[]> {
    this.#assertOpen()
    return await this.#overview.replay(this.name, options)
  }

  /** Ends the waits of {@link receive}, {@link result} and {@link drained} with `closed`. Workers go on, and may still add jobs. */
  async close(): Promise<void> {
    this.#waits.abort(refusal('closed', `queue ${this.name} was closed`))
    this.#waits = new AbortController()
    const receiver = this.#receiver
    this.#receiver = undefined
    await receiver?.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #assertOpen(): void {
    this.#parts.closing.throwIfAborted()
  }

  async #whileOpen<T>(signal: AbortSignal | undefined, wait: (any: AbortSignal) => Promise<T>): Promise<T> {
    this.#assertOpen()
    if (signal?.aborted === true) throw abortedError(signal)
    const waits = this.#waits.signal
    try {
      return await keepingAlive(this.#parts.world, withAnySignal([signal, waits, this.#parts.closing], wait))
    } catch (error) {
      this.#assertOpen()
      waits.throwIfAborted()
      throw error
    }
  }

  #added(segment: string, isNew: boolean): AddedJob {
    return { id: segment, queue: this.name, isNew, result: (options) => this.result(segment, options) }
  }

  /** Checked, and with its type and version. */
  async #encoded(payload: Payload): Promise<Encoded> {
    const { type, schema } = this.#options
    if (type === undefined) return { text: dataText(await checkedData(schema, payload)) }
    this.#declared ??= declareType(this.#parts.store, type)
    await this.#declared.catch((error: unknown) => {
      this.#declared = undefined
      throw error
    })
    const { data, ...typed } = await type.encode(payload)
    return { text: dataText(data), typed }
  }

  /** Waits while the queue is full. */
  async #takePlaces(count: number, signal: AbortSignal | undefined): Promise<void> {
    const { store, world, keys, name } = this.#parts
    const endMs = world.clock.monotonicMs() + this.#waitTimeoutMs
    for (;;) {
      this.#assertOpen()
      const nowMs = world.clock.monotonicMs()
      if (this.#room.places >= count && nowMs < this.#room.untilMs) {
        this.#room.places -= count
        return
      }
      const { count: jobs } = await store.range({ ...keys.range('jobs'), countOnly: true }, { signal })
      const free = this.#jobsMax - jobs
      if (free >= count) {
        this.#room = {
          places: Math.max(count, Math.floor(free * freeShare)) - count,
          untilMs: nowMs + countedForMs,
        }
        return
      }
      if (nowMs >= endMs)
        throw refusal('overloaded', `queue ${name} is full: ${jobs} jobs, and ${this.#jobsMax} are allowed`)
      await pause(world, lookMs, signal, true)
      if (signal?.aborted === true) throw abortedError(signal)
    }
  }
}

function bytesOf(write: JobWrites | undefined): number {
  const [first] = write?.then ?? []
  return first?.op === 'put' ? first.value.length : 0
}

function chunksOf<T>(
  items: readonly T[],
  fits: (batch: readonly T[], item: T) => boolean,
): readonly (readonly T[])[] {
  const chunks: T[][] = []
  for (const item of items) {
    const last = chunks.at(-1)
    if (last !== undefined && fits(last, item)) last.push(item)
    else chunks.push([item])
  }
  return chunks
}
