// Undoes steps with the `compensate` functions that the workflow's code has declared for them. Those functions are not
// stored, so each replay declares them again. A step's `undo` record holds the state of its compensation.
//
// Compensations run one at a time, newest first. One that has to wait "steps aside": the others then go on, except
// those of steps whose outcomes the function had got before it called that one's step.
import { type AsyncContext, captureContext } from '../../../core/base/async-context.ts'
import { stuckAfterMs } from '../../../core/block/stuck-work.ts'
import { awaitsOperator } from '../model/parked-work.ts'
import { isWorkflow, type StepRecord } from '../model/run-record.ts'
import type { Undo } from './activity-options.ts'
import type { Components } from './components.ts'

type Deps = Pick<
  Components,
  | 'journal'
  | 'scheduler'
  | 'task'
  | 'draws'
  | 'children'
  | 'attempts'
  | 'failures'
  | 'newActivity'
  | 'outcomes'
>

const missingCode =
  'the code no longer reaches this step or has dropped its compensate function; restore it and retry, or undo the step by hand and skip it'

/** How often a rollback that lacks a compensation is replayed. */
const replayEveryMs = 60_000

export class Compensations {
  readonly #deps: Deps
  /** `inContext` restores the async context in which the function called the step. */
  readonly #declared = new Map<StepRecord, { readonly undo: Undo; readonly inContext?: AsyncContext }>()
  /** For each step that may need undoing: it may depend on the steps whose `order` is below this number. */
  readonly #calledAt = new Map<StepRecord, number>()

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** Call it whenever the function reaches a step. */
  declare(step: StepRecord, kind: StepRecord['kind'], undo: Undo | undefined): void {
    const { journal, outcomes } = this.#deps
    // A service of a choreography sees only its own steps, so it cannot tell which are independent.
    if (journal.record.kind === 'saga' && (undo ?? step.undo ?? kind === 'child'))
      this.#calledAt.getOrInsert(step, outcomes.maxPosition)
    if (undo !== undefined) {
      journal.lifecycle.declareCompensation(step)
      this.#declared.set(step, { undo, inContext: captureContext() })
    } else if (kind === 'child' && step.hasCompensation !== true)
      // Every child has an `undo` record, for its cancellation. This one never had a function, so none is missing.
      this.#declared.set(step, { undo: () => undefined })
  }

  /** The first step that the rollback has yet to undo, and for which the code has declared nothing. */
  firstUndeclared(): StepRecord | undefined {
    return this.#due().find((step) => !this.#declared.has(step))
  }

  /** Whether the rollback has yet to run any of the user's code. */
  get needsCode(): boolean {
    return this.#due().some((step) => step.kind !== 'child' || step.hasCompensation === true)
  }

