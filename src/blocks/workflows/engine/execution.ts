import { stackOf } from '../../../core/base/error-text.ts'
import { failureText } from '../../../core/base/failure-text.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Attempt } from './attempt.ts'
import { Calls } from './calls.ts'
import { Children } from './children.ts'
import { Compensations } from './compensations.ts'
import { Draws } from './draws.ts'
import { FunctionPass } from './function-pass.ts'
import { FunctionTurns } from './function-turns.ts'
import type { Journal } from './journal.ts'
import type { Lifecycle } from '../model/lifecycle.ts'
import type { CourseOf } from './loser-trial.ts'
import { SignalWaits } from './signal-waits.ts'
import { Replay } from './replay.ts'
import {
  deadlineOf,
  isCommit,
  isWorkflow,
  logFieldsOf,
  type RunRecord,
  type StepRecord,
} from '../model/run-record.ts'
import type { WorkflowDefinition } from './workflow-run.ts'
import { Scheduler } from './scheduler.ts'
import type { ValueDialect } from '../../../core/contracts/values.ts'

const maxErrorChars = 300
const maxStackChars = 2_000

/** The parts around one call of a workflow's function, and what they share. */
export class Execution {
  readonly world: World
  readonly journal: Journal
  readonly record: RunRecord
  readonly lifecycle: Lifecycle
  readonly definition: WorkflowDefinition
  /** For results and the published state. Absent for the usual one. */
  readonly dialect: ValueDialect | undefined
  readonly abortsOnCancel: boolean
  readonly turns: FunctionTurns
  readonly pass: FunctionPass
  readonly replay: Replay
  readonly calls: Calls
  readonly signals: SignalWaits
  readonly scheduler: Scheduler = new Scheduler(this)
  readonly draws: Draws = new Draws(this)
  readonly children: Children = new Children(this)
  readonly compensations: Compensations = new Compensations(this)
  /** The user's functions that are running, each with its step unless it is a compensation. */
  readonly attempts = new Map<Attempt, StepRecord | undefined>()
  /** It only replays, and starts nothing. */
  isDry = false
  /** The next task goes on at once: the worker is draining, or the function must be replayed. */
  hasYielded = false
  /** The queue of the service that goes on. */
  handedTo: string | undefined
  /** The end of the task that listens for each. */
  readonly #watches = new Map<string, AbortSignal>()

  constructor(journal: Journal, definition: WorkflowDefinition, courseOf: CourseOf) {
    this.world = journal.parts.world
    this.journal = journal
    this.record = journal.record
    this.lifecycle = journal.lifecycle
    this.definition = definition
    this.dialect = this.record.quirks?.valueDialect
    this.abortsOnCancel = definition.options.abortOnCancel ?? isWorkflow(this.record)
    this.turns = new FunctionTurns(this.world, journal.path)
    this.pass = new FunctionPass(this)
    this.replay = new Replay(journal, definition.isChecked, () => {
      // A late call may be the function's last sign. But without marks, it may still be on its way to a step.
      if (this.record.quirks?.hasUnmarkedLateCalls !== true || this.pass.watchers.size > 0)
        this.scheduler.notify()
    })
    this.calls = new Calls(this)
    this.signals = new SignalWaits(this, courseOf)
  }

  get deadlineMs(): number {
    return deadlineOf(this.record)
  }

  /** The job was delivered before, and that task has stored nothing. Its first steps may have run all the same. */
  get mayHaveBegun(): boolean {
    return !this.isDry && this.journal.job.attempt > 1 && this.journal.isUntouched
  }

  /** A drain stops between steps, unless a caller in this process, or a prepared participant, would be left waiting. */
  yields(): boolean {
    const { parts, path, record } = this.journal
    if (this.pass.spoiled > 0) return (this.hasYielded = true)
    if (this.world.shifts?.isShort === true && !isCommit(record)) return (this.hasYielded = true)
    if (parts.jobs.isDraining?.(record.queue) !== true) return false
    if (isCommit(record) || parts.awaited.has(path) || parts.isInMemory) return false
    return (this.hasYielded = true)
  }

  /** Whether another step may start. */
  goesOn(nowMs = this.world.clock.wallMs()): boolean {
    if (nowMs >= this.deadlineMs) this.lifecycle.rollBack('timed-out')
    return this.lifecycle.phase === 'running' && !this.isDry && !this.scheduler.over.fired
  }

  /** Passes the workflow on to the service that works on this queue. */
  handTo(queue: string): Promise<never> {
    this.handedTo = queue
    return this.scheduler.halt()
  }

  refuse(step: StepRecord, error: unknown): void {
    this.lifecycle.refuse(step, this.failureOf(error))
    const message = 'a workflow is parked; fix the cause, then retry, skip or cancel it'
    if (step.state === 'open') this.log('error', message, error, { step: step.name })
  }

  /** Stores the record, which finds a cancellation. In a rollback, it then asks these attempts of steps to stop. */
  async stopIfRollingBack(attempts: Iterable<Attempt>): Promise<void> {
    await this.scheduler.save()
    if (this.record.state === 'running') return
    const reason = new AlthingError('aborted', `the workflow is rolling back: ${this.record.error}`)
    for (const attempt of attempts) if (this.attempts.get(attempt)) attempt.cancel(reason)
    // A step may be slow to stop, and the children must not work on meanwhile.
    if (this.abortsOnCancel) await Promise.all(this.record.steps.map((step) => this.children.cancel(step)))
  }

  /** The job that announces a write waits for this task to end, so a task with a running step must look for itself. */
  listen(what: 'signal' | 'cancel', look: () => void): void {
    const { signal } = this.scheduler.over
    if (this.#watches.get(what) === signal) return
    this.#watches.set(what, signal)
    this.journal.parts.runs.listen(this.journal.path, what, look, signal)
  }

  failureOf(error: unknown): { readonly error: string; readonly stack: string | undefined } {
    return {
      error: failureText(error).slice(0, maxErrorChars),
      stack: stackOf(error, this.world)?.slice(0, maxStackChars),
    }
  }

  log(level: 'warn' | 'error', message: string, error: unknown, place: object = {}): void {
    const fields = { ...logFieldsOf(this.journal.path), ...place }
    if (!this.isDry) logUserError(this.world, level, message, error, fields)
  }
}
