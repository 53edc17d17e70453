import { nameOfSegment } from '../../core/block/names.ts'
import { drainWithin, type ShutdownBudget } from '../../core/block/shutdown-budget.ts'
import { withinScope } from '../../core/block/call-scope.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { QueueStatus, StoredJob } from '../../core/contracts/job-store.ts'
import { isAbortOf, logUserError } from '../../core/contracts/log-user-error.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { isStoreFull } from '../../core/contracts/store-reserve.ts'
import { keepingAlive, pause, settledWithin, untilAborted } from '../../core/contracts/waiting.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import { type HandledMessage, handleTraced } from '../../core/messages/traced-handler.ts'
import type { MessageType } from '../../core/messages/types/message-type.ts'
import { acceptedData } from '../../core/messages/types/checked-data.ts'
import { checkReceived } from '../../core/schemas/received-data.ts'
import type { StandardSchema } from '../../core/schemas/standard-schema.ts'
import { validateMutation } from '../../core/model/validate.ts'
import { type Claim, unclaimed } from './claims/claim.ts'
import { ClaimLoop } from './claims/claim-loop.ts'
import { mayHaveStarted, recordedStart, recorderSuffix } from './claims/last-attempt.ts'
import { afterCrash, crashVerdict, isSuspect, runAlone } from './crashing-jobs.ts'
import { isOfWorkflow } from './queue-keys.ts'
import { sparingOwnJobs } from './own-jobs.ts'
import { SilentJobs } from './silent-jobs.ts'
import { ActiveDelivery, type ActiveJob, type Delivery, type WaitOf } from './delivery.ts'
import { JobWaits } from './job-waits.ts'
import { sendNotice } from './endings.ts'
import type { JobBatches } from './job-batches.ts'
import { JobDependencies } from './job-dependencies.ts'
import { completion, death, failure, resultText } from './job-end.ts'
import { retryAfter, retryHintOf } from '../../core/retries/retry-errors.ts'
import { ownedJob } from './job-endings.ts'
import { expired, failureFrom } from './job-errors.ts'
import { failAndAwait, failAndHold, type Overrun, postponeIfHeld } from './job-postponement.ts'
import { attemptsOf, headerIn, noteOf } from './job-record.ts'
import { jobScope } from './job-scope.ts'
import { type JobUpdate, type QueueLink, withWrites } from './queue-link.ts'
import { hasLimits, type QueueSettings, type StatedSettings } from './queue-settings.ts'
import { startUpkeep } from './queue-upkeep.ts'
import { RefusalLog, refusalIn, refusalWait } from '../../core/retries/refusal-wait.ts'
import { firstFailureHint } from '../../core/retries/retry-policy.ts'
import { jobRetries, type JobRetryPolicy } from './job-retries.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { interrupt } from '../../core/block/interrupt.ts'
import { currentOperation, inTraceOfFailure, noteFailure } from '../../core/contracts/tracing.ts'
import { type CoStatement, statementsIn } from './stored-statements.ts'
import { WorkerSettings } from './worker-settings.ts'
import { markSuperseded } from './job-debouncer.ts'
import type { SeenRepeats } from './repeats.ts'
import { warningIfSlow } from '../../core/block/slow-close.ts'
import { asAttempt } from '../../core/retries/work-attempt.ts'
import { unlessFailedResponse, retryHintFor } from '../../core/retries/judge-failure.ts'
import { addDueJobs, handedOver } from './queue-shifts.ts'

/** Processes a job. Return to complete it, or throw to fail this attempt. */
export type Handler<Payload> = (job: Delivery<Payload>) => unknown
/** Processes a job. Return to complete it, or throw to fail this attempt. */
export type JobHandler<Payload, Result = unknown> = (job: ActiveJob<Payload>) => Result | Promise<Result>

export interface WorkerParts {
  readonly link: QueueLink
  readonly keeper: LeaseKeeper
  readonly stated: StatedSettings
  readonly program: string
  readonly ttlMs: number
  /** It must leave the jobs of Althing's blocks alone. */
  readonly isOfUser?: boolean
}

