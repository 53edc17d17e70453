// Runs the workflow tasks of one run on this worker. A task is the progress that one job makes: the workflow's function
// advances until it ends or has to wait, and a last write ends the run or schedules the next task.
// The first task replays the history. If the worker keeps this object in its cache, later tasks need no replay.
import { backoffMs } from '../../../core/base/backoff.ts'
import { crashReason, maxCrashes } from '../../../core/block/interrupted-work.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import { defaultParkAfter } from '../model/after-failure.ts'
import { bugBackoff } from '../model/bugs.ts'
import { deadlineOf } from '../model/run-record.ts'
import { withUnreadSignal } from '../model/unresolved.ts'
import type { RunHead } from '../storage/run-store.ts'
import type { Components } from './components.ts'
import type { WorkflowDefinition } from './definition.ts'
import { findLatePatches } from './dry-replay.ts'
import { FunctionRunner } from './function-runner.ts'
import type { Journal } from './journal.ts'
import { hasLateSignal, unnoticedSignals } from './loser-trial.ts'
import { priorityAfterYield } from './overruns.ts'
import { turnAfterTask } from './turns.ts'
import { skippedCleanup } from './skipped-cleanup.ts'

/** A run of this length is sticky: other workers pass its jobs to this one. A shorter run is cheaper to replay. */
const minStickyLength = 200
/** A task may last through many steps, each of which may see a crash. */
const maxTaskCrashes = 5 * maxCrashes
/** As the time of the next task: at once, or only when an event such as a signal wakes the run. */
const atOnce = 0
const onEvent = Infinity

export class WorkflowRun {
  readonly journal: Journal
  readonly definition: WorkflowDefinition
  readonly #function: Readonly<FunctionRunner>
  readonly #components: Components

  constructor(journal: Journal, definition: WorkflowDefinition) {
    this.journal = journal
    this.definition = definition
    this.#function = new FunctionRunner(journal, definition)
    this.#components = this.#function.components
  }

  /** The number of steps and signals that a replay would read. */
  get length(): number {
    return this.journal.record.steps.length + this.journal.inbox.size
  }

  /** Whether the next task can do without a replay: the function only waits, and `head` is what this worker saved. */
  mayResumeAt(head: RunHead): boolean {
    const { isSaved, parts, run } = this.journal
    return isSaved && this.#isOnlyWaiting && parts.runs.reuse(run, head)
  }

