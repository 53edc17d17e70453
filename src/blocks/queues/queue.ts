import { keeps } from '../../core/contracts/compatibility.ts'
import { inHandlerContext } from '../../core/block/handler-context.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { writeTxn, fencesOf, fenceCompare } from '../../core/contracts/fenced-txn.ts'
import { warnOfUnknownOptions } from '../../core/contracts/known-options.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { invalidArgument, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { SqlTransaction } from '../../core/contracts/sql-jobs.ts'
import type { CallOptions, Compare, Operation, WriteOptions } from '../../core/contracts/store.ts'
import { limitsOf } from '../../core/contracts/store.ts'
import { isTraced } from '../../core/contracts/tracing.ts'
import { abortedError, keepingAlive, pause } from '../../core/contracts/waiting.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { StandardSchema } from '../../core/schemas/standard-schema.ts'
import { deleteKey, isPresent } from '../../core/block/key-operations.ts'
import { keySegment, shortText } from '../../core/block/names.ts'
import { dataText } from '../../core/messages/message.ts'
import { checkedData } from '../../core/messages/types/checked-data.ts'
import { declareType } from '../../core/messages/types/declared-types.ts'
import type { MessageType } from '../../core/messages/types/message-type.ts'
import { isEmpty } from './inbox.ts'
import { type Addition, additionOf } from './job-addition.ts'
import { JobIntake } from './job-intake.ts'
import { headerFrom, jobOptionNames, type JobOptions } from './job-options.ts'
import { assertFits, encodeRecord, jobBody } from './job-record.ts'
import { JobResults } from './job-results.ts'
import type { QueueLink } from './queue-link.ts'
import type { QueueOverview, ReplayOptions } from './queue-overview.ts'
import type { QueueSettingsOptions } from './queue-settings.ts'
import { type ReceivedJob, type ReceiveOptions, Receiver } from './receiver.ts'
import { listRepeats, type RepeatedJob, type RepeatOption, setRepeat } from './repeats.ts'
import type { JobHandler, JobWorker, WorkerOptions } from './worker.ts'

export interface QueueOptions<Payload> extends QueueSettingsOptions {
  /** Checks what is added, before it is stored: zod, valibot, arktype or any other Standard Schema. */
  readonly schema?: StandardSchema<Payload>
  /** In place of `schema`: a type whose older and newer versions live side by side. */
  readonly type?: MessageType<Payload>
  /** Jobs that may wait or be at work: past it, `add` waits for `waitTimeout`, then fails with `overloaded`. Default: no limit. */
  readonly jobsMax?: number
  /** Default '5s'. */
  readonly waitTimeout?: Duration
}

export interface ProcessOptions {
  /** Handlers at a time in this process. Default 1. */
  readonly concurrency?: number
  /** Jobs that this worker claims beyond its free handlers, which speeds up short jobs. They count as active, and a crash costs each an attempt. Default 0. */
  readonly prefetch?: number
  /** A handler that takes longer has failed, and its signal fires. Default: no limit. */
  readonly timeout?: Duration
}

interface InTransaction {
  /** On PostgreSQL: your open SQL transaction. The job exists once that commits. */
  readonly transaction?: SqlTransaction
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
  readonly link: QueueLink
  readonly overview: QueueOverview
  newId(): string
  /** Of the service. */
  readonly closing: AbortSignal
  work<Payload>(handler: JobHandler<Payload>, options: WorkerOptions<Payload>): JobWorker<Payload>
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
  readonly #jobsMax: number | undefined
  readonly #waitTimeoutMs: number
  readonly #intake: JobIntake
  readonly #results: JobResults
  readonly #overview: QueueOverview
  #waits = new AbortController()
  #receiver: Receiver<Payload> | undefined
  #room = { places: 0, untilMs: 0 }

  constructor(parts: QueueParts, options: QueueOptions<Payload>) {
    warnOfUnknownOptions(options, [...settingNames, 'schema', 'type', 'jobsMax', 'waitTimeout'])
    const { jobsMax = keeps(parts.link.world, 'jobs-max') ? 10_000 : undefined, waitTimeout } = withDefaults(
      { waitTimeout: '5s' },
      options,
    )
    this.#parts = parts
    this.#options = options
    this.#jobsMax = jobsMax === undefined ? undefined : wholeNumber('jobsMax', jobsMax, 1, 100_000_000)
    this.#waitTimeoutMs = durationArgument('waitTimeout', waitTimeout)
    this.#intake = JobIntake.of(parts.link)
    this.#results = new JobResults(parts.link)
    this.#overview = parts.overview
  }