  /** The steps that have run, and that the rollback has yet to undo. */
  #due(): StepRecord[] {
    const { status, steps } = this.#deps.journal.record
    const hasRun = (step: StepRecord) =>
      step.kind === 'child' ? step.result !== undefined : step.attempts > 0
    return status.state === 'compensating'
      ? steps.filter((step) => step.undo?.state === 'open' && hasRun(step))
      : []
  }

  /** Cancels all children, then undoes the newest step first. */
  async undo(steps: readonly StepRecord[]): Promise<void> {
    const { journal, children, draws } = this.#deps
    await Promise.all(steps.map((step) => children.cancel(step)))
    for (const { undo } of steps) if (undo?.state === 'done') draws.skipPast(undo)
    if (isWorkflow(journal.record)) await this.#undoInOrder(steps)
    // A commit protocol tells all its participants at once, so that one that is down does not block the others.
    else await Promise.all(steps.map((step) => this.#undo(step)))
  }

  /** Undoes the losers of a race, or runs cleanups. It stores the cause first, and waits for steps that still run. */
  async undoWhileRunning(steps: readonly StepRecord[]): Promise<void> {
    const { journal, scheduler, attempts } = this.#deps
    // Members that have failed count as losers too.
    for (const step of steps) journal.lifecycle.noteStep(step, { isUnused: true })
    await scheduler.save()
    for (const [{ outcome }, step] of attempts)
      if (step && steps.includes(step)) await outcome.catch(() => {})
    await scheduler.untilFunctionIdle()
    await this.undo(steps)
  }

  /** Parks the run once each remaining compensation awaits an operator, or is held back by one that does. */
  async #undoInOrder(steps: readonly StepRecord[]): Promise<void> {
    const { journal, scheduler } = this.#deps
    const begun = new Set<StepRecord>()
    let left = steps.toReversed()
    let endings = 0
    let wake = (): void => {}
    const onEnd = (step: StepRecord): void => {
      begun.delete(step)
      endings += 1
      wake()
    }
    for (;;) {
      const endingsBefore = endings
      const waiting: StepRecord[] = []
      let heldBelow = -Infinity
      for (const step of left) {
        // Nothing awaits the step of a cleanup, so it counts as having ended at its call.
        const order = step.role === 'cleanup' ? -1 : (step.order ?? Number.MAX_SAFE_INTEGER)
        const mayBegin = order >= heldBelow && step.undo?.state === 'open' && !awaitsOperator(step.undo)
        if (mayBegin && !begun.has(step)) {
          begun.add(step)
          await this.#untilEndOrWait(step, () => onEnd(step))
        }
        if (step.undo?.state !== 'open' && !begun.has(step)) continue
        waiting.push(step)
        heldBelow = Math.max(heldBelow, this.#calledAt.get(step) ?? Infinity)
      }
      left = waiting
      if (left.length === 0) return
      if (endings > endingsBefore) continue
      if (begun.size === 0) break
      await new Promise<void>((resolve) => (wake = resolve))
    }
    const stuck = steps.findLast(({ undo }) => awaitsOperator(undo))
    journal.lifecycle.park(stuck?.undo?.error, stuck)
    await scheduler.halt()
  }

  /** Begins a compensation, and resolves once that has ended or steps aside. One that hangs steps aside too. */
  #untilEndOrWait(step: StepRecord, onEnd: () => void): Promise<void> {
    const { journal, scheduler } = this.#deps
    return new Promise((resolve) => {
      const endWait = scheduler.wait(journal.world.clock.wallMs() + stuckAfterMs, resolve)
      const stepAside = (): void => resolve(endWait())
      this.#undo(step, stepAside)
        .then(onEnd)
        .then(stepAside, (error: unknown) => scheduler.endTask(error))
    })
  }

  async #undo(step: StepRecord, stepAside?: () => void): Promise<void> {
    const { journal, task, children, newActivity } = this.#deps
    const { record, lifecycle } = journal
    if (step.undo?.state !== 'open') return
    if (step.attempts === 0 && step.state !== 'done') return lifecycle.waiveCompensation(step)
    // In a choreography, the service that ran a step also undoes it.
    if (step.queue !== undefined && step.queue !== record.dispatch.queue) await task.handTo(step.queue)
    await children.end(step, stepAside)
    if (step.kind === 'child' && step.result === undefined) return lifecycle.waiveCompensation(step)
    const declared = this.#declared.get(step)
    if (declared === undefined) return await this.#waitForCode(step, stepAside)
    if (step.undo.error === missingCode)
      lifecycle.noteStep(step, { isOverdue: undefined, error: undefined }, step.undo)
    const options = declared.undo(step)
    if (options === undefined) return lifecycle.waiveCompensation(step)
    // An attempt was interrupted, so it may still take effect after its compensation.
    if (step.unended !== undefined && options.stopMs !== undefined)
      lifecycle.noteStep(step, { isAbandoned: true })
    const activity = newActivity(step, options, step.undo)
    const run = (): Promise<void> => activity.run(stepAside)
    await (declared.inContext?.(run) ?? run())
  }

  /** A later replay may find the compensation, once a bad deploy has been rolled back. */
  #waitForCode(step: StepRecord, stepAside?: () => void): Promise<never> {
    const { journal, scheduler, failures } = this.#deps
    const { record, lifecycle, world } = journal
    if (!isWorkflow(record) || record.status.state === 'running') lifecycle.park(missingCode, step)
    else {
      if (step.undo?.error !== missingCode)
        failures.log('error', 'the rollback of a workflow is parked', missingCode, { step: step.name })
      lifecycle.noteStep(step, { isOverdue: true, error: missingCode }, step.undo)
      scheduler.wait(world.clock.wallMs() + replayEveryMs)
      stepAside?.()
    }
    return scheduler.halt()
  }
}