  /**
   * Rejects when the run cannot be written, and the job is then delivered again. `onMisfit` is called if this worker's
   * code does not fit the run: it differs from the history, refuses the input, or lacks a compensation. That is before
   * anything is stored or logged, so `onMisfit` may throw to leave the job to another worker.
   */
  async runTask(onMisfit?: () => Promise<void>): Promise<void> {
    const { journal, scheduler, task, pass, attempts, errors } = this.#components
    const { record, lifecycle } = journal
    const { outputName } = this.definition
    if (outputName) lifecycle.note({ output: { hasStream: true, streamName: outputName(journal.path) } })
    if (this.#parkIfCrashing()) return await journal.endTask(deadlineOf(record))
    const stopScheduler = scheduler.beginTask(journal.job.signal)
    try {
      // First the function gets as far as it can.
      await this.#function.advance()
      await this.#handleMismatch()
      const isMisfit = errors.hasMisfit || this.#function.stepWithoutCompensation !== undefined
      if (isMisfit) await onMisfit?.()
      errors.logMisfit()
      // An agent's function streams to a page, which must have all output before the task ends.
      if (pass.outputStreams.size > 0) await pass.closeOutput()
      if (this.#function.hasEnded && record.steps.some(hasLateSignal)) await this.#listUnnoticedSignals()

      // Then one write ends the task. A task yields to let another one continue, as during a shutdown.
      const { result, nextInput } = this.#function
      const yields = task.hasYielded && record.status.parked === undefined
      if (!yields && result !== undefined && task.mayContinue())
        return await journal.endRun('completed', result)
      if (journal.job.output?.left !== undefined) await journal.job.output.flush()
      if (yields) return await journal.endTask(atOnce, { priority: priorityAfterYield(record) })
      if (nextInput !== undefined && task.mayContinue())
        return await journal.continueAsNew(nextInput, this.definition.version)
      const mayRollBack = record.status.state === 'compensating' && lifecycle.phase !== 'suspended'
      if (mayRollBack && (await this.#rollBack())) return await this.#endRollback()
      await this.#scheduleNextTask()
    } finally {
      stopScheduler()
      if (attempts.size > 0) await this.#waitForAttempts()
      if (pass.endsWithTask) await pass.released()
    }
  }

  /** Parks a run whose function keeps killing its process. Outside steps, only the job's deliveries show that. */
  #parkIfCrashing(): boolean {
    const crashes = this.journal.job.attempt - 1
    const { parkAfter = defaultParkAfter } = this.definition.options
    if (!this.definition.isUserFunction || crashes <= Math.max(maxTaskCrashes, parkAfter)) return false
    const reason = crashReason('this workflow', crashes)
    this.journal.lifecycle.park(reason)
    this.#components.failures.log(
      'error',
      'a workflow is parked; fix the cause, then retry or cancel it',
      reason,
    )
    return true
  }

  /**
   * Suspends the run if the replay has missed recorded steps (a mismatch), or has changed a fact. First it tries whether
   * the run fits once some `workflow.patched` guards are true, as they are for a run that took the new code unguarded.
   */
  async #handleMismatch(): Promise<void> {
    const { journal, replay, task, facts, errors, compensations } = this.#components
    const { mismatch } = replay
    const changedFacts = facts.problem
    if (mismatch === undefined && changedFacts === undefined) return
    const patches = await findLatePatches(this.#function, journal.job.signal)
    if (patches !== undefined) {
      journal.lifecycle.note({ replay: { patches } })
      return task.yield()
    }
    task.enforceDeadline()
    // A rollback goes on unless it has compensations to run, which would use the changed values too.
    const needsCode = journal.record.status.state === 'running' || compensations.needsCode
    if (changedFacts !== undefined && needsCode) errors.handleChangedFacts(changedFacts)
    else if (mismatch !== undefined && task.mayContinue()) errors.handleMismatch(mismatch)
  }

  /** Ends a run whose compensations are done, and lists the steps in `finally` blocks that it has not run. */
  async #endRollback(): Promise<void> {
    const { record, lifecycle, job } = this.journal
    const skipped = this.definition.isUserFunction
      ? await skippedCleanup(this.#function, record, job.signal)
      : []
    if (skipped.length > 0)
      lifecycle.note({ effects: { unresolved: [...(record.effects.unresolved ?? []), ...skipped] } })
    await this.journal.endRun('aborted')
  }

  /** A signal that only a loser of `Promise.race` took, and that changed nothing, counts as unread. */
  async #listUnnoticedSignals(): Promise<void> {
    const { record, lifecycle } = this.journal
    if (record.status.bug !== undefined || this.#components.task.hasYielded) return
    for (const name of await unnoticedSignals((history) => this.#function.courseOf(history), record))
      lifecycle.note({ effects: { unresolved: withUnreadSignal(record, name) } })
  }

  /** Runs the compensations. Resolves with true once all are done, or with false if one has to wait. */
  async #rollBack(): Promise<boolean> {
    const { journal, scheduler, task, signals, compensations } = this.#components
    let isDone = false
    // Whatever the function was waiting for no longer matters.
    task.cancelHandOver()
    scheduler.forgetWaits()
    signals.forgetWaits()
    const finish = (): void => {
      isDone = true
      scheduler.notify()
    }
    compensations.undo(journal.record.steps).then(finish, (error: unknown) => scheduler.endTask(error))
    await scheduler.runUntil(() => isDone, this.#components)
    return isDone
  }

  /** Saves the run, which has to wait, with a job for the time at which it can continue or times out. */
  #scheduleNextTask(): Promise<void> {
    const { journal, task, failures } = this.#components
    const { record, world, parts } = journal
    // Other causes of parking are logged where they occur. Results that are too large are noticed by the model.
    if (record.status.parked?.isOverfull === true)
      failures.log(
        'error',
        'a workflow is parked: it has stopped until an operator intervenes',
        record.status.parked.text,
      )
    const isSticky = this.#isOnlyWaiting && this.length >= minStickyLength && world.isServerless !== true
    const worker = isSticky ? parts.jobs.offers?.name() : undefined
    // A run that waits may give up its place within the concurrency limit of its key.
    const turn = turnAfterTask(record, this.definition.options['perKey.exclude'])
    return journal.endTask(Math.min(this.#nextTaskAtMs(), deadlineOf(record)), {
      queue: task.nextQueue,
      worker,
      turn,
    })
  }

  #nextTaskAtMs(): number {
    const { scheduler, task } = this.#components
    const { lifecycle, world } = this.journal
    const { phase } = lifecycle
    if (phase === 'parked' || phase === 'rollback-parked') return onEvent
    if (task.nextQueue !== undefined || task.hasYielded) return atOnce
    if (phase !== 'suspended') return scheduler.dueMs
    return world.clock.wallMs() + backoffMs(world.random, bugBackoff, lifecycle.earlierBug?.passes ?? 0)
  }

  /** A failed task keeps its job until its steps have stopped, so that the next task does not overlap them. */
  async #waitForAttempts(): Promise<void> {
    const attempts = [...this.#components.attempts.keys()]
    const stopped = Promise.allSettled(attempts.map(({ outcome }) => outcome))
    await untilAborted(stopped, this.journal.job.signal).catch((reason: unknown) => {
      for (const attempt of attempts) attempt.abandon(reason)
    })
  }

  /** Whether the function in memory can continue in a later task. One that streams to a page cannot. */
  get #isOnlyWaiting(): boolean {
    const { task, pass } = this.#components
    const isRunning = this.journal.lifecycle.phase === 'running' && !this.#function.hasEnded
    return isRunning && this.definition.isUserFunction && !task.hasYielded && !pass.endsWithTask
  }
}
