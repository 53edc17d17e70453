// An activity runs the attempts of one step, or of its compensation, until one succeeds or no other may follow.
// `AttemptRunner` calls the user's code, and `decideAfterFailure` chooses what follows a failure.
//
// `work` holds the retry state: it is the step's record, or its `undo` for a compensation. Open work has no outcome
// yet. `scheduler.halt()` never settles: it leaves the work to a later workflow task.
// A step is repeatable (ordinary code), atomic (it commits to the store with its result), or a SQL transaction.
// Two marks on an error change what follows: `reject` ends the retries, and `limitError` parks the run.
import { backoffMs } from '../../../core/base/backoff.ts'
import { staleToken } from '../../../core/block/fencing.ts'
import { crashReason, maxCrashes } from '../../../core/block/interrupted-work.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { warnOnce } from '../../../core/contracts/known-options.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { isClientResponse, statusIn } from '../../../core/retries/http-failure.ts'
import {
  isBadRequest,
  judgeFailure,
  retryHintFor,
  unlessFailedResponse,
} from '../../../core/retries/judge-failure.ts'
import { listWaiter, refusalIn, refusalWait } from '../../../core/retries/refusal-wait.ts'
import { reject, retryHintOf } from '../../../core/retries/retry-errors.ts'
import { storedError } from '../../../core/retries/stored-error.ts'
import {
  decideAfterFailure,
  defaultParkAfter,
  type FailureFacts,
  longRunMs,
  runFacts,
} from '../model/after-failure.ts'
import { isLimitError, isPassingLimit, limitError, textWithin } from '../model/bugs.ts'
import { jsonText } from '../model/json-text.ts'
import { awaitsOperator } from '../model/parked-work.ts'
import { type Attempts, isCommit, isWorkflow, placeOf, type StepRecord } from '../model/run-record.ts'
import { wasDeclined } from '../model/unresolved.ts'
import { payloadBytesMax } from '../model/values.ts'
import type { ActivityOptions } from './activity-options.ts'
import type { Attempt } from './attempt.ts'
import { type AttemptRunner, outOfTime } from './attempt-runner.ts'
import type { Components } from './components.ts'
import { isBrief, waitInPlace } from './retry-in-place.ts'
import type { RunningStep } from './workflow-context.ts'

interface Deps
  extends Pick<Components, 'journal' | 'definition' | 'scheduler' | 'task' | 'pass' | 'failures'> {
  readonly runner: AttemptRunner
}

/** A commit protocol gives up on a participant after this many interrupted attempts, since the others hold locks. */
const maxCommitInterruptions = 25
const maxConflicts = 30
const conflictBackoff = { minMs: 2, maxMs: 200 }
const holdIsIgnored = 'retryAfter ignores hold in a workflow step; only that step waits'

export class Activity {
  readonly step: StepRecord
  readonly work: Attempts
  readonly options: ActivityOptions
  readonly isCompensation: boolean
  /** Set by the step's code if its retries should not need a replay. `signal` cuts their waits short. */
  inPlace: { readonly signal: AbortSignal | undefined } | undefined
  /** In a serverless client: when the worker took up the latest attempt, on the monotonic clock. */
  takenAtMs: number | undefined
  readonly #deps: Deps
  /** True if the task stays open until the retry of the last attempt. */
  #waitsInPlace = false
  #stop: (() => void) | undefined
  #attemptStartMs = 0
  #lastAttempt: Attempt | undefined

  constructor(deps: Deps, step: StepRecord, options: ActivityOptions, work: Attempts) {
    this.#deps = deps
    this.step = step
    this.work = work
    this.options = options
    this.isCompensation = work !== step
  }

