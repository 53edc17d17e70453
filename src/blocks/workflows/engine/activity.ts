import { type WithWorkWait, workWait } from '../../../core/admission/work-wait.ts'
import { backoffMs } from '../../../core/base/backoff.ts'
import { staleToken } from '../../../core/block/fencing.ts'
import { crashReason, maxCrashes } from '../../../core/block/interrupted-work.ts'
import { AlthingError, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import {
  stepLife,
  stepOrigin,
  type WithStepLife,
  type WithStepOrigin,
} from '../../../core/block/step-origin.ts'
import { warnOnce } from '../../../core/contracts/known-options.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { reject, retryHintOf } from '../../../core/retries/retry-errors.ts'
import { jsonText } from '../model/json-text.ts'
import { Attempt, type AttemptLimits } from './attempt.ts'
import { isLimitError, limitError, textWithin } from '../model/bugs.ts'
import type { Execution } from './execution.ts'
import {
  decideAfterFailure,
  defaultParkAfter,
  type FailureDecision,
  type FailureFacts,
  type RetryOptions,
  runFacts,
} from '../model/after-failure.ts'
import type { RunningStep } from './workflow-context.ts'
import { payloadBytesMax, maxValueBytes, valueIn } from '../model/values.ts'
import { storedError } from '../../../core/retries/stored-error.ts'
import { refusalIn, refusalWait } from '../../../core/retries/refusal-wait.ts'
import { firstFailureHint } from '../../../core/retries/retry-policy.ts'
import { traceWorkflow } from '../commits/workflow-trace.ts'
import { nameIfSlow } from './slow-step.ts'
import { stepWait } from './step-wait.ts'
import { originOf } from './step-tags.ts'
import { asAttempt } from '../../../core/retries/work-attempt.ts'
import { judgeFailure, unlessFailedResponse, retryHintFor } from '../../../core/retries/judge-failure.ts'
import { isClientResponse, statusIn } from '../../../core/retries/http-failure.ts'
import type { RunChange } from '../storage/run-store.ts'
import type { StoreChanges } from '../storage/store-changes.ts'
import {
  type Attempts,
  isCommit,
  isWorkflow,
  placeOf,
  stepKeyOf,
  type StepRecord,
} from '../model/run-record.ts'
import { countOverruns } from './overruns.ts'

export interface ActivityOptions extends AttemptLimits, RetryOptions {
  /** Gets `data` if the activity is atomic. */
  readonly run: (context: RunningStep, data: StoreChanges) => unknown
  /** An ordinary step, which may run again whatever became of an earlier attempt. */
  readonly isRepeatable?: boolean
  /** Its only effects are writes to the store, which commit with its result. */
  readonly isAtomic?: boolean
  /** For an atomic activity: the engine's own changes, which commit with it. */
  readonly changes?: () => readonly RunChange[]
  /** Before the step fails for good: keeps its attempts from committing late, or finds that one has committed. */
  readonly shutOut?: (context: RunningStep) => Promise<{ readonly result: unknown } | undefined>
}

/** A commit gives up on a participant, since the others hold locks. */
const maxCommitInterruptions = 25
const maxConflicts = 30
const lostRace =
  'it lost a race: the step was cancelled, because another member of workflow.race() finished first'
/** Shorter attempts cost no watch. */
const cancelWatchAfterMs = 400
/** An aborted request may still take effect, and after its compensation. So a short one is left to finish. */
const finishWithinMs = 10_000

/** Runs attempts of a step, or of its compensation, until that is done or has failed for good. */
export class Activity {
  /** Ends its wait or its attempt, when it has lost a race. */
  stop: (() => void) | undefined
  readonly #execution: Execution
  readonly #step: StepRecord
  readonly #work: Attempts
  readonly #options: ActivityOptions
  #startedMs = 0

  constructor(execution: Execution, step: StepRecord, options: ActivityOptions, work: Attempts = step) {
    this.#execution = execution
    this.#step = step
    this.#work = work
    this.#options = options
  }

  async run(): Promise<void> {
    const execution = this.#execution
    const step = this.#step
    const work = this.#work
    const { scheduler, lifecycle, record, world, journal } = execution
    const isOpen = (): boolean => work.state === 'open'
    const mayStart = (): boolean => work !== step || execution.goesOn()
    while (isOpen()) {
      if (work.dueMs !== undefined && work.dueMs > world.clock.wallMs()) {
        world.clock.reach?.(work.dueMs)
        await new Promise<void>((resolve) => (this.stop = scheduler.wait(work.dueMs, resolve)))
      }
      if (!isOpen()) return
      if (!mayStart() || execution.yields()) await scheduler.halt()
      const withdraw = lifecycle.startAttempt(step, work, this.#options.isAtomic)
      if (this.#mustStoreStart()) await scheduler.save()
      if (isOpen() && !scheduler.isAtRest) await scheduler.untilAtRest()
      // A suspended workflow goes on later, so a step whose start is stored must keep its compensation.
      if (!isOpen() || (!mayStart() && lifecycle.phase !== 'suspended')) {
        withdraw()
        return isOpen() ? await scheduler.halt() : undefined
      }
      // Another worker may have repeated this step meanwhile, and gone on to newer ones.
      if (journal.job.isHeld?.() === false) {
        scheduler.break(staleToken(journal.job.fence))
        return await scheduler.halt()
      }
      await scheduler.busy(this.#attempt())
      if (record.parked !== undefined && isOpen()) await scheduler.halt()
    }
  }

  /** A stored start counts the attempt, has an interrupted step compensated, and proves that the record is still as it was read. */
  #mustStoreStart(): boolean {
    const { journal, scheduler, lifecycle, record } = this.#execution
    if (journal.isRedelivered) return true
    if (this.#options.isAtomic === true) return false
    // The commit that started the workflow a moment ago stands in. A redelivery counts as an attempt: see `mayHaveBegun`.
    const isFirst = journal.isFresh && !lifecycle.hasNews && record.patches === undefined
    const mayWait = isFirst && this.#step.undo === undefined && this.#options.isRepeatable === true
    if (mayWait) scheduler.saveSoon()
    return !mayWait
  }

  async #attempt(): Promise<void> {
    const { scheduler, lifecycle } = this.#execution
    const work = this.#work
    const { run, isAtomic, isRepeatable, shutOut } = this.#options
    this.#startedMs = this.#execution.world.clock.wallMs()
    try {
      this.#assertNotCrashing()
      if (isAtomic === true) return await this.#commitAtomically()
      const result = await this.#invoke((context) => run(context, undefined as never))
      if (work.state === 'open') this.#succeed(this.#accepted(result))
    } catch (error) {
      // Losing the job is no failure of the step.
      scheduler.throwIfOver()
      if (work.state !== 'open') return
      if (this.#foundNothing(error)) this.#succeed(this.#noteAbsence())
      else await this.#fail(error, shutOut && 'unchecked')
    } finally {
      lifecycle.endAttempt(this.#step, work, isRepeatable)
    }
  }

  /** A worker that closes gives its job back, so only a crash counts as an attempt of that job too. */
  #assertNotCrashing(): void {
    const { record, definition, journal } = this.#execution
    const { parkAfter } = definition.options
    const interruptions = (this.#work.unended ?? 1) - 1
    if (isCommit(record)) {
      if (interruptions >= Math.max(maxCommitInterruptions, parkAfter ?? defaultParkAfter))
        throw reject(crashReason('this step', interruptions))
    } else if (Math.min(interruptions, journal.job.attempt - 1) >= Math.max(maxCrashes, parkAfter ?? 0))
      throw limitError(reject(crashReason('this step', interruptions)))
  }

  /** A 404 may be a proxy's, so it settles only a step whose one attempt was refused. */
  #noteAbsence(): undefined {
    const step = this.#step
    const isRefused = step.isDeclined ?? ['fail', 'doubt'].includes(judgeFailure(step.cause).action)
    if (!isRefused || step.attempts > 1) this.#execution.lifecycle.noteStep(step, { isAbandoned: true })
  }

  /** The compensation of a step that never succeeded may find nothing to undo. */
  get #mayFindNothing(): boolean {
    return this.#work !== this.#step && this.#step.state !== 'done'
  }

  #accepted(result: unknown): unknown {
    const isAbsent = isClientResponse(result) && statusIn(result) === 404
    return this.#mayFindNothing && isAbsent ? this.#noteAbsence() : unlessFailedResponse(result)
  }

  /** The user's own `reject` or `retryAfter` wins, and a transaction that threw has not committed. */
  #foundNothing(error: unknown): boolean {
    if (!this.#mayFindNothing || this.#options.isAtomic || Object.keys(retryHintOf(error)).length > 0)
      return false
    return judgeFailure(error).status === 404
  }

  #succeed(result: unknown): void {
    const execution = this.#execution
    const step = this.#step
    const work = this.#work
    try {
      if (work === step)
        execution.lifecycle.complete(step, jsonText('its result', result, payloadBytesMax, execution.dialect))
      else execution.lifecycle.complete(step, undefined, work)
    } catch (error) {
      // It has happened, so another attempt would do harm and no good.
      execution.refuse(step, error)
    }
  }

  async #fail(error: unknown, lateCommit: FailureFacts['lateCommit']): Promise<void> {
    const { journal, definition, scheduler } = this.#execution
    const step = this.#step
    const work = this.#work
    const options = this.#options
    const facts = this.#factsOf(error, lateCommit)
    const decision = decideAfterFailure(facts)
    const failure = { ...this.#execution.failureOf(error), cause: storedError(error), atMs: this.#startedMs }
    if (facts.hint.hold !== undefined)
      warnOnce(
        'ALTHING_UNKNOWN_OPTION',
        'step hold',
        'retryAfter ignores hold in a workflow step; only that step waits',
      )
    journal.lifecycle.failAttempt(step, work, failure, decision)
    if (decision.action === 'check-commit' && options.shutOut !== undefined) {
      const committed = await this.#invoke(options.shutOut).catch(() => 'unknown' as const)
      scheduler.throwIfOver()
      if (typeof committed === 'object') return this.#succeed(committed.result)
      return await this.#fail(error, committed ?? 'impossible')
    }
    const wasStoppedByRollback = work === step && !facts.run.isRunning && isAlthingError(error, 'aborted')
    if (wasStoppedByRollback || decision.report === 'nothing') return
    if (decision.report !== 'waiting') return this.#log(error, facts, decision)
    const { name: workflow, id } = placeOf(journal.path)
    definition.refusals?.waits('a step', { workflow, id, step: step.name, error: failure.error })
  }

  #factsOf(error: unknown, lateCommit: FailureFacts['lateCommit']): FailureFacts {
    const { record, world } = this.#execution
    const step = this.#step
    const work = this.#work
    const options = this.#options
    const isCompensation = work !== step
    // A call that a resilience policy refuses waits, except in a commit protocol, whose participants hold locks.
    const refused = isWorkflow(record) ? refusalIn(error) : undefined
    const limits = { maxAttempts: options.attempts ?? Infinity, refusedSinceMs: work.refusedSinceMs }
    const ownHint = retryHintOf(error)
    return {
      ...{ run: runFacts(record), step, work, isCompensation, options, lateCommit },
      parkAfter: this.#execution.definition.options.parkAfter,
      hint: refusalWait(world, refused, limits) ?? retryHintFor(error),
      isHintInferred: ownHint.reason === undefined && ownHint.isDoubtful === undefined,
      isLimitError: isLimitError(error),
      nowMs: world.clock.wallMs(),
      jitter: world.random.float(),
    }
  }

  #log(error: unknown, facts: FailureFacts, { report }: FailureDecision): void {
    const { run, step, work, isCompensation } = facts
    const isOrdinaryStep = run.isWorkflow && !run.isFinal && !isCompensation
    const hint = isOrdinaryStep && report === 'retrying' && firstFailureHint(work.attempts)
    const message = isCompensation ? 'a workflow compensation failed' : 'a workflow step failed'
    // If the function does not catch a failed step, the run logs that as an error.
    const mayBeCaught = work.state === 'failed' && run.isWorkflow
    const level = report === 'retrying' || mayBeCaught ? 'warn' : 'error'
    const showsAsParked = report === 'exhausted' && work.isOverdue
    const parked = showsAsParked && { hint: 'the run shows as parked, and is retried until this succeeds' }
    this.#execution.log(level, message, error, {
      step: step.name,
      attempt: work.attempts,
      ...hint,
      ...parked,
    })
  }

  async #commitAtomically(): Promise<void> {
    const { journal, scheduler, lifecycle, world, record, dialect } = this.#execution
    const step = this.#step
    const work = this.#work
    for (let conflicts = 0; conflicts < maxConflicts; conflicts++) {
      const data = journal.parts.newStoreChanges()
      const value = await this.#invoke((context) => this.#options.run(context, data))
      const result = work === step ? textWithin('its result', value, payloadBytesMax, dialect) : undefined
      const complete = (): (() => void) => lifecycle.complete(step, result, work)
      const more = { passenger: data, changes: this.#options.changes?.() }
      const outcome = await scheduler.busy(journal.saveWith(more, complete))
      if (outcome instanceof Error) throw reject(limitError(outcome))
      if (outcome || (work === step && record.state !== 'running')) return
      await pause(world, backoffMs(world.random, { minMs: 2, maxMs: 200 }, conflicts), scheduler.over.signal)
      scheduler.throwIfOver()
    }
    throw limitError(
      refusal('overloaded', `the transaction conflicted with other writers ${maxConflicts} times in a row`),
    )
  }

  async #invoke<Result>(run: (context: RunningStep) => Result): Promise<Awaited<Result>> {
    const { world, record, attempts, draws, journal } = this.#execution
    const step = this.#step
    const work = this.#work
    const options = this.#options
    // The participants of a commit refuse late calls, so nothing waits for those.
    const limits = isCommit(record) ? { timeoutMs: options.timeoutMs } : options
    const attempt = new Attempt(world, limits, () => nameIfSlow(journal, step, work !== step))
    const name = work === step ? 'althing.transactions.step' : 'althing.transactions.compensate'
    if (work === step) this.#arrangeStops(attempt)
    attempts.set(attempt, work === step ? step : undefined)
    const context = this.#contextOf(attempt)
    const stopCounting = world.shifts && countOverruns(world.shifts, this.#execution, attempt, step, work)
    try {
      return await traceOperation({ name, subject: step.name }, () => {
        traceWorkflow(this.#execution.journal.path)
        return attempt.run(() => asAttempt(context, () => run(context)))
      })
    } finally {
      if (options.isRepeatable && (attempt.stopping.fired || step.isLost)) this.#keepLateOutcome(attempt)
      draws.mayStepHaveDrawn ||= !attempt.hasStopped
      if (work.state === 'open') draws.record(step, work)
      attempts.delete(attempt)
      stopCounting?.()
    }
  }

  #contextOf(attempt: Attempt): RunningStep & WithStepOrigin & WithStepLife & WithWorkWait {
    const execution = this.#execution
    const step = this.#step
    const work = this.#work
    const { record, journal, lifecycle } = execution
    return {
      key: stepKeyOf(record, step, work !== step),
      attempt: work.attempts,
      token: journal.job.fence.token,
      progress: valueIn(work.progress),
      [stepOrigin]: () => originOf(record, step),
      [workWait]: () => stepWait(execution, attempt, this.#options.attempts),
      [stepLife]: () => ({
        timers: execution.world.timers,
        hearsCancel: execution.abortsOnCancel,
        touch: () => attempt.touch(),
      }),
      heartbeat(progress) {
        if (attempt.isOver) return
        if (progress !== undefined)
          lifecycle.noteStep(
            step,
            { progress: textWithin('progress', progress, maxValueBytes, execution.dialect) },
            work,
          )
        attempt.beat(() => void execution.stopIfRollingBack([attempt]))
      },
      get signal() {
        return attempt.stopping.signal
      },
    }
  }

  #watchForCancel(): void {
    const { journal, scheduler, attempts } = this.#execution
    const look = async (): Promise<void> => {
      // A failed read must not fail the step. The next write still finds the cancellation.
      const cancel = await scheduler.busy(journal.parts.runs.cancellation(journal.path).catch(() => {}))
      if (cancel && attempts.size > 0) await this.#execution.stopIfRollingBack(attempts.keys())
    }
    this.#execution.listen('cancel', () => void look())
  }

  /** A lost race and the workflow's timeout ask a step to stop. A rollback waits for it. */
  #arrangeStops(attempt: Attempt): void {
    const { record, world, scheduler, deadlineMs } = this.#execution
    const { timeoutMs, isRepeatable } = this.#options
    const isAwaited = isRepeatable && !isCommit(record)
    const lose = (): void => {
      const reason = new AlthingError('aborted', lostRace)
      if (isAwaited && this.#step.undo !== undefined) attempt.askToStop(reason)
      else attempt.abandon(reason)
    }
    // The signal runs the step's code, which must stay out of the function's turn.
    this.stop = () => void scheduler.untilAtRest().then(lose)
    const { abortsOnCancel, definition } = this.#execution
    const mayFinish = abortsOnCancel && definition.options.abortOnCancel === undefined && isRepeatable
    if (mayFinish && this.#step.undo !== undefined) attempt.spareFor(finishWithinMs)
    if (abortsOnCancel) attempt.after('cancel', cancelWatchAfterMs, () => this.#watchForCancel())
    const leftMs = deadlineMs - world.clock.wallMs()
    if (leftMs >= timeoutMs) return
    attempt.after('deadline', Math.max(0, leftMs), () => {
      if (record.isFinal === true) return
      const reason = new AlthingError('timeout', 'the workflow timed out', { retryable: false })
      this.#execution.goesOn(deadlineMs)
      if (isAwaited) attempt.askToStop(reason)
      else attempt.end(reason)
    })
  }

  /** Notes what the compensation needs to know of an attempt that has timed out or lost a race. */
  #keepLateOutcome({ hasStopped, returned }: Attempt): void {
    const { lifecycle } = this.#execution
    const step = this.#step
    if (!hasStopped) lifecycle.noteStep(step, { isAbandoned: true })
    if (returned === undefined || step.undo === undefined) return
    try {
      lifecycle.noteStep(step, {
        result: jsonText('its result', returned, payloadBytesMax, this.#execution.dialect),
      })
    } catch {
      // The compensation gets `undefined`, as after any failure.
    }
  }
}
