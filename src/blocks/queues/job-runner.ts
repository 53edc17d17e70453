// Runs one attempt of a claimed job: it checks the job, calls the user's handler, and stores the outcome. A `Claim`
// is the worker's hold on the job and makes the writes. An `ActiveDelivery` is the job as the handler sees it. A
// job's `note` is the JSON that is stored beside its payload, with details such as its last failure.
import { withinScope } from '../../core/block/call-scope.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { StoredJob } from '../../core/contracts/job-store.ts'
import { isAbortOf, logUserError } from '../../core/contracts/log-user-error.ts'
import { isStoreFull } from '../../core/contracts/store-reserve.ts'
import { currentOperation, inTraceOfFailure, noteFailure } from '../../core/contracts/tracing.ts'
import { pause, settledWithin } from '../../core/contracts/waiting.ts'
import { type HandledMessage, handleTraced } from '../../core/messages/traced-handler.ts'
import { acceptedData } from '../../core/messages/types/checked-data.ts'
import type { MessageType } from '../../core/messages/types/message-type.ts'
import { validateMutation } from '../../core/model/validate.ts'
import { retryHintFor, unlessFailedResponse } from '../../core/retries/judge-failure.ts'
import { RefusalLog, refusalIn, refusalWait } from '../../core/retries/refusal-wait.ts'
import { retryAfter, retryHintOf } from '../../core/retries/retry-errors.ts'
import { firstFailureHint } from '../../core/retries/retry-policy.ts'
import { asAttempt } from '../../core/retries/work-attempt.ts'
import { checkReceived } from '../../core/schemas/received-data.ts'
import { type Claim, unclaimed } from './claims/claim.ts'
import { recordedStart } from './claims/last-attempt.ts'
import { ActiveDelivery, type Delivery, type WaitOf } from './delivery.ts'
import { sendNotice } from './endings.ts'
import { markSuperseded } from './job-debouncer.ts'
import { JobDependencies } from './job-dependencies.ts'
import { completion, death, failure, resultText } from './job-end.ts'
import { ownedJob } from './job-endings.ts'
import { expired, failureFrom, workerLost } from './job-errors.ts'
import { failAndAwait, failAndHold, type Overrun, postponeIfHeld } from './job-postponement.ts'
import { attemptsOf, headerIn, noteOf } from './job-record.ts'
import { jobScope } from './job-scope.ts'
import type { JobWaits } from './job-waits.ts'
import { type JobUpdate, type QueueLink, withWrites } from './queue-link.ts'
import type { JobHandler, WorkerOptions } from './worker.ts'
import type { WorkerSettings } from './worker-settings.ts'

interface RunnerOptions<Payload> extends Pick<WorkerOptions<Payload>, 'timeoutMs' | 'type' | 'schema'> {
  readonly handler: JobHandler<Payload>
  readonly settings: WorkerSettings
  /** Whether the start of a job's last attempt must be stored first: see `last-attempt.ts`. */
  readonly recordsLastStarts: boolean
  readonly waitOf: WaitOf
  /** Returns the tracker of handlers that wait for a budget (a limit on shared spending), once the first has waited. */
  waits(): JobWaits | undefined
  /** Returns a signal that fires when the worker closes. */
  closing(): AbortSignal
}

/** Resolves once the outcome is stored. It gives an error if the handler returned, but its attempt failed anyway. */
type Stored = Promise<AlthingError | undefined>

const startRetryMs = 500
const unknownVersionRetryMs = 10_000
const deadMessage = 'a job failed and will not be retried; moving it to the dead-letter queue'
const retryMessage = 'a job attempt failed; the job will be retried after its backoff'
/** A retry waits this many timeouts for a handler that ignores its signal, up to `maxOverrunMs`. */
const overrunTimeouts = 10
const maxOverrunMs = 60_000
/** The errors with which the store rejects a user's `atEnd` writes. */
const badWriteCodes = ['invalid-argument', 'too-large', 'permission-denied', 'lease-not-found', 'no-space']

export class JobRunner<Payload> {
  readonly #link: QueueLink
  readonly #settings: WorkerSettings
  readonly #options: RunnerOptions<Payload>
  readonly #refusals: RefusalLog
  /** The handlers that are still running after their timeout. */
  readonly #overruns = new WeakMap<Claim, Overrun>()

  constructor(link: QueueLink, options: RunnerOptions<Payload>) {
    this.#link = link
    this.#settings = options.settings
    this.#options = options
    this.#refusals = new RefusalLog(link.world)
  }

