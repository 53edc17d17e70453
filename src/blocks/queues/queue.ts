// The `Queue` handle that `queues.open` returns. It checks each call's options and encodes its data. `JobIntake`
// then adds the jobs, `JobWorker` runs them, `JobResults` waits for them, and `QueueOverview` changes stored jobs.
//
// Only a serverless client has `world.shifts`. After an add, `shifts.tell()` calls the user's `wake` hook, so that a
// worker runs. A pending start is a job that an actor has stored but not yet added: calls by id check for one.
import { type Ending, type EndingHook, ownershipIn, type WorkPort } from '../../core/block/owned-work.ts'
import { awaitingPendingStarts, reachingPendingStarts } from '../../core/block/pending-starts.ts'
import { valueDialects } from '../../core/contracts/values.ts'
import { checkLoss } from '../../core/contracts/check-loss.ts'
import { inHandlerContext } from '../../core/block/handler-context.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { writeTxn, fencesOf, fenceCompare } from '../../core/contracts/fenced-txn.ts'
import {
  assertKnownOptions,
  callNames,
  callOptions,
  refuseOption,
  replaces,
  writeNames,
} from '../../core/contracts/known-options.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { ifError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { SqlTransaction } from '../../core/contracts/sql-jobs.ts'
import type { CallOptions, Compare, Operation, WriteOptions } from '../../core/contracts/store.ts'
import { isTraced } from '../../core/contracts/tracing.ts'
import { abortedError, keepingAlive, pause, settledWithin } from '../../core/contracts/waiting.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { senderMarks } from '../../core/schemas/received-data.ts'
import type { StandardSchema } from '../../core/schemas/standard-schema.ts'
import { deleteKey, isPresent } from '../../core/block/key-operations.ts'
import { checkedName, keySegment } from '../../core/block/names.ts'
import { dataText } from '../../core/messages/message.ts'
import { checkedData } from '../../core/messages/types/checked-data.ts'
import { declareInTransaction } from '../../core/messages/types/declare-in-transaction.ts'
import { declareType } from '../../core/messages/types/declared-types.ts'
import type { MessageType } from '../../core/messages/types/message-type.ts'
import type { Declarer } from '../cron/declared-schedules.ts'
import type { Endings, OpenNotices } from './endings.ts'
import { isEmpty } from './inbox.ts'
import { type Addition, additionOf } from './job-addition.ts'
import { type BatchHandler, JobBatches, type JobBatchOptions } from './job-batches.ts'
import { debounceJob, type DebounceOptions, debounceRule } from './job-debouncer.ts'
import { jobEndings } from './job-endings.ts'
import { headerFrom, jobOptionNames, type JobOptions } from './job-options.ts'
import { liftHold } from './job-postponement.ts'
import { assertFits, encodeRecord, jobBody, type JobHeader } from './job-record.ts'
import { JobResults } from './job-results.ts'
import type { QueueLink } from './queue-link.ts'
import { type QueueOverview, type ReplayOptions, replayNames } from './queue-overview.ts'
import {
  afterEarlierAdds,
  assertDependenciesKnown,
  notePromised,
  unknownDependencies,
} from './known-dependencies.ts'
import type { OwnSettings, ProducerSettings } from './producer-settings.ts'
import { type QueueSettingsOptions, settingNames } from './queue-settings.ts'
import { type ReceivedJob, type ReceiveOptions, Receiver } from './receiver.ts'
import {
  addOverdue,
  checkRepeatId,
  listRepeats,
  type RepeatedJob,
  type RepeatOption,
  repeatOptionNames,
  repeatTimes,
  setRepeat,
  timesOf,
} from './repeats.ts'
import { type CoStatement, coStatement } from './stored-statements.ts'
import { missedRule } from './missed-repeats.ts'
import type { JobHandler, JobWorker, WorkerOptions } from './worker.ts'
import { type Listing, listing, pagedListing } from '../../core/contracts/listing.ts'
import type { World } from '../../core/contracts/world.ts'
import { type JobFilter, type JobSummary } from './job-finder.ts'
import { awaitResult, type ResultOptions } from '../../core/block/result-wait.ts'
import { secondConnectionMs } from '../../core/contracts/sql-transaction.ts'
import { freeCancelledIds, replacesCancelled } from './cancelled-ids.ts'
import { assertResident } from '../../core/contracts/shifts.ts'

/** Options for `queues.open`. */
export interface QueueOptions<Payload> extends QueueSettingsOptions {
  /**
   * Validates each payload before it is stored, and before this process's handler gets it. It accepts any
   * Standard Schema, such as Zod, Valibot or ArkType.
   */
  readonly schema?: StandardSchema<Payload>
  /**
   * A versioned message type from `messageType`. Use it instead of `schema` if the payload changes between releases.
   */
  readonly type?: MessageType<Payload>
  /**
   * The maximum number of unfinished jobs. Beyond it, `add` waits for `waitTimeout`, then fails with
   * `overloaded`. Default: no limit.
   */
  readonly maxJobs?: number
  /** How long `add` waits for room in a full queue before it fails with `overloaded`. Default `'5s'`. */
  readonly waitTimeout?: Duration
}