  /**
   * Resolves once the work has its outcome, or is a compensation that awaits an operator. A step can lose a race at any
   * `await`, and is then no longer open. `onBackoff` is called before each wait for a retry.
   */
  async run(onBackoff?: () => void): Promise<void> {
    const { journal, scheduler, task } = this.#deps
    const { lifecycle, record, world } = journal
    const { step, work } = this
    while (this.#isOpen() && !awaitsOperator(work)) {
      if (work.dueMs !== undefined && work.dueMs > world.clock.wallMs()) {
        onBackoff?.()
        await this.#backOff(work.dueMs)
      }
      if (!this.#isOpen()) return
      if (!this.#mayStart() || task.yieldIfNeeded() || task.yieldIfOutOfTime(this)) await scheduler.halt()

      // Store the attempt's start. An atomic step has no effect until it commits, so it needs that only to count crashes.
      const withdrawAttempt = lifecycle.startAttempt(step, work, this.options.isAtomic)
      if (this.#mayDeferStoringStart()) scheduler.saveSoon()
      else if (!this.options.isAtomic || journal.isRedelivered) await scheduler.save()
      // The step's code must not run in a turn of the workflow's function, whose random values it could disturb.
      if (this.#isOpen() && !scheduler.isFunctionIdle) await scheduler.untilFunctionIdle()

      if (this.#isCalledOff()) {
        withdrawAttempt()
        return this.#isOpen() ? await scheduler.halt() : undefined
      }
      // If the job was lost, another worker may have repeated this step, and gone on to newer ones.
      if (journal.job.isHeld?.() === false) {
        scheduler.endTask(staleToken(journal.job.fence))
        return await scheduler.halt()
      }
      await scheduler.track(this.#attempt())
      if (record.status.parked !== undefined && this.#isOpen()) await scheduler.halt()
    }
  }

  #isOpen(): boolean {
    return this.work.state === 'open'
  }

  #mayStart(): boolean {
    return this.isCompensation || this.#deps.task.mayContinue()
  }

  /**
   * Whether the step has lost a race, or the run has stopped, since the start was stored. A run that a bug has
   * suspended continues later, so its step runs: it must keep its compensation.
   */
  #isCalledOff(): boolean {
    return !this.#isOpen() || (!this.#mayStart() && this.#deps.journal.lifecycle.phase !== 'suspended')
  }

  /** Ends the current backoff or attempt, because the step has lost a race. */
  stop(): void {
    this.#stop?.()
  }

  #backOff(untilMs: number): Promise<void> {
    const { journal, scheduler } = this.#deps
    journal.world.clock.reach?.(untilMs)
    if (!this.#waitsInPlace) return new Promise((resolve) => (this.#stop = scheduler.wait(untilMs, resolve)))
    const wait = { untilMs, signal: this.inPlace?.signal }
    return new Promise((resolve) => (this.#stop = waitInPlace(this.#deps, wait, resolve)))
  }

  /**
   * An attempt's start is usually stored first. That counts the attempt, gets an interrupted step compensated, and
   * proves that nobody else has changed the run. For a first step, the commit that has just started the run stands in.
   */
  #mayDeferStoringStart(): boolean {
    const { isFresh, isRedelivered, lifecycle, record } = this.#deps.journal
    const isRunAsStarted =
      isFresh && !isRedelivered && !lifecycle.hasUnsavedChanges && record.replay.patches === undefined
    // After a crash, a rollback or a replay must find a step that has a compensation or `args`, or is a tool's.
    const { undo, sent, effect } = this.step
    const mustBeKnown = undo !== undefined || sent !== undefined || effect === 'external'
    return isRunAsStarted && !mustBeKnown && this.options.isRepeatable === true
  }

  /** Runs one attempt, and records its success or failure. If the step has lost a race meanwhile, neither counts. */
  async #attempt(): Promise<void> {
    const { journal, scheduler } = this.#deps
    const { run, isAtomic, isRepeatable } = this.options
    const isSqlStep = this.options.fenceOff !== undefined
    this.#attemptStartMs = journal.world.clock.wallMs()
    try {
      this.#assertNoCrashLoop()
      if (isAtomic === true) return await this.#commitAtomically()
      const result = await this.#invoke((context) => run(context, undefined as never))
      if (!this.#isOpen()) return
      const isNotFound = this.#mayFindNothing && isClientResponse(result) && statusIn(result) === 404
      if (isNotFound) this.#succeedWithNothingToUndo()
      else this.#succeed(unlessFailedResponse(result))
    } catch (error) {
      // Losing the job is no failure of the step, and neither is stopping at a checkpoint.
      scheduler.throwIfTaskOver()
      if (!this.#isOpen() || error === outOfTime) return
      if (this.#mayFindNothing && this.#isNotFoundError(error)) this.#succeedWithNothingToUndo()
      else await this.#fail(error, isSqlStep ? 'unchecked' : undefined)
    } finally {
      if (this.#mayOutlastCompensation()) journal.lifecycle.noteStep(this.step, { isAbandoned: true })
      journal.lifecycle.endAttempt(this.step, this.work, isRepeatable)
    }
  }

  /** Whether the step was aborted without an answer, and no retry will get one. */
  #mayOutlastCompensation(): boolean {
    const { step, options } = this
    if (this.isCompensation || options.isRepeatable !== true || step.undo === undefined) return false
    const isLast = step.state === 'failed' || this.#deps.journal.record.status.state !== 'running'
    return isLast && this.#lastAttempt?.wasCutShort === true
  }

  #invoke<Result>(code: (context: RunningStep) => Result): Promise<Awaited<Result>> {
    const { runner } = this.#deps
    const attempt = (this.#lastAttempt = runner.create(this))
    if (!this.isCompensation) this.#stop = () => runner.stopLoser(this, attempt)
    return runner.run(this, attempt, code)
  }

  /** Runs the step, and commits its writes together with its result. After a conflict, it runs the step again. */
  async #commitAtomically(): Promise<void> {
    const { journal, scheduler } = this.#deps
    const { lifecycle, world, record, dialect } = journal
    for (let conflicts = 0; conflicts < maxConflicts; conflicts++) {
      const data = journal.parts.newStoreChanges()
      const value = await this.#invoke((context) => this.options.run(context, data))
      const result = this.isCompensation
        ? undefined
        : textWithin('its result', value, payloadBytesMax, dialect)
      const complete = (): (() => void) => lifecycle.complete(this.step, result, this.work)
      const writes = { userWrites: data, changes: this.options.changes?.() }
      const { isStored, error } = await scheduler.track(journal.saveWith(writes, complete))
      if (error !== undefined) throw reject(limitError(error))
      const isDroppedByRollback = !this.isCompensation && record.status.state !== 'running'
      if (isStored || isDroppedByRollback) return
      await pause(world, backoffMs(world.random, conflictBackoff, conflicts), scheduler.taskOver.signal)
      scheduler.throwIfTaskOver()
    }
    const message = `the transaction conflicted with other writers ${maxConflicts} times in a row`
    throw limitError(refusal('overloaded', message))
  }

  /** Throws if this work's attempts are interrupted again and again, since it may be what kills the process. */
  #assertNoCrashLoop(): void {
    const { journal, definition } = this.#deps
    const { parkAfter } = definition.options
    // `unended` includes the attempt that has just started.
    const { unended = 1 } = this.work
    const interruptions = unended - 1
    // A shutdown interrupts attempts too, but only a crash also counts as an attempt of the job.
    const crashes = Math.min(interruptions, journal.job.attempt - 1)
    if (isCommit(journal.record)) {
      if (interruptions >= Math.max(maxCommitInterruptions, parkAfter ?? defaultParkAfter))
        throw reject(crashReason('this step', interruptions))
    } else if (crashes >= Math.max(maxCrashes, parkAfter ?? 0))
      throw limitError(reject(crashReason('this step', interruptions)))
  }

  #succeed(result: unknown): void {
    const { journal, failures } = this.#deps
    const { lifecycle, dialect } = journal
    try {
      if (this.isCompensation) lifecycle.complete(this.step, undefined, this.work)
      else lifecycle.complete(this.step, jsonText('its result', result, payloadBytesMax, dialect))
    } catch (error) {
      // The result cannot be stored. The step has taken effect, so another attempt would only do harm.
      failures.parkAt(this.step, error)
    }
  }

  /** The compensation of a step that never succeeded may get a 404, because there is nothing to undo. */
  get #mayFindNothing(): boolean {
    return this.isCompensation && this.step.state !== 'done'
  }

  /** The user's own `reject` or `retryAfter` wins, and a transaction that threw has not committed. */
  #isNotFoundError(error: unknown): boolean {
    const hasOwnHint = Object.keys(retryHintOf(error)).length > 0
    return !hasOwnHint && !this.options.isAtomic && judgeFailure(error).status === 404
  }

  /** The 404 may be a proxy's. So the step stays listed as unresolved, unless its only attempt was declined. */
  #succeedWithNothingToUndo(): void {
    const { step } = this
    if (!wasDeclined(step)) this.#deps.journal.lifecycle.noteStep(step, { isAbandoned: true })
    this.#succeed(undefined)
  }