  /** Runs the attempt, and stores its outcome. */
  async run(claim: Claim): Promise<void> {
    const link = this.#link
    const settings = this.#settings
    if (this.#hasLostLastAttempt(claim.job)) return await this.#deadLetterLostJob(claim)
    // A hold is a temporary pause of the queue or of the job's key.
    if (link.holds.mayApply(claim.job) && (await postponeIfHeld(link, claim, settings.current))) return
    let delivery: ActiveDelivery<Payload>
    try {
      delivery = new ActiveDelivery(link, claim, settings.current, this.#options.waitOf)
    } catch (error) {
      // The job cannot be decoded, so no retry could help.
      const deadLetter = (job: StoredJob) => death(link, job, failureFrom(error, job.worker, link.world))
      return void (await claim.end((job) => logIfDead(link, deadLetter(job), error)))
    }
    // This makes the queue's upkeep sweep the debounce ids.
    if (delivery.header.debounce !== undefined) link.hasDebounced = true
    const mustRecordStart =
      this.#options.recordsLastStarts && delivery.attempt >= settings.retriesOf(delivery.header).attempts
    if (mustRecordStart && !(await this.#recordStart(claim))) return
    // `staged` is set if the handler called `job.complete(tx)`. That SQL transaction then decides the outcome.
    let stored: Stored
    try {
      const result = await this.#callHandler(claim, delivery)
      for (const check of delivery.checks) await check
      if (delivery.staged !== undefined) stored = this.#followSqlTransaction(claim, delivery)
      else stored = this.#complete(claim, delivery, resultText(result, link))
    } catch (error) {
      if (delivery.staged !== undefined) stored = this.#followSqlTransaction(claim, delivery, { error })
      else stored = this.#fail(claim, delivery, error)
    }
    try {
      const rejection = await stored
      if (rejection === undefined) delivery.stored()
      else delivery.refused(rejection)
    } catch (error) {
      delivery.refused(error)
      if (isAlthingError(error, 'stale-token') || this.#options.closing().aborted) return
      const message = 'could not store the outcome of a job; it will be delivered again'
      link.world.logger.log('warn', message, { job: delivery.id, error: String(error) })
    } finally {
      // A handler that lent its slot while it waited for a budget may now take this one.
      this.#options.waits()?.slots.admit()
    }
  }

  // Whether the job has no attempt left. A storage migration requeues the jobs of lost workers without knowing the
  // queue's `attempts`, so that can happen. A retry by a worker, which does know them, sets `isPatient`.
  #hasLostLastAttempt(job: StoredJob): boolean {
    if (job.attempts === 1 || !job.note.includes(workerLost.reason)) return false
    const { failure: lastFailure, isPatient: wasRetriedByWorker } = noteOf(job)
    const wasRequeuedBlindly = lastFailure?.reason === workerLost.reason && wasRetriedByWorker !== true
    return wasRequeuedBlindly && attemptsOf(job) > this.#settings.retriesOf(headerIn(job.body)).attempts
  }

  async #deadLetterLostJob(claim: Claim): Promise<void> {
    await claim.end((job) => {
      const lost = noteOf(job).failure ?? workerLost
      return logIfDead(this.#link, death(this.#link, { ...job, attempts: job.attempts - 1 }, lost), lost)
    })
  }

  /** Stores that the job starts. If it cannot start now, this returns it to the queue and resolves with false. */
  async #recordStart(claim: Claim): Promise<boolean> {
    // If the store is full, the job starts without the record, because only finished jobs can free room.
    const mayStart = await claim.change(recordedStart).catch(isStoreFull)
    if (mayStart && !claim.lost.signal.aborted) return true
    if (!mayStart) await pause(this.#link.world, startRetryMs, this.#options.closing())
    await claim.end((job) => ({ change: unclaimed(job) }))
    return false
  }

  /** Checks the job's `ttl` and data, and calls the handler within its trace and timeout. */
  async #callHandler(claim: Claim, delivery: ActiveDelivery<Payload>): Promise<unknown> {
    const { clock } = this.#link.world
    const { atMs, ttlMs, debounce, after } = delivery.header
    if (ttlMs !== undefined && clock.wallMs() > atMs + ttlMs) throw expired(ttlMs)
    const { timeoutMs, type, schema, handler } = this.#options
    if (type !== undefined) delivery.data = await decodeData(delivery, type)
    else if (schema !== undefined)
      delivery.data = acceptedData(await checkReceived(schema, delivery.data, delivery.header))
    // A debounced job has newer data than the job that it follows, so that one must not be replayed.
    if (debounce !== undefined && after !== undefined) await markSuperseded(this.#link, after).catch(() => {})
    // Nothing may be awaited between this check and the handler.
    if (!claim.isHeld) throw retryAfter(0, 'its worker lost it before the handler began', { counts: false })
    if (timeoutMs !== undefined) delivery.endMs = clock.monotonicMs() + timeoutMs
    // The handler's own calls inherit the earlier of its timeout and the end of its `ttl`.
    const ttlEndMs = ttlMs === undefined ? Infinity : clock.monotonicMs() + atMs + ttlMs - clock.wallMs()
    const scope = jobScope(delivery, ttlEndMs)
    const work = handleTraced(this.#traceFields(delivery), () => {
      // Remember the trace, so that a failure is logged in it.
      noteFailure(claim, currentOperation())
      return withinScope(scope, () => asAttempt(delivery, () => handler(delivery)))
    })
    const timed = timeoutMs === undefined ? work : this.#timeOut(claim, delivery, Promise.resolve(work))
    return unlessFailedResponse(await timed)
  }

  /** Settles as `work` does, or rejects with `timeout` at the delivery's deadline, which may move meanwhile. */
  async #timeOut(claim: Claim, delivery: ActiveDelivery<Payload>, work: Promise<unknown>): Promise<unknown> {
    const { world } = this.#link
    const { timeoutMs = 0 } = this.#options
    let isDone = false
    const markDone = (): void => void (isDone = true)
    const ended = work.then(markDone, markDone)
    const leftMs = (): number => Math.max(0, delivery.endMs - world.clock.monotonicMs())
    do {
      await settledWithin(world, work, leftMs(), false)
      // The time that the handler waits for a budget does not count.
      const budgetWait = isDone ? undefined : this.#options.waits()?.untilOver(claim)
      if (budgetWait !== undefined) await Promise.race([budgetWait, ended])
    } while (!isDone && leftMs() > 0)
    if (isDone) return await work
    const message = `the handler took longer than ${timeoutMs} ms`
    const timeoutError = refusal('timeout', message)
    claim.lost.abort(timeoutError)
    work.catch((error: unknown) => {
      if (!isAbortOf(delivery.signal, error)) this.#logFailure(delivery, error)
    })
    // Most handlers stop within this turn of the event loop. For others, `#fail` delays the retry to avoid an overlap.
    await settledWithin(world, ended, 0)
    const maxWaitMs = Math.min(maxOverrunMs, Math.ceil(overrunTimeouts * timeoutMs))
    if (!isDone) this.#overruns.set(claim, { ended, maxWaitMs })
    throw timeoutError
  }

  /** Stores the result together with the `atEnd` writes. If the store rejects those, the attempt fails instead. */
  async #complete(claim: Claim, delivery: ActiveDelivery<Payload>, result: string): Stored {
    const link = this.#link
    const settings = this.#settings
    const { id, compare, operations } = delivery
    let rejection: AlthingError
    try {
      if (compare.length + operations.length > 0)
        validateMutation({ type: 'txn', compare, then: operations, else: [] })
      const completed = (job: StoredJob): JobUpdate =>
        withWrites(completion(link, job, settings.current, result), compare, operations)
      if (await claim.end(completed)) return undefined
      rejection = refusal('conflict', 'a condition of the writes passed to atEnd did not hold')
    } catch (error) {
      if (!isAlthingError(error) || !badWriteCodes.includes(error.code) || isStoreFull(error)) throw error
      rejection = error
      // The handler has returned, so it cannot catch this error.
      const message =
        'the store rejected the writes passed to atEnd(), so this attempt of the job counts as failed'
      link.world.logger.log('warn', message, { queue: link.keys.name, job: id, error: error.message })
    }
    await claim.end((job) => {
      const failed = failureFrom(rejection, job.worker, link.world)
      return logIfDead(link, failure(link, job, settings.retriesOf(headerIn(job.body)), failed), rejection)
    })
    return rejection
  }

  /** After `job.complete(transaction)`: the job is completed if that transaction has committed, and fails if not. */
  async #followSqlTransaction(
    claim: Claim,
    job: ActiveDelivery<Payload>,
    thrown?: { error: unknown },
  ): Stored {
    const isCommitted = await job.staged?.then((end) => end.isCommitted()).catch(() => false)
    if (isCommitted !== true) {
      const message = 'the handler returned, but the transaction that completes its job has not committed'
      const uncommitted = refusal('conflict', message)
      await this.#fail(claim, job, thrown === undefined ? uncommitted : thrown.error)
      return thrown === undefined ? uncommitted : undefined
    }
    claim.isOver = true
    const link = this.#link
    const message = 'a job handler threw after completing its job; the job stays completed'
    if (thrown)
      logUserError(link.world, 'warn', message, thrown.error, { queue: link.keys.name, job: job.id })
    // Notify the job's `onEnd` hook and its dependents now. If that fails, the periodic sweeps do it later.
    const owned = ownedJob(link.keys, claim.job)
    if (owned) await sendNotice(link, owned, { state: 'completed', result: job.stagedResult }).catch(() => {})
    if (noteOf(claim.job).dependents !== undefined)
      await new JobDependencies(link).sweep(claim.job.id).catch(() => {})
    return undefined
  }