/** Options for `queue.process`. */
export interface ProcessOptions {
  /** The maximum number of jobs that this worker runs at once, from 1 to 10,000. Default 1. */
  readonly concurrency?: number
  /**
   * How many extra jobs the worker claims in advance, from 0 to 10,000. This speeds up short jobs. Prefetched
   * jobs count as active, and each loses an attempt if the worker crashes. Default: as many
   * as the worker can start within about 100 ms, or 0 if the queue has limits or only one attempt.
   */
  readonly prefetch?: number
  /**
   * The time limit for each attempt. When it expires, the attempt fails and `job.signal` fires. The retry
   * waits for the handler to end, for up to ten times the limit and at most a minute. Default: no limit.
   */
  readonly timeout?: Duration
  /** Drains this process's other workers on the queue, as a hot reload needs. Default false: they share its jobs. */
  readonly replace?: boolean
}

interface InTransaction {
  /**
   * Your open SQL transaction, from `pg`, postgres.js, Kysely, Drizzle, Knex, Prisma, Sequelize or TypeORM.
   * The job is added only if it commits. Requires the PostgreSQL engine, on the same database.
   */
  readonly transaction?: SqlTransaction
}

interface HoldTarget extends WriteOptions {
  /** Applies only to the jobs with this `key`. Default: the whole queue. */
  readonly key?: string | undefined
}

/** A job that was added. */
export interface AddedJob<Result = unknown> {
  /** The job's id. */
  readonly id: string
  /** The name of the job's queue. */
  readonly queue?: string
  /** False if a job with this id already existed, so nothing was added. */
  readonly isNew: boolean
  /**
   * Waits for the job to finish, and returns its handler's result.
   * @throws `failed` if the job is in the dead-letter queue, `aborted` if it was cancelled, or `not-found` if
   * it is unknown or its result has expired.
   */
  result(options?: ResultOptions): Promise<Result>
}

/** The conditions and writes that add a job, for use in your own transaction. */
export interface JobWrites {
  /** The job's id. */
  readonly id: string
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
}

/** A {@link Queue} whose handlers must return a `Result`. */
export interface TypedQueue<Payload, Result> extends Queue<Payload, Result> {
  /** Starts a worker. Returning completes a job, and throwing fails its attempt. See {@link Queue.process}. */
  process(handler: JobHandler<Payload, Result>, options?: ProcessOptions): JobWorker<Payload>
  /** Starts a worker whose handler takes several jobs at once. See {@link Queue.processBatch}. */
  processBatch(handler: BatchHandler<Payload, Result>, options?: JobBatchOptions): JobWorker<Payload>
}

/** A payload as JSON. `typed` and `marks` are header fields: its message type, its schema and the queue's settings. */
interface Encoded {
  readonly text: string
  readonly typed?: { readonly type: string; readonly version: number }
  readonly marks: Pick<JobHeader, 'isInput' | 'checkedBy' | 'statedBy' | 'queueAttempts' | 'unseenAfter'>
}

/** What the queue service gives each handle. */
export interface QueueParts {
  readonly link: QueueLink
  /** The settings that this handle was opened with, if any. */
  readonly ownSettings: OwnSettings | undefined
  readonly producers: ProducerSettings
  readonly overview: QueueOverview
  newId(): string
  /** Fires when the queue service closes. */
  readonly closing: AbortSignal
  readonly openQueue: OpenNotices
  /** Returns what declares this process's repeats on the queue. The first call starts it. */
  declarer(): Declarer
  /** Stops declaring the repeat with this id. */
  withdraw(id: string): void
  work<Payload>(handler: JobHandler<Payload>, options: WorkerOptions<Payload>): JobWorker<Payload>
}

const queueOptionNames = [...settingNames, 'keepFor', 'schema', 'type', 'maxJobs', 'waitTimeout']
const maxHoldMs = 30 * 86_400_000
/** How often `drained()`, and an `add` that waits for room, count the jobs. */
const pollMs = 50
/** After counting the jobs, a handle may fill this share of the free places, for this long, without a new count. */
const uncounted = { share: 0.1, forMs: 1_000 }

/**
 * A durable job queue. Each job runs at least once and is owned by one worker at a time, so make handlers idempotent.
 */