export interface WorkerOptions<Payload> {
  /** The maximum number of handlers that run at once. */
  readonly concurrency: number
  /** How many extra jobs the worker claims in advance. */
  readonly prefetch: number
  /** Whether the worker chooses its own prefetch, if the queue has no limits and retries its jobs. */
  readonly sizesClaims?: boolean
  /** A handler that takes longer has failed. */
  readonly timeoutMs: number | undefined
  /** Whether the queue's other workers in this process drain. */
  readonly replace?: boolean
  /** For a handler of batches, which decides how many jobs the worker holds. */
  readonly batches?: Pick<JobBatches<Payload>, 'control' | 'setConcurrency' | 'drain'>
  /** Data are read in its form. */
  readonly type: MessageType<Payload> | undefined
  /** Checks each job before its handler runs. */
  readonly schema: StandardSchema<Payload> | undefined
  /** A workflow's options, which the workers of its queue share with their own. */
  readonly coStatement?: CoStatement | undefined
}

const startRetryMs = 500
/** A serverless worker has a new name in each call. */
const maxNames = 1_000
const newerAfterMs = 10_000
const workerLost = { reason: 'worker-lost', message: 'its worker stopped or lost its lease' } as const
const deadMessage = 'a job failed and will not be retried; moving it to the dead-letter queue'
/** A retry waits this many timeouts for a handler that ignores its signal, up to `maxOverrunMs`. */
const overrunTimeouts = 10
const maxOverrunMs = 60_000
const mistakes = new Set([
  'invalid-argument',
  'too-large',
  'permission-denied',
  'lease-not-found',
  'no-space',
])

/** Runs a handler for the jobs of one queue, and reconnects after outages. */
export class JobWorker<Payload = unknown> {
  readonly #link: QueueLink
  readonly #shared: WorkerSettings
  readonly #refusals: RefusalLog
  readonly #handler: JobHandler<Payload>
  readonly #options: WorkerOptions<Payload>
  readonly #loop: ClaimLoop
  #upkeep: ((status: QueueStatus) => void) | undefined
  readonly #overruns = new WeakMap<Claim, Overrun>()
  readonly #repeats: SeenRepeats = new Map()
  readonly #recordsLastStarts: boolean
  #isDraining = false
  #slots: number
  /** Made by the first handler that uses a budget. */
  #waits: JobWaits | undefined
  #silent: SilentJobs | undefined
  /** One for each lease that this worker has had. */
  readonly #names = new Set<string>()

