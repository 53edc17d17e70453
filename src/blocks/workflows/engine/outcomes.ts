// Gives a workflow's function the outcomes of its calls: a step's result, or its failure as an error. It records the
// order in which the function gets them, which every replay must repeat.
//
// A handler of signals is one more branch of the function. While it runs a step, the other branches get no new
// outcomes, so that they never see its work half done.
import { AlthingError } from '../../../core/contracts/errors.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import { revivedError } from '../../../core/retries/stored-error.ts'
import { limitError } from '../model/bugs.ts'
import { periodStartOf, stateAnchorOf, type StepRecord } from '../model/run-record.ts'
import { wasDeclined } from '../model/unresolved.ts'
import { valueIn } from '../model/values.ts'
import type { CallState } from './calls.ts'
import type { Components } from './components.ts'
import { markFailure, tolerateFailures } from './unawaited-failures.ts'

type Deps = Pick<Components, 'journal' | 'scheduler' | 'replay' | 'draws'>

const adviceForLosers = ' and was cancelled; to await it later, use Promise.race instead of workflow.race'

/** The work of a handler on one message. */
export interface HandlerRun {
  /** The steps and children that it has called, and whose outcomes it has not got. */
  readonly openCalls: Set<CallState>
  hasFailed: boolean
  /** Whether further messages wait for their handlers. */
  hasQueue(): boolean
}

interface Delivery {
  readonly call: CallState
  readonly step: StepRecord
  readonly source: 'new' | 'replayed'
}

export class Outcomes {
  /** How many outcomes the function has got. */
  count = 0
  /** The value of `workflow.now()`: the end of the latest step whose outcome the function has got. */
  nowMs: number
  /** True once the function has got an outcome that was not replayed from the history. */
  hasAdvanced = false
  /** The `order` of the function's last outcome, plus 1. It anchors a state that the function publishes now. */
  position = 0
  /** False if an earlier pass has also got the function's last outcome. */
  isFirstDelivery = false
  /** True once the replay has reached the anchor of the stored state. */
  hasPassedAnchor: boolean
  /** True if the function has got a failure since its last call. */
  hasNewFailure = false
  /** The signal or update that the function has got since its last call, and the state that it had published before. */
  lastMessage: { readonly step: StepRecord; readonly stateBefore: string | undefined } | undefined
  /** The declined steps whose errors the function has got. */
  readonly refusals: {
    readonly step: StepRecord
    readonly promise: Promise<unknown>
    readonly error: Error
  }[] = []
  readonly #deps: Deps
  readonly #onLoser: (step: StepRecord) => void
  readonly #anchor: number
  /** The outcomes that wait for the running handler. */
  readonly #held: Delivery[] = []
  /** The timers that came due while it worked. Each function sets its timer again. */
  readonly #postponed = new Set<() => void>()
  #handler: HandlerRun | undefined
  /** The handler that has made the call whose outcome the function got last. It also makes the calls of this turn. */
  #owner: HandlerRun | undefined
  #nextOrder = 0
  #hasEverFailed = false

  /** `onLoser` is called for each step that has lost a race, in replays too. */
  constructor(deps: Deps, onLoser: (step: StepRecord) => void) {
    const { steps } = deps.journal.record
    this.#deps = deps
    this.#onLoser = onLoser
    this.#anchor = stateAnchorOf(deps.journal.record)
    this.hasPassedAnchor = this.#anchor === 0
    this.nowMs = periodStartOf(deps.journal.record)
    for (const { order = -1 } of steps) this.#nextOrder = Math.max(this.#nextOrder, order + 1)
  }

  /** The function makes another call, so it has handled its last failure or message. */
  noteCall(): void {
    this.lastMessage = undefined
    this.hasNewFailure = false
  }

  /** Past the point of no return, the last message can no longer be taken back. */
  forgetMessage(): void {
    this.lastMessage = undefined
  }

  /** If a handler is making this call, it becomes that handler's. */
  assignOwner(call: CallState): void {
    call.owner = this.#owner
    if (call.plan.kind === 'step' || call.plan.kind === 'child') call.owner?.openCalls.add(call)
  }

  /** Call it in the turn in which a handler gets the message that this step has taken. */
  beginHandler(run: HandlerRun, step: StepRecord, source: Delivery['source']): void {
    this.#handler = run
    this.#owner = run
    this.#record(step, source === 'new')
  }

  endHandler(): void {
    this.#handler = undefined
  }