  get name(): string {
    return this.#parts.link.keys.name
  }

  /** Stores a job; once this resolves, it is not lost. */
  async add(data: Payload, options: JobOptions & InTransaction = {}): Promise<AddedJob> {
    const { signal, timeoutMs, fence, transaction } = options
    if (signal !== undefined || timeoutMs !== undefined || fence !== undefined || transaction !== undefined) {
      const one = { data, ...options, transaction: undefined }
      const [job] = await this.addMany([one], options)
      return job as AddedJob
    }
    const addition = this.#prepared(await this.#encoded(data), options)
    await this.#takePlaces(1, signal)
    return this.#added(options.id ?? addition.job.id, await this.#intake.add(addition))
  }

  /** Stores jobs, as many in one transaction as the engine allows; of each transaction all or none. */
  async addMany(
    jobs: readonly (JobOptions & { readonly data: Payload })[],
    call: WriteOptions & InTransaction = {},
  ): Promise<readonly AddedJob[]> {
    const { signal, timeoutMs, transaction } = call
    const fences = [
      ...new Set([call, ...jobs].flatMap(({ fence }) => (fence === undefined ? [] : fencesOf(fence)))),
    ]
    const fence = fences.length === 0 ? undefined : fences
    const additions: Addition[] = []
    const isOneOfMany = jobs.length > 1 && isTraced()
    for (const { data, ...options } of jobs)
      additions.push(this.#prepared(await this.#encoded(data), options, isOneOfMany))
    await this.#takePlaces(additions.length, signal)
    const areNew = await (transaction === undefined
      ? this.#intake.addMany(additions, { signal, timeoutMs, fence })
      : this.#intake.addIn(transaction, additions, { signal, fence }))
    return additions.map(({ job }, i) => this.#added(jobs[i]?.id ?? job.id, areNew[i] === true))
  }

  /**
   * The writes that add a job: put them into a transaction of the same store, so that the job is there exactly if your own writes are. The bound on waiting jobs does
   * not hold for it.
   */
  async writes(data: Payload, options: JobOptions = {}): Promise<JobWrites> {
    const addition = this.#prepared(await this.#encoded(data), options)
    const writes = { id: options.id ?? addition.job.id, ...(await this.#intake.writes(addition)) }
    if (options.fence === undefined) return writes
    return { ...writes, compare: [...fencesOf(options.fence).map(fenceCompare), ...writes.compare] }
  }

  #prepared({ text, typed }: Encoded, options: JobOptions, isOneOfMany = false): Addition {
    warnOfUnknownOptions(options, jobOptionNames)
    const { keys, store, world } = this.#parts.link
    const atMs = world.clock.wallMs()
    const id = options.id === undefined ? this.#parts.newId() : keySegment('id', options.id)
    const said = headerFrom({ ...options, ...typed }, atMs)
    for (const job of options.after ?? []) {
      // Its id is unknown here, so it would count as done.
      const { queue = this.name } = job as Partial<AddedJob>
      if (queue !== this.name)
        throw invalidArgument('after', `a job of ${queue}`, `jobs of the queue ${this.name}`)
    }
    const header = isOneOfMany ? { ...said, isOneOfMany } : said
    const body = jobBody(header, text)
    assertFits('data', Buffer.byteLength(body), limitsOf(store.capabilities))
    return additionOf(keys, id, body, atMs, true, header)
  }

  /** Has a job done again and again, at these times. Replaces what was repeated under this id. Each is a job of its own, with the id `ID@TIME`. */
  async repeat(id: string, data: Payload, options: RepeatOption & JobOptions): Promise<void> {
    this.#assertOpen()
    warnOfUnknownOptions(options, ['cron', 'timeZone', 'every', ...jobOptionNames])
    const { keys, store, world } = this.#parts.link
    const { text, typed } = await this.#encoded(data)
    // Each begins a trace of its own: that of this call would never end.
    const header = {
      ...headerFrom({ ...options, ...typed }, world.clock.wallMs()),
      traceparent: options.traceparent,
    }
    shortText('id', id, repeatIdCharsMax)
    assertFits('data', encodeRecord(header, text).length, limitsOf(store.capabilities))
    await setRepeat(store, keys.of('repeats', keySegment('id', id)), options, header, text, options)
  }

  /** False when there was none of this id. Jobs that it has added stay. */
  async stopRepeating(id: string, options?: WriteOptions): Promise<boolean> {
    this.#assertOpen()
    const { keys, store } = this.#parts.link
    const key = keys.of('repeats', keySegment('id', id))
    return (await writeTxn(store, { compare: [isPresent(key)], then: [deleteKey(key)] }, options)).succeeded
  }

  async repeats(options?: CallOptions): Promise<readonly RepeatedJob[]> {
    this.#assertOpen()
    return await listRepeats(this.#parts.link.store, this.#parts.link.keys, options)
  }

  /** Has `handler` do the jobs: one that returns has done its job, one that throws gets it again later. */
  process(handler: JobHandler<Payload>, options: ProcessOptions = {}): JobWorker<Payload> {
    this.#assertOpen()
    if (typeof handler !== 'function') throw invalidArgument('handler', handler, 'a function')
    warnOfUnknownOptions(options, ['concurrency', 'prefetch', 'timeout'])
    const { concurrency, prefetch, timeout } = withDefaults({ concurrency: 1, prefetch: 0 }, options)
    return this.#parts.work(inHandlerContext(this.#parts.link.world, handler), {
      concurrency: wholeNumber('concurrency', concurrency, 1, 10_000),
      prefetch: wholeNumber('prefetch', prefetch, 0, 10_000),
      timeoutMs: timeout === undefined ? undefined : durationArgument('timeout', timeout),
      type: this.#options.type,
    })
  }

  /** The next job, to be ended by hand. Each call takes part in the sharing of the queue as a handler of {@link process} does. */
  async receive(options?: ReceiveOptions): Promise<ReceivedJob<Payload> | undefined> {
    return await this.#whileOpen(options?.signal, (signal) => {
      this.#receiver ??= new Receiver(this.#parts.link.world, (handler) => this.process(handler))
      return this.#receiver.receive({ ...options, signal })
    })
  }

  /** What the job's handler returned, once it has. */
  async result(id: string, options: { readonly signal?: AbortSignal } = {}): Promise<unknown> {
    return await this.#whileOpen(options.signal, (signal) => this.#results.of(id, signal))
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
    const { link } = this.#parts
    await this.#whileOpen(options.signal, async (signal) => {
      while (!(await isEmpty(link, { signal }))) await pause(link.world, lookMs, signal, true)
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
      return await keepingAlive(
        this.#parts.link.world,
        withAnySignal([signal, waits, this.#parts.closing], wait),
      )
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
    if (type === undefined)
      return { text: dataText(schema === undefined ? payload : await checkedData(schema, payload)) }
    this.#declared ??= declareType(this.#parts.link.store, type)
    await this.#declared.catch((error: unknown) => {
      this.#declared = undefined
      throw error
    })
    const { data, ...typed } = await type.encode(payload)
    return { text: dataText(data), typed }
  }

  /** Waits while the queue is full. */
  async #takePlaces(count: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.#jobsMax === undefined) return this.#assertOpen()
    const { world } = this.#parts.link
    const endMs = world.clock.monotonicMs() + this.#waitTimeoutMs
    for (;;) {
      this.#assertOpen()
      const nowMs = world.clock.monotonicMs()
      if (this.#room.places >= count && nowMs < this.#room.untilMs) {
        this.#room.places -= count
        return
      }
      const jobs = await this.#intake.length({ signal })
      const free = this.#jobsMax - jobs
      if (free >= count) {
        this.#room = {
          places: Math.max(count, Math.floor(free * freeShare)) - count,
          untilMs: nowMs + countedForMs,
        }
        return
      }
      if (nowMs >= endMs)
        throw refusal(
          'overloaded',
          `queue ${this.name} is full: ${jobs} jobs, and ${this.#jobsMax} are allowed`,
        )
      await pause(world, lookMs, signal, true)
      if (signal?.aborted === true) throw abortedError(signal)
    }
  }
}