  /**
   * Records a failed attempt, and does what the table in `after-failure.ts` decides. A SQL step may still commit after
   * its error. `lateCommit` is `unchecked` at first; before the step fails, this checks it and decides again.
   */
  async #fail(error: unknown, lateCommit: FailureFacts['lateCommit']): Promise<void> {
    const { journal, definition, scheduler, task, pass, failures } = this.#deps
    const { step, work, options } = this
    const facts = this.#factsOf(error, lateCommit)
    const decision = decideAfterFailure(facts)
    const failure = { ...failures.describe(error), cause: storedError(error), atMs: this.#attemptStartMs }
    if (facts.hint.hold !== undefined) warnOnce('ALTHING_UNKNOWN_OPTION', 'step hold', holdIsIgnored)
    journal.lifecycle.failAttempt(step, work, failure, decision)
    this.#waitsInPlace = this.inPlace !== undefined && isBrief(facts, decision) && task.mayStay()
    if (this.#waitsInPlace) pass.announceRetry(error, decision.retryAtMs)
    if (decision.action === 'check-commit' && options.fenceOff !== undefined) {
      // `fenceOff` returns the result of an attempt that has committed after all, or makes sure that none can.
      const committed = await this.#invoke(options.fenceOff).catch(() => 'unknown' as const)
      scheduler.throwIfTaskOver()
      if (typeof committed === 'object') return this.#succeed(committed.result)
      return await this.#fail(error, committed ?? 'impossible')
    }
    const wasStoppedByRollback =
      !this.isCompensation && !facts.run.isRunning && isAlthingError(error, 'aborted')
    if (wasStoppedByRollback || decision.report === 'nothing') return
    if (decision.report !== 'waiting') return failures.logAttempt(error, facts, decision)
    const { name: workflow, id } = placeOf(journal.path)
    definition.refusals?.waits('a step', { workflow, id, step: step.name, error: failure.error })
    void listWaiter(
      error,
      { kind: 'workflow', name: workflow, id, step: step.index },
      facts.hint.delayMs ?? 0,
    )
  }

  #factsOf(error: unknown, lateCommit: FailureFacts['lateCommit']): FailureFacts {
    const { record, world } = this.#deps.journal
    const { step, work, options, isCompensation } = this
    // A call that a resilience policy refuses waits, except in a commit protocol, whose participants hold locks.
    const refused = isWorkflow(record) ? refusalIn(error) : undefined
    const limits = { maxAttempts: options.attempts ?? Infinity, refusedSinceMs: work.refusedSinceMs }
    const ownHint = retryHintOf(error)
    return {
      run: runFacts(record),
      step,
      work,
      isCompensation,
      options,
      lateCommit,
      parkAfter: this.#deps.definition.options.parkAfter,
      hint: refusalWait(world, refused, limits) ?? retryHintFor(error),
      isHintInferred: ownHint.reason === undefined && ownHint.isDoubtful === undefined,
      isBadRequest: isBadRequest(error),
      isOldRun: world.clock.wallMs() - record.timing.startMs > longRunMs,
      isLimitError: isLimitError(error),
      isPassingLimit: isPassingLimit(error),
      nowMs: world.clock.wallMs(),
      jitter: world.random.float(),
    }
  }
}