export class Queue<Payload = unknown, Result = unknown> {
  readonly #parts: QueueParts
  readonly #world: World
  readonly #workers = new Set<JobWorker<Payload>>()
  readonly #options: QueueOptions<Payload>
  #declaringType: Promise<void> | undefined
  #isTypeDeclared = false
  readonly #maxJobs: number | undefined
  readonly #waitTimeoutMs: number
  readonly #results: JobResults
  readonly #endings: Endings
  /** Rejects the pending waits when this handle closes. */
  #waitsAborter = new AbortController()
  #receiver: Receiver<Payload> | undefined
  /** How many more jobs may be added without counting the queue again, and until when. */
  #room = { places: 0, untilMs: 0 }

  constructor(parts: QueueParts, options: QueueOptions<Payload>) {
    this.#world = parts.link.world
    assertKnownOptions(options, queueOptionNames)
    const { maxJobs, waitTimeout } = withDefaults({ waitTimeout: '5s' }, options)
    this.#parts = parts
    this.#options = options
    this.#maxJobs = maxJobs === undefined ? undefined : wholeNumber('maxJobs', maxJobs, 1, 100_000_000)
    this.#waitTimeoutMs = durationArgument('waitTimeout', waitTimeout)
    this.#results = new JobResults(parts.link)
    const erase = async (id: string) =>
      (await this.cancel(id)) || (await this.dropDeadLetter(id).catch(ifError('not-found')))
    const isBusy = (): boolean => [...this.#workers].some((worker) => worker.hasBacklog)
    this.#endings = jobEndings(parts.link, parts.openQueue, { erase, isBusy })
  }

  /** @internal The interface through which an actor controls the work that it starts here. */
  get workPort(): WorkPort {
    return this.#endings
  }

  /** The queue's name. */
  get name(): string {
    return this.#parts.link.keys.name
  }

  /**
   * Adds a job, and resolves once the engine has stored it.
   * @throws `invalid-argument` for an invalid payload or option, `too-large` for an oversized payload,
   * `not-found` for an unknown job in `after`, or `overloaded` if the queue stays full.
   *
   * @example
   * ```ts
   * const mail = althing.queues.open<{ to: string }>('mail')
   * await mail.add({ to: 'ada@example.com' }, { id: 'welcome-ada', delay: '10m' })
   * ```
   */
  async add(data: Payload, options: JobOptions & InTransaction = {}): Promise<AddedJob<Result>> {
    const { signal, timeoutMs, fence, transaction } = options
    const needsOwnRequest =
      signal !== undefined || timeoutMs !== undefined || fence !== undefined || transaction !== undefined
    if (needsOwnRequest) {
      const entry = { data, ...options, transaction: undefined }
      const [job] = await this.addMany([entry], { signal, timeoutMs, fence, transaction })
      return job as AddedJob<Result>
    }
    // A job with `after` must not overtake this process's pending adds of its dependencies.
    const add = () => this.#add(data, options)
    return await (options.after === undefined ? add() : afterEarlierAdds(this.#parts.link, options, add))
  }

  async #add(data: Payload, options: JobOptions): Promise<AddedJob<Result>> {
    const addition = this.#toAddition(await this.#encode(data), options)
    const ready = this.#beforeAdd([options], {})
    if (ready !== undefined) await ready
    await this.#waitForRoom(1, undefined)
    let isNew = await this.#parts.link.intake.add(addition)
    // The id may belong to a cancelled job, which does not count as a duplicate.
    if (!isNew && (await this.#freeCancelledIds([options], {})).size > 0)
      isNew = await this.#parts.link.intake.add(addition)
    if (this.#world.shifts) await this.#world.shifts.tell()
    return this.#addedJob(options.id ?? addition.job.id, isNew)
  }

  /**
   * Adds several jobs. A large batch is split into several transactions, so only part of it may be stored if
   * the call fails. It throws like {@link add}.
   *
   * @example
   * ```ts
   * await althing.queues.open<number>('squares').addMany([{ data: 1 }, { data: 2, priority: 5 }])
   * ```
   */
  async addMany(
    jobs: readonly (JobOptions & { readonly data: Payload })[],
    call: WriteOptions & InTransaction = {},
  ): Promise<readonly AddedJob<Result>[]> {
    call = callOptions(call, ['transaction', ...writeNames])
    const { signal, timeoutMs, transaction } = call
    const fences = [call, ...jobs].flatMap(({ fence }) => (fence === undefined ? [] : fencesOf(fence)))
    const fence = fences.length === 0 ? undefined : [...new Set(fences)]
    if (transaction !== undefined) await this.#declareTypeIn(transaction)
    const additions: Addition[] = []
    const isOneOfMany = jobs.length > 1 && isTraced()
    for (const { data, ...options } of jobs) {
      const encoded = await this.#encode(data, { declaresType: transaction === undefined })
      additions.push(this.#toAddition(encoded, options, isOneOfMany))
    }
    const ready = this.#beforeAdd(jobs, { signal, timeoutMs })
    if (transaction === undefined) {
      if (ready !== undefined) await ready
      await this.#waitForRoom(additions.length, signal)
    } else {
      // The user's transactions may hold all connections of the pool, so `ready` may never get one.
      if (ready !== undefined)
        await Promise.race([ready, settledWithin(this.#world, ready, secondConnectionMs)])
      this.#assertOpen()
      // Other jobs may name these in `after` before the transaction commits.
      for (const { job } of additions) notePromised(this.#parts.link, job.id)
    }
    const added = new Set<Addition>()
    const store = async (batch: readonly Addition[]): Promise<void> => {
      const areNew = await (transaction === undefined
        ? this.#parts.link.intake.addMany(batch, { signal, timeoutMs, fence })
        : this.#parts.link.intake.addIn(transaction, batch, { signal, fence }))
      for (const [i, each] of batch.entries()) if (areNew[i] === true) added.add(each)
    }
    await store(additions)
    if (added.size < additions.length) {
      const notAdded = jobs.filter((_, i) => !added.has(additions[i] as Addition))
      const free = await this.#freeCancelledIds(notAdded, call)
      if (free.size > 0) await store(additions.filter((each) => !added.has(each) && free.has(each.job.id)))
    }
    if (this.#world.shifts) await this.#world.shifts.tell()
    return additions.map((each, i) => this.#addedJob(jobs[i]?.id ?? each.job.id, added.has(each)))
  }

  /** Publishes this handle's settings to the workers, and checks the jobs' dependencies. Usually no wait is needed. */
  #beforeAdd(jobs: readonly JobOptions[], { signal, timeoutMs }: CallOptions): Promise<void> | undefined {
    this.#assertOpen()
    const { link, ownSettings, producers } = this.#parts
    const published = ownSettings && producers.publish(ownSettings, { signal, timeoutMs })
    if (jobs.every(({ after }) => after === undefined)) return published
    return Promise.resolve(published).then(() => assertDependenciesKnown(link, jobs, { signal, timeoutMs }))
  }

  /** Frees the ids that cancelled jobs still hold. Returns the ids that may be free now. */
  async #freeCancelledIds(
    jobs: readonly JobOptions[],
    call: WriteOptions & InTransaction,
  ): Promise<ReadonlySet<string>> {
    const { link } = this.#parts
    const ids = jobs.filter((job) => replacesCancelled(job)).map(({ id = '' }) => keySegment('id', id))
    if (call.transaction === undefined) return await freeCancelledIds(link, ids, call)
    const withShortTimeout = { ...call, timeoutMs: secondConnectionMs }
    return await freeCancelledIds(link, ids, withShortTimeout).catch(ifError('timeout', new Set<string>()))
  }

  /**
   * Returns the writes that add a job, without running them. Include them in a store transaction to add the
   * job atomically with your own changes. `maxJobs` does not apply.
   *
   * @example
   * ```ts
   * const job = await althing.queues.open<string>('mail').writes('ada')
   * await althing.store.transaction().thenPut('users/ada', {}).include(job).commit()
   * ```
   */
  async writes(data: Payload, options: JobOptions = {}): Promise<JobWrites> {
    const encoded = await this.#encode(data)
    let addition = this.#toAddition(encoded, options)
    await this.#beforeAdd([], options)
    // Unknown dependencies are no error yet, because they may still join the same transaction.
    const unseenAfter = await unknownDependencies(this.#parts.link, [options], { signal: options.signal })
    if (unseenAfter.length > 0)
      addition = this.#toAddition({ ...encoded, marks: { ...encoded.marks, unseenAfter } }, options)
    await this.#freeCancelledIds([options], options)
    notePromised(this.#parts.link, addition.job.id)
    const writes = { id: options.id ?? addition.job.id, ...(await this.#parts.link.intake.writes(addition)) }
    if (options.fence === undefined) return writes
    return { ...writes, compare: [...fencesOf(options.fence).map(fenceCompare), ...writes.compare] }
  }

  #toAddition({ text, typed, marks }: Encoded, options: JobOptions, isOneOfMany = false): Addition {
    assertKnownOptions(options, jobOptionNames)
    const { keys, store, world } = this.#parts.link
    const atMs = world.clock.wallMs()
    const id = options.id === undefined ? this.#parts.newId() : keySegment('id', options.id)
    const baseHeader = Object.assign(
      headerFrom({ ...options, ...typed }, atMs),
      ownershipIn(world, options),
      marks,
    )
    for (const job of options.after ?? []) {
      // A job of another queue is unknown in this one, so it would count as completed.
      const { queue = this.name } = job as Partial<AddedJob>
      if (queue !== this.name)
        throw invalidArgument('after', `a job of ${queue}`, `jobs of the queue ${this.name}`)
    }
    const header = isOneOfMany ? { ...baseHeader, isOneOfMany } : baseHeader
    const body = jobBody(header, text)
    assertFits('data', Buffer.byteLength(body), store)
    return additionOf(keys, id, body, atMs, true, header)
  }

  /**
   * Adds a job that starts after `delay` without another call for this `id`. Until the job starts, each call
   * replaces its data and returns it with `isNew: false`. A later call adds a new job, which runs
   * after that one has ended, so the last data always runs last. It throws like {@link add}.
   *
   * @example
   * ```ts
   * await althing.queues.open('index').debounce('page-7', { page: 7 }, { delay: '5s', maxDelay: '1m' })
   * ```
   */
  async debounce(id: string, data: Payload, options: DebounceOptions): Promise<AddedJob<Result>> {
    this.#assertOpen()
    const { job, ...rule } = debounceRule(id, options)
    const addition = this.#toAddition(await this.#encode(data), job)
    await this.#beforeAdd([], job)
    const makeRoom = () => this.#waitForRoom(1, job.signal)
    const added = await debounceJob(this.#parts.link, { ...rule, job: addition.job, makeRoom })
    if (this.#world.shifts) await this.#world.shifts.tell()
    return this.#addedJob(added.id, added.isNew)
  }

  /**
   * Adds a job on a cron schedule or at a fixed interval. It replaces any schedule with this id. Each
   * occurrence is a separate job with the id `<id>@<time>`. Call it at every start, or else set `standalone`.
   *
   * @example
   * ```ts
   * await althing.queues.open('reports').repeat('nightly', {}, { cron: '0 3 * * *' })
   * ```
   */
  async repeat(id: string, data: Payload, options: RepeatOption & JobOptions): Promise<void> {
    this.#assertOpen()
    assertKnownOptions(options, [...repeatOptionNames, ...jobOptionNames])
    const { standalone = false } = options
    if (typeof standalone !== 'boolean') throw invalidArgument('standalone', standalone, 'true or false')
    refuseOption('queue.repeat', options, 'id')
    const { keys, store, world } = this.#parts.link
    const { text, typed, marks } = await this.#encode(data)
    // Each occurrence begins its own trace. Otherwise the trace of this call would never end.
    const header = {
      ...headerFrom({ ...options, ...typed }, world.clock.wallMs()),
      ...ownershipIn(world, options),
      ...marks,
      traceparent: options.traceparent,
    }
    checkRepeatId(id)
    assertFits('data', encodeRecord(header, text).length, store)
    const declaredBy = { declarer: () => this.#parts.declarer(), nowMs: () => world.clock.wallMs() }
    // A process declares the repeats in its code on its lease, so that stale ones show. A serverless one has no lease.
    const isStandalone = standalone || options.fence !== undefined || world.isServerless === true
    const key = keys.of('repeats', keySegment('id', id))
    const { cron, timeZone, every, missed, maxMissed } = options
    const schedule: RepeatOption = { cron, timeZone, every, missed, maxMissed }
    if (missedRule(schedule).missed === 'run-all') {
      // Validate the new schedule, then add the jobs that the old one still owes.
      repeatTimes(schedule)
      await addOverdue(this.#parts.link, key, { signal: options.signal, timeoutMs: options.timeoutMs })
    }
    await this.#beforeAdd([], options)
    await setRepeat(store, key, schedule, header, text, options, isStandalone ? undefined : declaredBy)
    if (isStandalone) this.#parts.withdraw(id)
    if (world.shifts === undefined) return
    const nowMs = world.clock.wallMs()
    world.shifts.due(timesOf(repeatTimes(schedule)).next(nowMs) - nowMs, keys.name)
    await world.shifts.tell()
  }

  /** Removes a schedule, and returns whether it existed. Jobs that it already added remain. */
  async stopRepeating(id: string, options?: WriteOptions): Promise<boolean> {
    options = callOptions(options, writeNames)
    this.#assertOpen()
    const { keys, store } = this.#parts.link
    const key = keys.of('repeats', keySegment('id', id))
    const reply = await writeTxn(store, { compare: [isPresent(key)], then: [deleteKey(key)] }, options)
    this.#parts.withdraw(id)
    return reply.succeeded
  }

  /** Lists the schedules created with {@link repeat}. */
  repeats(options?: CallOptions): Listing<RepeatedJob> {
    return listing(async () => {
      this.#assertOpen()
      return await listRepeats(this.#parts.link.store, this.#parts.link.keys, callOptions(options))
    })
  }

  /**
   * Starts a worker that calls `handler` for each job. Returning completes the job and stores the result.
   * Throwing retries it with backoff; after its last attempt, it goes to the dead-letter queue.
   * @throws `invalid-argument` if an option is invalid.
   *
   * @example
   * ```ts
   * const mail = althing.queues.open<{ to: string }>('mail')
   * const worker = mail.process((job) => console.log(job.data.to), { concurrency: 10 })
   * // On shutdown:
   * await worker.close()
   * ```
   */
  process(handler: JobHandler<Payload>, options: ProcessOptions = {}): JobWorker<Payload> {
    this.#assertOpen()
    if (typeof handler !== 'function') throw invalidArgument('handler', handler, 'a function')
    assertKnownOptions(options, ['concurrency', 'prefetch', 'timeout', 'replace'])
    const { concurrency, prefetch, timeout } = withDefaults({ concurrency: 1, prefetch: 0 }, options)
    return this.#startWorker(inHandlerContext(this.#world, handler), {
      concurrency: wholeNumber('concurrency', concurrency, 1, 10_000),
      prefetch: wholeNumber('prefetch', prefetch, 0, 10_000),
      sizesClaims: options.prefetch === undefined,
      coStatement: Reflect.get(options, coStatement) as CoStatement | undefined,
      timeoutMs: timeout === undefined ? undefined : durationArgument('timeout', timeout),
      replace: replaces(options),
    })
  }

  /**
   * Starts a worker that calls `handler` with up to `size` jobs at once. Returning completes them, and throwing
   * fails their attempts. `job.fail` and `job.succeed` decide for one job. Each job is retried on its own.
   * @throws `invalid-argument` if an option is invalid.
   *
   * @example
   * ```ts
   * althing.queues.open<number>('rows').processBatch((jobs) => {
   *   for (const job of jobs) if (job.data < 0) job.fail('negative')
   * }, { size: 500, wait: '1s' })
   * ```
   */
  processBatch(handler: BatchHandler<Payload>, options: JobBatchOptions = {}): JobWorker<Payload> {
    this.#assertOpen()
    const batches = new JobBatches(this.#world, handler, options)
    const { slots: concurrency, timeoutMs } = batches
    const replace = replaces(options)
    return this.#startWorker((job) => batches.add(job), {
      concurrency,
      prefetch: 0,
      timeoutMs,
      replace,
      batches,
    })
  }

  #startWorker(
    handler: JobHandler<Payload>,
    options: Omit<WorkerOptions<Payload>, 'type' | 'schema'>,
  ): JobWorker<Payload> {
    const { type, schema } = this.#options
    const worker = this.#parts.work(handler, { ...options, type, schema })
    this.#workers.add(worker)
    void worker.closed.then(() => this.#workers.delete(worker))
    return worker
  }

  /**
   * Waits for the next job. You must finish it with `ack`, `nack` or `reject`. Returns `undefined` if none
   * arrives within `timeout`.
   *
   * @example
   * ```ts
   * const job = await althing.queues.open('mail').receive({ timeout: '5s' })
   * await job?.ack()
   * ```
   */
  async receive(options?: ReceiveOptions): Promise<ReceivedJob<Payload, Result> | undefined> {
    if (options !== undefined) assertKnownOptions(options, ['timeout', 'signal'])
    assertResident(this.#world, 'queue.receive()')
    return await this.#whileOpen(options?.signal, (signal) => {
      this.#receiver ??= new Receiver(this.#world, (handler) => this.process(handler, { prefetch: 0 }))
      return this.#receiver.receive({ ...options, signal })
    })
  }

  /**
   * Waits for the job to finish, and returns its handler's result.
   * @throws `failed` if the job is in the dead-letter queue, `aborted` if it was cancelled, or `not-found` if
   * it is unknown or its result has expired.
   */
  async result(id: string, options: ResultOptions = {}): Promise<Result> {
    return await awaitResult(this.#world, options, (signal) =>
      awaitingPendingStarts(this.#parts.link, { kind: 'job', name: this.name, id }, { signal }, () =>
        this.#whileOpen(signal, (any) => this.#results.of(id, any) as Promise<Result>),
      ),
    )
  }

  /**
   * Cancels a job, and fires its handler's signal if it is running. Returns false if the job is unknown or
   * has already ended.
   *
   * @example
   * ```ts
   * await althing.queues.open('mail').cancel('welcome-ada')
   * ```
   */
  async cancel(id: string, options: WriteOptions = {}): Promise<boolean> {
    options = callOptions(options, writeNames)
    this.#assertOpen()
    const work = { kind: 'job', name: this.name, id, handle: this } as const
    return await reachingPendingStarts(this.#parts.link, work, options, () =>
      this.#parts.overview.cancel(this.name, id, options).catch(ifError('not-found', false)),
    )
  }

  /**
   * Runs a durable hook for the jobs that were added with `onEnd: name`. Each ending reaches one process that runs
   * the hook, also a cancellation by an operator. The handler is retried if it throws or its process dies.
   *
   * @example
   * ```ts
   * const mail = althing.queues.open<string>('mail')
   * mail.onEnd('audit', ({ id, state }) => console.log(id, state))
   * await mail.add('ada@example.com', { onEnd: 'audit' })
   * ```
   */
  onEnd(name: string, handler: (ending: Ending<Result>) => unknown): EndingHook {
    return this.#endings.hook(name, handler)
  }

  /**
   * Moves a job that has not started, or awaits a retry, to a new time: after `delay`, or `at` a date. Returns
   * false if the job is unknown, is running or has ended.
   * @throws `invalid-argument` unless exactly one valid `delay` or `at` is given.
   *
   * @example
   * ```ts
   * await althing.queues.open('mail').reschedule('reminder-ada', { delay: '1d' })
   * ```
   */
  async reschedule(id: string, options: Pick<JobOptions, 'delay' | 'at'> & WriteOptions): Promise<boolean> {
    this.#assertOpen()
    const { delay, at } = options ?? {}
    if ((delay === undefined) === (at === undefined))
      throw invalidArgument('options', options, 'either { delay } or { at }')
    const { delay: _, at: __, ...call } = callOptions(options, ['delay', 'at', ...writeNames])
    const { notBeforeMs, delayMs } = headerFrom({ delay, at }, this.#world.clock.wallMs())
    const move = () => this.#parts.overview.reschedule(this.name, id, { notBeforeMs, delayMs }, call)
    const work = { kind: 'job', name: this.name, id } as const
    return await reachingPendingStarts(this.#parts.link, work, call, move, 'wait')
  }

  /**
   * Stops all workers from starting jobs, or jobs with one `key`, for up to 30 days. Running jobs continue. A
   * longer hold that is already in place stays.
   * @throws `invalid-argument` for an invalid duration or key, or `overloaded` if 1,000 other keys are on hold.
   *
   * @example
   * ```ts
   * await althing.queues.open('prompts').hold('30s', { key: 'tenant-7' })
   * ```
   */
  async hold(duration: Duration, options: HoldTarget = {}): Promise<void> {
    options = callOptions(options, ['key', ...writeNames])
    this.#assertOpen()
    const forMs = durationArgument('duration', duration)
    if (forMs > maxHoldMs)
      throw invalidArgument('duration', duration, 'at most 30 days; use pause() for longer')
    await this.#parts.link.holds.place(heldKeyOf(options), forMs, options)
  }

  /** Ends a {@link hold} early. Jobs that it has postponed keep their time, unless others of their key wait behind them. */
  async liftHold(options: HoldTarget = {}): Promise<void> {
    options = callOptions(options, ['key', ...writeNames])
    this.#assertOpen()
    await liftHold(this.#parts.link, heldKeyOf(options), options)
  }

  /** Stops all workers from starting jobs until {@link resume}. Running jobs continue. */
  async pause(options?: WriteOptions): Promise<void> {
    options = callOptions(options, writeNames)
    this.#assertOpen()
    await this.#parts.overview.setPaused(this.name, true, options)
  }

  /** Resumes a paused queue. */
  async resume(options?: WriteOptions): Promise<void> {
    options = callOptions(options, writeNames)
    this.#assertOpen()
    await this.#parts.overview.setPaused(this.name, false, options)
  }

  /** Resolves once the queue has no unfinished jobs. */
  async drained(options: Pick<CallOptions, 'signal'> = {}): Promise<void> {
    assertKnownOptions(options, ['signal'])
    const { link } = this.#parts
    await this.#whileOpen(options.signal, async (signal) => {
      while (!(await isEmpty(link, { signal }))) await pause(link.world, pollMs, signal, true)
    })
  }

  /**
   * Retries jobs from the dead-letter queue with their attempts reset, and returns their ids.
   *
   * @example
   * ```ts
   * await althing.queues.open('mail').replay({ contains: 'ECONNRESET', perSecond: 10 })
   * ```
   */
  async replay(options: ReplayOptions = {}): Promise<readonly string[]> {
    options = callOptions(options, replayNames)
    this.#assertOpen()
    return await this.#parts.overview.replay(this.name, options)
  }

  /** Lists the jobs in the dead-letter queue, oldest first. `await` gives the first `limit` (default 100), and `for await` gives all. */
  deadLetters(
    options: CallOptions & Pick<Partial<JobFilter>, 'contains' | 'limit'> = {},
  ): Listing<JobSummary> {
    // `await` gives the jobs of a page without its cursor, so the cursors are kept aside.
    const cursors = new WeakMap<object, string | undefined>()
    const page = async (cursor?: string): Promise<readonly JobSummary[]> => {
      this.#assertOpen()
      const { limit = 100, ...filter } = callOptions(options, ['contains', 'limit', ...callNames])
      const found = await this.#parts.overview
        .jobs(this.name, { ...filter, limit, cursor, state: 'dead' })
        .catch(ifError('not-found'))
      const jobs = found?.jobs ?? []
      cursors.set(jobs, found?.cursor)
      return jobs
    }
    return pagedListing(
      page,
      (jobs) => jobs,
      (jobs) => (cursors.get(jobs) === undefined ? undefined : page(cursors.get(jobs))),
    )
  }

  /** Retries one dead job with its attempts reset. Returns false if the dead-letter queue has no such job. */
  replayDeadLetter(id: string, options: WriteOptions = {}): Promise<boolean> {
    return this.#changeDead('replay', id, options)
  }

  /** Deletes one dead job. Returns false if the dead-letter queue has no such job. */
  dropDeadLetter(id: string, options: WriteOptions = {}): Promise<boolean> {
    return this.#changeDead('purge', id, options)
  }

  async #changeDead(action: 'replay' | 'purge', id: string, options: WriteOptions): Promise<boolean> {
    this.#assertOpen()
    const selection = { ...callOptions(options, writeNames), id: checkedName('id', id) }
    const ids = await this.#parts.overview[action](this.name, selection)
      .catch(ifError('not-found', []))
      .catch(ifError('conflict', []))
    return ids.length > 0
  }

  /**
   * Rejects pending calls of {@link receive}, {@link result} and {@link drained} with `closed`. It also closes
   * the workers that this handle started. You can still add jobs.
   */
  async close(): Promise<void> {
    this.#waitsAborter.abort(refusal('closed', `queue ${this.name} was closed`))
    this.#waitsAborter = new AbortController()
    const { ownSettings, producers } = this.#parts
    if (ownSettings !== undefined) producers.withdraw(ownSettings)
    const receiver = this.#receiver
    this.#receiver = undefined
    await receiver?.close()
    await Promise.all([...this.#workers].map((worker) => worker.close()))
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #assertOpen(): void {
    this.#parts.closing.throwIfAborted()
  }

  async #whileOpen<T>(signal: AbortSignal | undefined, wait: (any: AbortSignal) => Promise<T>): Promise<T> {
    this.#assertOpen()
    if (signal?.aborted === true) throw abortedError(signal)
    const waits = this.#waitsAborter.signal
    try {
      return await keepingAlive(this.#world, withAnySignal([signal, waits, this.#parts.closing], wait))
    } catch (error) {
      this.#assertOpen()
      waits.throwIfAborted()
      throw error
    }
  }

  #addedJob(id: string, isNew: boolean): AddedJob<Result> {
    return { id, queue: this.name, isNew, result: (options) => this.result(id, options) }
  }

  async #declareTypeIn(transaction: SqlTransaction): Promise<void> {
    const { type } = this.#options
    if (type === undefined || this.#isTypeDeclared) return
    const { link } = this.#parts
    const readKey = (key: string) => link.jobs.sql.readKey(transaction, key)
    this.#isTypeDeclared = await declareInTransaction(link, type, readKey)
  }

  /** Validates and serializes a payload. By default, it first registers the queue's message type in the store. */
  async #encode(payload: Payload, options?: { declaresType: boolean }): Promise<Encoded> {
    const { ownSettings, producers } = this.#parts
    const { type, schema } = this.#options
    const checked = type !== undefined || schema === undefined ? payload : await checkedData(schema, payload)
    checkLoss('data', checked)
    const marks = {
      ...(type === undefined && senderMarks(schema, payload, checked)),
      ...(ownSettings && producers.markOf(ownSettings)),
    }
    if (type === undefined) return { text: dataText(checked, 'data', valueDialects.internal), marks }
    if (options?.declaresType !== false) {
      this.#declaringType ??= declareType(this.#parts.link.store, type)
      await this.#declaringType.catch((error: unknown) => {
        this.#declaringType = undefined
        throw error
      })
    }
    const { data, ...typed } = await type.encode(payload)
    return { text: dataText(data, 'data', valueDialects.internal), typed, marks }
  }

  /** Waits until `maxJobs` leaves room for `count` more jobs. Rejects with `overloaded` after `waitTimeout`. */
  async #waitForRoom(count: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.#maxJobs === undefined) return this.#assertOpen()
    const { world } = this.#parts.link
    const endMs = world.clock.monotonicMs() + this.#waitTimeoutMs
    for (;;) {
      this.#assertOpen()
      const nowMs = world.clock.monotonicMs()
      if (this.#room.places >= count && nowMs < this.#room.untilMs) {
        this.#room.places -= count
        return
      }
      const jobs = await this.#parts.link.intake.length({ signal })
      const free = this.#maxJobs - jobs
      if (free >= count) {
        const places = Math.max(0, Math.floor(free * uncounted.share) - count)
        this.#room = { places, untilMs: nowMs + uncounted.forMs }
        return
      }
      const message = `queue ${this.name} is full: ${jobs} jobs, and ${this.#maxJobs} are allowed`
      if (nowMs >= endMs) throw refusal('overloaded', message)
      await pause(world, pollMs, signal, true)
      if (signal?.aborted === true) throw abortedError(signal)
    }
  }
}

function heldKeyOf(options: HoldTarget): string {
  return options.key === undefined ? '' : encodeURIComponent(checkedName('key', options.key))
}
