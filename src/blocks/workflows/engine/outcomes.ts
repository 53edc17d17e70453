// Gives a workflow's function the outcomes of its calls: a step's result, or its failure as an error. It records the
// order in which the function gets them, which every replay must repeat.
import { digestOf } from '../../../core/block/digest.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import { revivedError } from '../../../core/retries/stored-error.ts'
import { limitError } from '../model/bugs.ts'
import { nextOrderIn, periodStartOf, stateAnchorOf, type StepRecord } from '../model/run-record.ts'
import { wasDeclined } from '../model/unresolved.ts'
import { valueIn } from '../model/values.ts'
import type { CallState } from './calls.ts'
import type { Components } from './components.ts'
import type { HandlerRun } from './handler-hold.ts'
import { markFailure, tolerateFailures } from './unawaited-failures.ts'

type Deps = Pick<Components, 'journal' | 'scheduler' | 'replay' | 'draws' | 'hold'>

const adviceForLosers = ' and was cancelled; to await it later, use Promise.race instead of workflow.race'

const messageDigestChars = 20

type Source = 'new' | 'replayed'

export class Outcomes {
  /** How many outcomes the function has got. */
  count = 0
  /** The value of `workflow.now()`: the end of the latest step whose outcome the function has got. */
  nowMs: number
  /** True once the function has got an outcome that was not replayed from the history. */
  hasAdvanced = false
  /** The `order` of the function's last outcome, plus 1. It anchors a state that the function publishes now. */
  position = 0
  /** The highest `position` so far. After a resume, a repeated step may come before kept ones with a lower order. */
  maxPosition = 0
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
  /** The handler that has made the call whose outcome the function got last. It also makes the calls of this turn. */
  #owner: HandlerRun | undefined
  #nextOrder: number
  #hasEverFailed = false

  /** `onLoser` is called for each step that has lost a race, in replays too. */
  constructor(deps: Deps, onLoser: (step: StepRecord) => void) {
    this.#deps = deps
    this.#onLoser = onLoser
    this.#anchor = stateAnchorOf(deps.journal.record)
    this.hasPassedAnchor = this.#anchor === 0
    this.nowMs = periodStartOf(deps.journal.record)
    this.#nextOrder = nextOrderIn(deps.journal.record)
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

  /**
   * If a handler is making this call, it becomes that handler's. Its keys then derive from the message, since a restored
   * run may get other messages in the same positions.
   */
  assignOwner(call: CallState): void {
    const { givenName, plan } = call
    const owner = (call.owner = this.#owner)
    owner?.openCalls.add(call)
    if (owner === undefined || plan.kind === 'sleep' || plan.kind === 'wait' || plan.traits?.isInternal)
      return
    const { sentId, keyName, name } = owner.message
    const uses = (owner.nameUses.get(givenName) ?? 0) + 1
    owner.nameUses.set(givenName, uses)
    call.keyName = `${givenName}-${digestOf([sentId ?? keyName ?? name, uses]).slice(0, messageDigestChars)}`
  }

  /** Call it in the turn in which a handler gets its message. */
  beginHandler(run: HandlerRun, source: Source): void {
    this.#owner = run
    this.#record(run.message, source === 'new')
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
    return this.#owner !== undefined && this.#owner === this.#deps.hold.handler
  }

  /** Settles the call's promise, in a turn of the event loop of its own. */
  deliver(call: CallState, step: StepRecord, source: Source): void {
    this.#deps.scheduler.deliver(step.order, () => {
      // The function has ended meanwhile, and its step was reopened for the next replay.
      if (step.state === 'open') return
      if (this.#deps.hold.keeps(call, step, () => this.deliver(call, step, source))) return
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
    this.maxPosition = Math.max(this.maxPosition, this.position)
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
    // The engine's frames differ in a replay, and the function may publish this text, which must then stay the same.
    for (let each: unknown = error; each instanceof Error; each = each.cause)
      each.stack = `${each.name}: ${each.message}\n    at step ${stepName}`
    markFailure(error)
    if (step.isUncertain === true && wasDeclined(step))
      this.refusals.push({ step, promise: outcome.promise, error })
    if (plan.hasDefaultLimit === true) limitError(error)
    else this.hasNewFailure ||= !isLoser
    outcome.reject(error)
  }
}
