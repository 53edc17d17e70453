import type { AsyncContext } from '../../../core/base/async-context.ts'
import { Activity, type ActivityOptions } from './activity.ts'
import type { Execution } from './execution.ts'
import { isWorkflow, type StepRecord } from '../model/run-record.ts'

/** Gives the compensation of a step when it is due; `undefined` if there turns out to be nothing to undo. */
export type Undo = (step: StepRecord) => ActivityOptions | undefined

const missingCode =
  'the code no longer reaches this step or has dropped its compensate function; restore it and retry, or undo the step by hand and skip it'

const replayMs = 60_000

/** Undoes steps with the compensations that the function has declared. */
export class Compensations {
  readonly declared = new Map<StepRecord, Undo>()
  /** The async context in which the function called each step. */
  readonly contexts = new Map<StepRecord, AsyncContext>()
  readonly #execution: Execution

  constructor(execution: Execution) {
    this.#execution = execution
  }

  /** Newest first. Children are cancelled, and the parties of a commit are told, all at once: one that is away does not block the others. */
  async undo(steps: readonly StepRecord[]): Promise<void> {
    const { record, children } = this.#execution
    await Promise.all(steps.map((step) => children.cancel(step)))
    if (isWorkflow(record)) for (const step of steps.toReversed()) await this.#undo(step)
    else await Promise.all(steps.map((step) => this.#undo(step)))
  }

  /** Stores the outcome of their race first, and waits for those that are still running. */
  async undoLosers(steps: readonly StepRecord[]): Promise<void> {
    const { scheduler, lifecycle, attempts } = this.#execution
    // Members that have failed count as losers too.
    for (const step of steps) lifecycle.noteStep(step, { isUnused: true })
    await scheduler.save()
    for (const [{ outcome }, step] of attempts)
      if (step && steps.includes(step)) await outcome.catch(() => {})
    await scheduler.untilAtRest()
    await this.undo(steps)
  }

  async #undo(step: StepRecord): Promise<void> {
    const execution = this.#execution
    const { record, lifecycle, children, draws } = execution
    if (step.undo?.state === 'done') draws.skipPast(step.undo)
    if (step.undo?.state !== 'open') return
    if (step.attempts === 0 && step.state !== 'done') return lifecycle.waiveCompensation(step)
    if (step.queue !== undefined && step.queue !== record.queue) await execution.handTo(step.queue)
    await children.end(step)
    if (step.kind === 'child' && step.result === undefined) return lifecycle.waiveCompensation(step)
    if (!this.declared.has(step)) return await this.#awaitCode(step)
    if (step.undo.error === missingCode)
      lifecycle.noteStep(step, { isOverdue: undefined, error: undefined }, step.undo)
    const options = this.declared.get(step)?.(step)
    if (options === undefined) return lifecycle.waiveCompensation(step)
    if (step.unended !== undefined && options.stopMs !== undefined)
      lifecycle.noteStep(step, { isAbandoned: true })
    const activity = new Activity(execution, step, options, step.undo)
    await (this.contexts.get(step)?.(() => activity.run()) ?? activity.run())
  }

  /** A later replay may find the compensation, once a bad deploy has been rolled back. */
  #awaitCode(step: StepRecord): Promise<never> {
    const { record, lifecycle, scheduler, world } = this.#execution
    if (!isWorkflow(record) || record.state === 'running') lifecycle.park(missingCode, step)
    else {
      if (step.undo?.error !== missingCode)
        this.#execution.log('error', 'the rollback of a workflow is parked', missingCode, { step: step.name })
      lifecycle.noteStep(step, { isOverdue: true, error: missingCode }, step.undo)
      scheduler.wait(world.clock.wallMs() + replayMs)
    }
    return scheduler.halt()
  }
}