  /** Stores a failed attempt: the job is retried later, or becomes a dead letter. */
  async #fail(claim: Claim, delivery: Delivery, error: unknown): Promise<undefined> {
    const link = this.#link
    const { world, keys } = link
    const failed = failureFrom(error, claim.job.worker, world)
    const policy = this.#settings.retriesOf(headerIn(claim.job.body))
    // If a circuit breaker or a similar policy refused a call of the handler, wait until it may allow it.
    const refusals = { maxAttempts: policy.attempts, refusedSinceMs: noteOf(claim.job).refusedSinceMs }
    const refusalHint = refusalWait(world, refusalIn(error), refusals)
    const decide = (job: StoredJob) => failure(link, job, policy, failed, refusalHint ?? retryHintFor(error))
    const { change } = decide(claim.job)
    const advice = policy.isDefault ? firstFailureHint(delivery.attempt) : {}
    if (refusalHint === undefined)
      inTraceOfFailure(claim, () => this.#logFailure(delivery, error, change.state, advice))
    else this.#refusals.waits('a job', { queue: keys.name, job: delivery.id, error: failed.message })
    // The handler may have asked to put the whole queue, or the job's key, on hold.
    const { hold, delayMs: forMs = change.delayMs ?? 0 } = retryHintOf(error)
    const key = hold === 'key' ? claim.job.key : ''
    const wantsHold = forMs > 0 && (hold === 'queue' || key !== '')
    const overrun = this.#overruns.get(claim)
    if (overrun !== undefined) await failAndAwait(link, claim, decide, overrun)
    else if (wantsHold) await failAndHold(link, claim, decide, { key, forMs })
    else await claim.end(decide)
    return undefined
  }