  constructor(parts: WorkerParts, handler: JobHandler<Payload>, options: WorkerOptions<Payload>) {
    const { link, stated } = parts
    this.#link = link
    this.#shared = new WorkerSettings(link, stated, parts.program)
    this.#refusals = new RefusalLog(link.world)
    this.#handler = handler
    this.#options = options
    this.#slots = options.concurrency
    const maySizeClaims = (): boolean => this.#settings.attempts > 1 && !hasLimits(this.#settings)
    const sizesClaims = options.sizesClaims === true && maySizeClaims()
    this.#recordsLastStarts = sizesClaims || options.prefetch > 0
    const own = Object.keys(stated).length === 0 ? undefined : { stated, settings: this.#settings }
    const isWatched = !isOfWorkflow(link.keys.name)
    this.#loop = new ClaimLoop({
      ...parts,
      sizesClaims,
      maySizeClaims,
      nameSuffix: this.#recordsLastStarts ? recorderSuffix : '',
      ownSettings: () => ({ ...own, workflow: options.coStatement?.own() }),
      onStatements: (kvs) => {
        const statements = statementsIn(link.keys, kvs)
        this.#shared.see(statements)
        options.coStatement?.see(
          statements.flatMap(({ program, workflow }) => (workflow ? { program, options: workflow } : [])),
        )
      },
      concurrency: options.concurrency,
      prefetch: options.prefetch,
      work: this.#guarded(parts, (claim) =>
        isWatched && isSuspect(claim.job)
          ? runAlone(this.#loop, claim, () => this.#work(claim))
          : this.#work(claim),
      ),
      recover: (job) => this.#recovery(job),
      addDue: (status, signal) => addDueJobs(link, status, signal),
      handOver: (job, hadWholeCall) => {
        const update = handedOver(link, job, hadWholeCall)
        return this.#logged(update, noteOf({ ...job, note: update.change.note ?? '' }).failure?.message)
      },
      onJoin: (member, status) => {
        if (this.#names.size >= maxNames) this.#names.clear()
        this.#names.add(member.name)
        return this.#shared.join(member, status)
      },
      onServe: (member) => {
        if (isWatched && options.timeoutMs === undefined)
          this.#silent = new SilentJobs(link, parts.program, member.signal)
        this.#upkeep = startUpkeep(link, member, () => this.#shared.stated, this.#repeats)
      },
      onLook: (status, member) => {
        this.#shared.look(member, status)
        this.#upkeep?.(status)
        this.#silent?.look(this.#loop.running, (claim) => this.#waits?.slots.isWaiting(claim) === true)
      },
    })
    options.batches?.control((slots) => this.#setSlots(slots))
  }

  #guarded({ link, isOfUser }: WorkerParts, work: (claim: Claim) => Promise<void>): typeof work {
    const text = "a worker has stopped, because its queue holds Althing's own jobs"
    const report = (error: unknown): void =>
      logUserError(link.world, 'error', text, error, { queue: link.keys.name })
    return isOfUser === true ? sparingOwnJobs(link.keys.name, { loop: () => this.#loop, report }, work) : work
  }

  /** Resolves once the worker has closed. */
  get closed(): Promise<void> {
    return this.#loop.closed
  }

  /** The number of jobs that this worker is running. */
  get active(): number {
    return this.#loop.active
  }

  /** @internal See `ClaimLoop.countWaiting`. */
  setWaiting(count: () => number): void {
    this.#loop.countWaiting = count
  }

  /** @internal */
  get hasBacklog(): boolean {
    return this.#loop.hasBacklog
  }

  /**
   * Stops taking jobs, and resolves when the running ones have finished or the worker is closed. `signal`
   * cancels only the wait.
   */
  async drain(options: Pick<CallOptions, 'signal'> = {}): Promise<void> {
    assertKnownOptions(options, ['signal'])
    if (!this.#isDraining) void this.#loop.drain()
    this.#isDraining = true
    this.#options.batches?.drain()
    this.#waits?.slots.drain()
    await keepingAlive(this.#link.world, untilAborted(this.closed, options.signal))
  }

  /** Drains this object within the shutdown's grace period. `althing.drain()` calls this for you. */
  [drainWithin](budget: ShutdownBudget): Promise<void> {
    return budget.wait(this.drain(), () => [
      { block: 'queues', name: this.#link.keys.name, ids: this.runningIds },
    ])
  }

  /** The ids of the jobs that this worker is running. */
  get runningIds(): readonly string[] {
    return this.#loop.runningIds
  }

  /** Changes how many jobs or batches this worker runs at once. Running jobs are not interrupted. */
  async setConcurrency(handlers: number): Promise<void> {
    wholeNumber('concurrency', handlers, 0, 1_000_000)
    if (this.#options.batches === undefined) this.#setSlots(handlers)
    else this.#options.batches.setConcurrency(handlers)
  }

  #setSlots(jobs: number): void {
    this.#slots = jobs
    this.#waits?.slots.admit()
    if (!this.#isDraining) this.#loop.setConcurrency(jobs && jobs + (this.#waits?.slots.count ?? 0))
  }

  readonly #waitOf: WaitOf = (claim, delivery) => {
    if (this.#options.batches !== undefined) return undefined
    const load = () => ({ concurrency: this.#slots, running: this.#loop.active })
    this.#waits ??= new JobWaits(this.#link.world.clock, load, () => this.#setSlots(this.#slots))
    if (this.#isDraining) this.#waits.slots.drain()
    return this.#waits.of(claim, delivery, this.#retries(claim.job).attempts > 1)
  }

  /** Stops the worker, and waits for its running jobs. So do not await it in a handler. Idempotent. */
  close(): Promise<void> {
    const { world, keys } = this.#link
    return warningIfSlow(world, { queue: keys.name }, this.drain())
  }

  /** Stops without waiting for the running jobs. `althing.close()` calls this for you. */
  [interrupt](): Promise<void> {
    return keepingAlive(
      this.#link.world,
      this.#loop.close().then(() => this.closed),
    )
  }

  /** Calls `drain()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.drain()
  }

  get #settings(): QueueSettings {
    return this.#shared.current
  }

  #retries(job: StoredJob): JobRetryPolicy {
    return jobRetries(this.#shared, headerIn(job.body))
  }

  #recovery(lost: StoredJob): JobUpdate {
    const job = this.#names.has(lost.worker) ? lost : afterCrash(lost)
    const verdict = job === lost ? undefined : crashVerdict(job)
    if (verdict !== undefined) return this.#logged(death(this.#link, job, verdict), verdict)
    const update = failure(this.#link, job, this.#retries(job), { ...workerLost, worker: job.worker })
    if (update.change.state !== 'dead' || mayHaveStarted(job)) return this.#logged(update, workerLost)
    return { change: { ...unclaimed(job), ifVersion: job.version } }
  }

  #isLastAttempt({ attempt, header }: Delivery): boolean {
    return attempt >= jobRetries(this.#shared, header).attempts
  }

  /** Returns the job to the queue if it cannot start now. */
  async #recordStart(claim: Claim): Promise<boolean> {
    // A full store must still be drained.
    const mayStart = await claim.change(recordedStart).catch(isStoreFull)
    if (mayStart && !claim.lost.signal.aborted) return true
    if (!mayStart) await pause(this.#link.world, startRetryMs, this.#loop.closing)
    await claim.end((job) => ({ change: unclaimed(job) }))
    return false
  }

  async #work(claim: Claim): Promise<void> {
    const link = this.#link
    if (this.#hasLostLastAttempt(claim.job)) return await this.#bury(claim)
    if (link.holds.mayApply(claim.job) && (await postponeIfHeld(link, claim, this.#settings))) return
    let delivery: ActiveDelivery<Payload>
    try {
      delivery = new ActiveDelivery(link, claim, this.#settings, this.#waitOf)
    } catch (error) {
      await claim.end((job) =>
        this.#logged(death(link, job, failureFrom(error, job.worker, link.world)), error),
      )
      return
    }
    if (delivery.header.debounce !== undefined) link.hasDebounced = true
    if (this.#recordsLastStarts && this.#isLastAttempt(delivery) && !(await this.#recordStart(claim))) return
    let ending: Promise<AlthingError | undefined>
    try {
      const returned = await this.#handled(claim, delivery)
      for (const check of delivery.checks) await check
      ending =
        delivery.staged === undefined
          ? this.#complete(claim, delivery, resultText(returned, link))
          : this.#endStaged(claim, delivery)
    } catch (error) {
      ending =
        delivery.staged === undefined
          ? this.#fail(claim, delivery, error)
          : this.#endStaged(claim, delivery, { error })
    }
    try {
      const refused = await ending
      if (refused === undefined) delivery.stored()
      else delivery.refused(refused)
    } catch (error) {
      delivery.refused(error)
      if (isAlthingError(error, 'stale-token') || this.#loop.closing.aborted) return
      const fields = { job: delivery.id, error: String(error) }
      link.world.logger.log(
        'warn',
        'could not store the outcome of a job; it will be delivered again',
        fields,
      )
    } finally {
      this.#waits?.slots.admit()
    }
  }

  /** A migration cannot know the queue's `attempts`, so it requeues every job whose worker is gone. */
  #hasLostLastAttempt(job: StoredJob): boolean {
    if (job.attempts === 1 || !job.note.includes(workerLost.reason)) return false
    const { failure: last, isPatient } = noteOf(job)
    const isUndecided = last?.reason === workerLost.reason && isPatient !== true
    return isUndecided && attemptsOf(job) > this.#retries(job).attempts
  }

  async #bury(claim: Claim): Promise<void> {
    await claim.end((job) => {
      const lost = noteOf(job).failure ?? workerLost
      return this.#logged(death(this.#link, { ...job, attempts: job.attempts - 1 }, lost), lost)
    })
  }

  /** Resolves with why the store refused the writes of `atEnd`, if it did: then the attempt has failed. */
  async #complete(
    claim: Claim,
    { id, compare, operations }: ActiveDelivery<Payload>,
    result: string,
  ): Promise<AlthingError | undefined> {
    const link = this.#link
    let refused: AlthingError
    try {
      if (compare.length + operations.length > 0)
        validateMutation({ type: 'txn', compare, then: operations, else: [] })
      if (
        await claim.end((job) =>
          withWrites(completion(link, job, this.#settings, result), compare, operations),
        )
      )
        return undefined
      refused = refusal('conflict', 'a condition of the writes passed to atEnd did not hold')
    } catch (error) {
      if (!isAlthingError(error) || !mistakes.has(error.code) || isStoreFull(error)) throw error
      refused = error
      // The handler has returned, so it cannot catch this.
      const fields = { queue: link.keys.name, job: id, error: error.message }
      link.world.logger.log(
        'warn',
        'the store rejected the writes passed to atEnd(), so this attempt of the job counts as failed',
        fields,
      )
    }
    await claim.end((job) =>
      this.#logged(
        failure(link, job, this.#retries(job), failureFrom(refused, job.worker, link.world)),
        refused,
      ),
    )
    return refused
  }

  /** The user's SQL transaction decides. Without its commit the attempt fails, since the user's rows are not there. */
  async #endStaged(
    claim: Claim,
    delivery: ActiveDelivery<Payload>,
    thrown?: { readonly error: unknown },
  ): Promise<AlthingError | undefined> {
    if ((await delivery.staged?.then((end) => end.isCommitted()).catch(() => false)) !== true) {
      const open = refusal(
        'conflict',
        'the handler returned, but the transaction that completes its job has not committed',
      )
      await this.#fail(claim, delivery, thrown === undefined ? open : thrown.error)
      return thrown === undefined ? open : undefined
    }
    claim.isOver = true
    const { world, keys } = this.#link
    if (thrown !== undefined)
      logUserError(
        world,
        'warn',
        'a job handler threw after completing its job; the job stays completed',
        thrown.error,
        {
          queue: keys.name,
          job: delivery.id,
        },
      )
    // The periodic sweeps would find its owner and its dependents too, but later.
    const owned = ownedJob(keys, claim.job)
    if (owned !== undefined)
      await sendNotice(this.#link, owned, { state: 'completed', result: delivery.stagedResult }).catch(
        () => {},
      )
    if (noteOf(claim.job).dependents !== undefined)
      await new JobDependencies(this.#link).sweep(claim.job.id).catch(() => {})
    return undefined
  }

  async #fail(claim: Claim, delivery: Delivery, error: unknown): Promise<undefined> {
    const { world, keys } = this.#link
    const failed = failureFrom(error, claim.job.worker, world)
    const policy = this.#retries(claim.job)
    const refused = { maxAttempts: policy.attempts, refusedSinceMs: noteOf(claim.job).refusedSinceMs }
    const wait = refusalWait(world, refusalIn(error), refused)
    const decide = (job: StoredJob): JobUpdate =>
      failure(this.#link, job, policy, failed, wait ?? retryHintFor(error))
    const { change } = decide(claim.job)
    const hint = policy.isDefault ? firstFailureHint(delivery.attempt) : {}
    if (wait === undefined)
      inTraceOfFailure(claim, () => this.#logFailure(delivery, error, change.state === 'dead', hint))
    else this.#refusals.waits('a job', { queue: keys.name, job: delivery.id, error: failed.message })
    const { hold, delayMs: forMs = change.delayMs ?? 0 } = retryHintOf(error)
    const key = hold === 'key' ? claim.job.key : ''
    const overrun = this.#overruns.get(claim)
    if (overrun !== undefined) await failAndAwait(this.#link, claim, decide, overrun)
    else if (forMs > 0 && (hold === 'queue' || key !== ''))
      await failAndHold(this.#link, claim, decide, { key, forMs })
    else await claim.end(decide)
    return undefined
  }

  /** For a job that may die although its handler did not throw. */
  #logged(update: JobUpdate, error: unknown): JobUpdate {
    const { world, keys } = this.#link
    const { id, state } = update.change
    if (state === 'dead')
      logUserError(world, 'error', deadMessage, error, { queue: keys.name, job: nameOfSegment(id) })
    return update
  }

  #logFailure(delivery: Delivery, error: unknown, isDead: boolean, hint: object = {}): void {
    const isStopped = isAbortOf(delivery.signal, error) && !isAlthingError(error, 'timeout')
    if (isStopped || retryHintOf(error).isUncounted === true) return
    const { world, keys } = this.#link
    const job = { queue: keys.name, job: delivery.id, attempt: delivery.attempt }
    if (isDead) logUserError(world, 'error', deadMessage, error, job)
    else
      logUserError(world, 'warn', 'a job attempt failed; the job will be retried after its backoff', error, {
        ...job,
        ...hint,
      })
  }

  async #handled(claim: Claim, delivery: ActiveDelivery<Payload>): Promise<unknown> {
    const { clock } = this.#link.world
    const { atMs, ttlMs } = delivery.header
    if (ttlMs !== undefined && clock.wallMs() > atMs + ttlMs) throw expired(ttlMs)
    const { timeoutMs, type, schema } = this.#options
    const { debounce, after } = delivery.header
    if (type !== undefined) delivery.data = await dataIn(delivery, type)
    else if (schema !== undefined)
      delivery.data = acceptedData(await checkReceived(schema, delivery.data, delivery.header))
    if (debounce !== undefined && after !== undefined) await markSuperseded(this.#link, after).catch(() => {})
    // Nothing may be awaited between this check and the handler.
    if (!claim.isHeld) throw retryAfter(0, 'its worker lost it before the handler began', { counts: false })
    if (timeoutMs !== undefined) delivery.endMs = clock.monotonicMs() + timeoutMs
    const scope = jobScope(
      delivery,
      ttlMs === undefined ? Infinity : clock.monotonicMs() + atMs + ttlMs - clock.wallMs(),
    )
    const work = handleTraced(this.#traced(delivery), () => {
      noteFailure(claim, currentOperation())
      return withinScope(scope, () => asAttempt(delivery, () => this.#handler(delivery)))
    })
    const timed = timeoutMs === undefined ? work : this.#inTime(claim, delivery, Promise.resolve(work))
    return unlessFailedResponse(await timed)
  }

  async #inTime(claim: Claim, delivery: ActiveDelivery<Payload>, work: Promise<unknown>): Promise<unknown> {
    const { world } = this.#link
    let isDone = false
    const done = (): void => {
      isDone = true
    }
    const ended = work.then(done, done)
    const leftMs = (): number => Math.max(0, delivery.endMs - world.clock.monotonicMs())
    do {
      await settledWithin(world, work, leftMs(), false)
      const waiting = isDone ? undefined : this.#waits?.untilOver(claim)
      if (waiting !== undefined) await Promise.race([waiting, ended])
    } while (!isDone && leftMs() > 0)
    if (isDone) return await work
    const late = new AlthingError('timeout', `the handler took longer than ${this.#options.timeoutMs} ms`, {
      outcome: 'none',
    })
    claim.lost.abort(late)
    work.catch((error: unknown) => {
      if (!isAbortOf(delivery.signal, error)) this.#logFailure(delivery, error, false)
    })
    // Most handlers stop within this turn of the event loop.
    await settledWithin(world, ended, 0)
    const maxWaitMs = Math.min(maxOverrunMs, Math.ceil(overrunTimeouts * (this.#options.timeoutMs ?? 0)))
    if (!isDone) this.#overruns.set(claim, { ended, maxWaitMs })
    throw late
  }

  #traced({ id, header, attempt }: Delivery): HandledMessage {
    const { world, keys } = this.#link
    const { atMs, notBeforeMs = 0, isOneOfMany } = header
    // When a later attempt was due is not known here.
    const waitedMs = attempt === 1 ? Math.max(0, world.clock.wallMs() - Math.max(atMs, notBeforeMs)) : 0
    return {
      id,
      header,
      destination: keys.name,
      waitedMs,
      isOneOfMany,
      isRateLimited: this.#settings.rate !== undefined,
    }
  }
}

/** Data of a version that this program does not know wait for one that does. */
async function dataIn<Payload>({ data, header }: Delivery, type: MessageType<Payload>): Promise<Payload> {
  try {
    return await type.decode({ data, type: header.type, version: header.version })
  } catch (error) {
    throw isAlthingError(error, 'incompatible-peer')
      ? retryAfter(newerAfterMs, error, { counts: false })
      : error
  }
}