  /** Runs code that no replay repeats, and for which `workflow.now()` is therefore the present. */
  atPresent(run: () => void): void {
    const { nowMs } = this
    this.nowMs = Math.max(nowMs, this.#deps.journal.world.clock.wallMs())
    try {
      run()
    } finally {
      this.nowMs = nowMs
    }
  }

  get isHandlersTurn(): boolean {
    return this.#handler !== undefined && this.#owner === this.#handler
  }

  /** A handler that only sleeps or waits lets the other branches go on, since it may depend on them. */
  get isHandlerWorking(): boolean {
    return this.#handler !== undefined && (this.#handler.hasFailed || this.#handler.openCalls.size > 0)
  }

  get isHolding(): boolean {
    return this.#held.length > 0
  }

  /** Sets a call's timer, and returns a function that ends it. */
  whenDue(call: CallState, onDue: () => void): () => void {
    const { scheduler, journal } = this.#deps
    const onTimer = (): void => {
      if (!this.#mustPostpone(call)) return onDue()
      this.#postponed.add(setAgain)
      endWait = scheduler.wait()
    }
    const setAgain = (): void => {
      if (journal.record.status.state !== 'running') return
      endWait()
      endWait = scheduler.wait(call.step?.dueMs, onTimer)
    }
    let endWait = scheduler.wait(call.step?.dueMs, onTimer)
    return () => {
      this.#postponed.delete(setAgain)
      endWait()
    }
  }

  /** A timer must not beat a message that came in time: one that waits for its handler, or may yet fulfil a condition. */
  #mustPostpone({ owner, step }: CallState): boolean {
    if (owner === this.#handler || !this.isHandlerWorking) return false
    return step?.role === 'condition' || this.#handler?.hasQueue() === true
  }

  /** Queues the held outcomes, oldest first, if the handler no longer works. Returns whether it did. */
  releaseHeld(): boolean {
    if (this.#held.length + this.#postponed.size === 0 || this.isHandlerWorking) return false
    for (const setTimer of this.#postponed) setTimer()
    this.#postponed.clear()
    const held = this.#held.splice(0).sort((a, b) => (a.step.endMs ?? 0) - (b.step.endMs ?? 0))
    for (const { call, step, source } of held) this.deliver(call, step, source)
    return true
  }

  /** Settles the call's promise, in a turn of the event loop of its own. */
  deliver(call: CallState, step: StepRecord, source: Delivery['source']): void {
    this.#deps.scheduler.deliver(step.order, () => {
      // The function has ended meanwhile, and its step was reopened for the next replay.
      if (step.state === 'open') return
      // Nothing awaits a cleanup's step, so it need not wait.
      const isOtherBranch = call.owner !== this.#handler && step.role !== 'cleanup'
      if (step.order === undefined && isOtherBranch && this.isHandlerWorking)
        return void this.#held.push({ call, step, source })
      this.#owner = call.owner
      call.owner?.openCalls.delete(call)
      this.#record(step, source === 'new')
      if (step.state === 'failed') return this.#reject(call, step)
      call.outcome.resolve(call.plan.present?.(valueIn(step.result), step) ?? valueIn(step.result))
    })
  }

  #record(step: StepRecord, isNew: boolean): void {
    const { journal, replay, draws } = this.#deps
    const { record, lifecycle, world } = journal
    const isFirstDelivery = isNew || step.order === undefined
    this.isFirstDelivery = isFirstDelivery
    this.count += 1
    draws.skipPast(step)
    if (isFirstDelivery) draws.storeCounts(step, step)
    // A `finally` block may pass a failure on only after further steps, so any later turn may leave it unhandled.
    this.#hasEverFailed ||= step.state === 'failed'
    if (this.#hasEverFailed) tolerateFailures(world)
    if (step.state === 'failed' && step.isLost !== true && isFirstDelivery) {
      lifecycle.noteStep(step, { failedAt: record.steps.length })
      replay.noteNewFailure()
    }
    if (step.order === undefined) lifecycle.noteStep(step, { order: this.#nextOrder++ })
    this.position = (step.order ?? 0) + 1
    this.hasPassedAnchor ||= !isFirstDelivery && this.position === this.#anchor
    this.nowMs = Math.max(this.nowMs, step.endMs ?? step.atMs)
    this.hasAdvanced ||= isNew
    const isMessage = step.kind === 'wait' && step.state === 'done' && step.role !== 'condition'
    if (isMessage && !replay.isBehind) this.lastMessage = { step, stateBefore: record.output.state }
  }

  #reject({ stepName, plan, outcome }: CallState, step: StepRecord): void {
    const isLoser = step.isLost === true
    if (isLoser) this.#onLoser(step)
    const failureCode = step.kind === 'wait' ? 'timeout' : 'failed'
    // The function may rethrow the cause. `reject` marks that as a failed step, and no bug, even if it is a TypeError.
    const cause = step.cause && reject(revivedError(step.cause))
    const message = `${stepName}: ${step.error}${isLoser ? adviceForLosers : ''}`
    const error = new AlthingError(isLoser ? 'aborted' : failureCode, message, {
      cause,
      details: { step: stepName },
    })
    markFailure(error)
    if (step.isUncertain === true && wasDeclined(step))
      this.refusals.push({ step, promise: outcome.promise, error })
    if (plan.hasDefaultLimit === true) limitError(error)
    else this.hasNewFailure ||= !isLoser
    outcome.reject(error)
  }
}