  #logFailure(delivery: Delivery, error: unknown, nextState?: string, advice: object = {}): void {
    const wasStopped = isAbortOf(delivery.signal, error) && !isAlthingError(error, 'timeout')
    if (wasStopped || retryHintOf(error).isUncounted === true) return
    const { world, keys } = this.#link
    const fields = { queue: keys.name, job: delivery.id, attempt: delivery.attempt }
    if (nextState === 'dead') logUserError(world, 'error', deadMessage, error, fields)
    else logUserError(world, 'warn', retryMessage, error, { ...fields, ...advice })
  }

  #traceFields({ id, header, attempt }: Delivery): HandledMessage {
    const { world, keys } = this.#link
    const { atMs, notBeforeMs = 0, isOneOfMany } = header
    // The header does not say when a later attempt was due.
    const waitedMs = attempt === 1 ? Math.max(0, world.clock.wallMs() - Math.max(atMs, notBeforeMs)) : 0
    const isRateLimited = this.#settings.current.rate !== undefined
    return { id, header, destination: keys.name, waitedMs, isOneOfMany, isRateLimited }
  }
}

/** Logs `error` if the update makes its job a dead letter. Returns the update. */
export function logIfDead({ world, keys }: QueueLink, update: JobUpdate, error: unknown): JobUpdate {
  const { id, state } = update.change
  if (state === 'dead')
    logUserError(world, 'error', deadMessage, error, { queue: keys.name, job: nameOfSegment(id) })
  return update
}

/** If this program does not know the data's version, the job waits for one that does, without using an attempt. */
async function decodeData<Payload>({ data, header }: Delivery, type: MessageType<Payload>): Promise<Payload> {
  try {
    return await type.decode({ data, type: header.type, version: header.version })
  } catch (error) {
    if (!isAlthingError(error, 'incompatible-peer')) throw error
    throw retryAfter(unknownVersionRetryMs, error, { counts: false })
  }
}
