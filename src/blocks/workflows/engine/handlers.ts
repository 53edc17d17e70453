// Runs the handlers from `workflow.onSignal` and `onUpdate`, one message at a time. A message becomes a finished step
// when a handler takes it. A replay gives each such step to its handler again, at its place among the outcomes.
import { checkedName } from '../../../core/block/names.ts'
import { updatePrefix } from '../commits/run-inbox.ts'
import type { StepRecord } from '../model/run-record.ts'
import type { InboxEntry, StoredSignal } from '../storage/run-store.ts'
import type { Components } from './components.ts'
import type { HandlerHold, HandlerRun } from './handler-hold.ts'
import { maxSteps, tooManySteps } from './replay.ts'
import type { Waiter } from './signal-waits.ts'
import { errorText } from '../../../core/base/error-text.ts'

type Deps = Pick<Components, 'journal' | 'scheduler' | 'replay' | 'outcomes' | 'task' | 'errors'> & {
  readonly hold: HandlerHold
}

export interface Handler {
  /** The message is the step's `result`. */
  run(step: StepRecord): unknown
  /** Throws to refuse a new update. */
  validate?: Waiter['validate']
}

export class Handlers {
  /** Set once the function returns or continues as new: the `position` of its last outcome before that. */
  closedAt: number | undefined
  readonly #deps: Deps
  /** By the stored name of the signal, which has a prefix for an update. */
  readonly #bySignal = new Map<string, Handler>()
  /** Recorded messages whose turn came while a handler was running, as it may after a resume. */
  readonly #backlog: StepRecord[] = []
  /** The number of messages that wait in the scheduler. */
  #queued = 0
  /** Resolves when the running handler has finished. */
  #running: Promise<void> | undefined

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** A later handler for the same signal replaces the earlier one. */
  register(signal: string, handler: Handler): void {
    checkedName('step', stepNameFor(signal))
    const isFirst = !this.#bySignal.has(signal)
    this.#bySignal.set(signal, handler)
    if (!isFirst) return
    for (const step of this.#deps.journal.record.steps)
      if (step.handles === signal) this.#queue(step, 'replayed')
    this.#deps.scheduler.notify()
  }

  /** True if a handler would take a new message now. */
  get isListening(): boolean {
    if (this.#bySignal.size === 0 || this.closedAt !== undefined || this.#running !== undefined) return false
    const { replay, task } = this.#deps
    return this.#queued === 0 && replay.mayBeginWork && !task.hasYielded && task.mayContinue()
  }

  /** What this entry's handler waits for: its current steps, or the entry's place in a restart, which may be far off. */
  delayOf({ signal = '', redelivery }: StoredSignal): 'steps' | 'sleep-or-child' | undefined {
    if (this.closedAt !== undefined || !this.#bySignal.has(signal)) return undefined
    const { journal, hold } = this.#deps
    if (hold.isWorking) return 'steps'
    if (redelivery?.after === undefined) return undefined
    if ((journal.history.get(redelivery.after)?.state ?? 'open') !== 'open') return undefined
    // Changed code may never reach that step. So the message waits only while the run can advance by itself.
    const open = journal.record.steps.filter(({ kind, state }) => kind !== 'wait' && state === 'open')
    if (open.length === 0) return undefined
    return open.some(({ kind }) => kind === 'step') ? 'steps' : 'sleep-or-child'
  }

  /** The waiter that takes this entry of the inbox, if a handler can do so now. */
  waiterFor([id, { signal = '' }]: InboxEntry): Waiter | undefined {
    const { journal, replay, outcomes, task, errors } = this.#deps
    const handler = this.#bySignal.get(signal)
    if (handler === undefined || !this.isListening || task.yieldIfNeeded()) return undefined
    if (journal.record.steps.length >= maxSteps) {
      errors.handle(tooManySteps(journal.record))
      return undefined
    }
    const onSignal = ({ value = '', sentId }: StoredSignal): void => {
      const traits = { handles: signal, keyName: sentId === undefined && id !== '' ? id : undefined }
      const step = journal.lifecycle.schedule(replay.reach(stepNameFor(signal)), 'wait', traits)
      journal.lifecycle.noteStep(step, { sentId })
      journal.lifecycle.complete(step, value)
      this.#queue(step, 'new')
    }
    const { validate } = handler
    return { onSignal, validate: validate && ((update) => outcomes.atPresent(() => validate(update))) }
  }

  /** Takes no further messages. If a handler is still running, the result resolves when that has finished. */
  close(): Promise<void> | undefined {
    this.closedAt ??= this.#deps.outcomes.position
    return this.#running
  }

  #queue(step: StepRecord, source: 'new' | 'replayed'): void {
    const { scheduler, replay } = this.#deps
    this.#queued += 1
    scheduler.deliver(step.order, () => {
      this.#queued -= 1
      if (this.#running !== undefined) return void this.#backlog.push(step)
      if (source === 'replayed') {
        replay.reach(stepNameFor(step.handles ?? ''))
        replay.fits(step, 'wait', undefined)
      }
      // A failed step is a message that was taken back, because its handler threw.
      if (step.state === 'done') this.#running = this.#run(step, source)
    })
  }

  async #run(step: StepRecord, source: 'new' | 'replayed'): Promise<void> {
    const { journal, scheduler, outcomes, hold, errors } = this.#deps
    const hasQueue = (): boolean =>
      [...journal.inbox].some(([, { signal = '' }]) => this.#bySignal.has(signal))
    const isUpdate = step.handles?.startsWith(updatePrefix) === true
    const run: HandlerRun = {
      message: step,
      isUpdate,
      openCalls: new Set(),
      nameUses: new Map(),
      hasFailed: false,
      hasQueue,
    }
    hold.handler = run
    outcomes.beginHandler(run, source)
    try {
      await this.#bySignal.get(step.handles ?? '')?.run(step)
      if (step.isHandled !== true) journal.lifecycle.noteStep(step, { isHandled: true })
    } catch (error) {
      // The function's variables may be half changed, so this pass takes no other message.
      run.hasFailed = true
      // Changed code must not roll a run back for a message that it has already handled.
      const hasPassed = step.isHandled === true && !outcomes.hasAdvanced
      errors.handle(
        hasPassed ? new TypeError(`${step.name} had finished before: ${errorText(error)}`) : error,
      )
      await scheduler.halt()
    }
    hold.handler = undefined
    this.#running = undefined
    for (const waiting of this.#backlog.splice(0)) this.#queue(waiting, 'replayed')
    scheduler.notify()
  }
}

function stepNameFor(signal: string): string {
  return signal.startsWith(updatePrefix)
    ? `on update ${signal.slice(updatePrefix.length)}`
    : `on signal ${signal}`
}
