// Decides whether the rest of a workflow's function waits for a handler that is running a step or a child
// (docs/design/workflow-engine.md#handlers-run-one-at-a-time). It only delays new outcomes. The history records the order
// in which the function gets them, so a replay does not depend on these decisions.
//
// Everything waits, however slow the handler is. Only the handler of a signal is "overtaken", once its work has stalled.
// Two things then still wait: the outcome at which the function would end without the handler's changes, and a timer
// that could beat a message which waits behind the handler.
import type { StepRecord } from '../model/run-record.ts'
import type { CallState } from './calls.ts'
import type { Components } from './components.ts'
import { areStalled, isInOutage } from './stalled-work.ts'

type Deps = Pick<Components, 'journal' | 'scheduler' | 'task'>

/** The work of a handler on one message. */
export interface HandlerRun {
  readonly message: StepRecord
  readonly isUpdate: boolean
  /** Its calls whose outcomes it has not got. */
  readonly openCalls: Set<CallState>
  /** How often it has called a step or child of each name. */
  readonly nameUses: Map<string, number>
  hasFailed: boolean
  /** Whether further messages wait for their handlers. */
  hasQueue(): boolean
}

/** What the hold needs to know about the function. */
export interface FunctionProbe {
  /** Whether it waits for a condition, or for a signal that is queued behind a handler's message. */
  awaitsMessage(this: void): boolean
  /** How many of these outcomes it can get, in this order, without returning or continuing as new. */
  outcomesBeforeEnd(this: void, steps: readonly StepRecord[]): Promise<number>
}

/** A child tells its parent only of its end. So while a handler's child holds the function up, it is polled. */
const checkEveryMs = 30_000

export class HandlerHold {
  /** The handler that is running. */
  handler: HandlerRun | undefined
  readonly #deps: Deps
  readonly #probe: FunctionProbe
  /** The outcomes that wait, each with the function that queues it again. */
  readonly #held = new Map<StepRecord, () => void>()
  /** The outcomes that a trial has let pass. */
  readonly #cleared = new Set<StepRecord>()
  /** The calls that have a timer. */
  readonly #timed = new Set<CallState>()
  /** The timers that have come due and wait. Each function sets its timer again. */
  readonly #postponed = new Map<CallState, () => void>()
  /** How many outcomes have passed, now and at the start of the latest trial. */
  #passed = 0
  #passedAtTrial: number | undefined
  /** When the latest call of an overtaken handler ended. */
  #overtakenUntilMs = -Infinity
  /** Set between two checks for stalled work. */
  #cancelNextCheck: (() => void) | undefined

  constructor(deps: Deps, probe: FunctionProbe) {
    this.#deps = deps
    this.#probe = probe
  }

  /** False for a handler that only waits, since it may depend on the function. Only that of an update works in a sleep. */
  get isWorking(): boolean {
    const { handler } = this
    if (handler === undefined) return false
    const has = (kind: StepRecord['kind']): boolean =>
      handler.openCalls.values().some(({ plan }) => plan.kind === kind)
    return (
      handler.hasFailed || has('step') || has('child') || (handler.isUpdate && has('sleep') && !has('wait'))
    )
  }

  get isHolding(): boolean {
    return this.#held.size > 0
  }

  /** True while the function stands still, so that its conditions must not be evaluated or time out. */
  get isPausing(): boolean {
    return this.isHolding || (this.isWorking && !this.#isOvertaken)
  }

  /** True between two handlers if the function's end has waited for an overtaken one. The queued messages then go first. */
  get awaitsQueue(): boolean {
    if (!this.isHolding || this.handler !== undefined) return false
    return (
      this.#held.keys().some(({ endMs = 0 }) => endMs <= this.#overtakenUntilMs) &&
      this.#deps.task.mayContinue()
    )
  }

  /** A timer that comes due, or the function's end, must know whether further messages have come in time. */
  get needsInbox(): boolean {
    return this.isWorking && (this.#timed.size > 0 || this.isHolding) && this.#deps.task.mayContinue()
  }

  /** Returns true if this outcome has to wait. `queueAgain` is then called once it may go on. */
  keeps({ owner }: CallState, step: StepRecord, queueAgain: () => void): boolean {
    if (owner?.message.isOvertaken) this.#overtakenUntilMs = Math.max(this.#overtakenUntilMs, step.endMs ?? 0)
    // Nothing awaits a cleanup's step, so it need not wait.
    const isOtherBranch = owner !== this.handler && step.role !== 'cleanup'
    const isKept = !this.#cleared.delete(step) && step.order === undefined && isOtherBranch && this.isWorking
    if (isKept) this.#held.set(step, queueAgain)
    else this.#passed += 1
    return isKept
  }

  /** Sets a call's timer, and returns a function that ends it. */
  whenDue(call: CallState, onDue: () => void): () => void {
    const { scheduler, journal } = this.#deps
    const dueMs = call.step?.dueMs
    const onTimer = (): void => {
      if (this.#mustPostpone(call)) {
        this.#postponed.set(call, setAgain)
        endWait = scheduler.wait()
      } else {
        this.#timed.delete(call)
        onDue()
      }
    }
    const setAgain = (): void => {
      if (journal.record.status.state !== 'running') return
      endWait()
      endWait = scheduler.wait(dueMs, onTimer)
    }
    let endWait = scheduler.wait(dueMs, onTimer)
    if (dueMs !== undefined) this.#timed.add(call)
    return () => {
      this.#timed.delete(call)
      this.#postponed.delete(call)
      endWait()
    }
  }

  /** Lets the outcomes or timers go on that no longer have to wait. Returns whether there were any. */
  release(): boolean {
    this.#watchForStall()
    if (!this.awaitsQueue && this.releaseOutcomes()) return true
    const needsTrial = this.isHolding && this.#passedAtTrial !== this.#passed && this.#isOvertaken
    if (needsTrial) void this.#deps.scheduler.track(this.#releaseUntilEnd())
    if (this.#postponed.size === 0) return false
    const timers = [...this.#postponed].filter(([call]) => !this.#mustPostpone(call))
    for (const [call, setAgain] of timers) {
      this.#postponed.delete(call)
      setAgain()
    }
    return timers.length > 0
  }

  /** Queues the held outcomes unless a handler is working. Returns whether it did. */
  releaseOutcomes(): boolean {
    if (!this.isHolding || this.isWorking) return false
    this.#queueAgain(this.#oldestFirst())
    return true
  }

  /** No handler is overtaken in a dry replay or a stopped run, or once it has thrown. */
  get #mayOvertake(): boolean {
    const { handler } = this
    return (
      handler?.hasFailed === false && !handler.isUpdate && this.isWorking && this.#deps.task.mayContinue()
    )
  }

  get #isOvertaken(): boolean {
    return this.handler?.message.isOvertaken === true && this.#mayOvertake
  }

  /** A timer must not beat a message that came in time: one that waits for its handler, or may yet fulfil a condition. */
  #mustPostpone({ owner, step }: CallState): boolean {
    if (owner === this.handler || !this.isWorking) return false
    const hasQueue = this.handler?.hasQueue() === true
    if (this.#isOvertaken) return this.isHolding || (hasQueue && this.#probe.awaitsMessage())
    return hasQueue || step?.role === 'condition'
  }

  /** Marks the handler as overtaken if something waits for it, and all its steps and children have stalled. */
  #watchForStall(): void {
    const { scheduler, journal } = this.#deps
    const { handler } = this
    const mayMark = handler !== undefined && this.#mayOvertake && !this.#isOvertaken
    const isAwaited = mayMark && (this.isHolding || this.#postponed.size > 0 || this.#probe.awaitsMessage())
    const mayHaveStalled = ({ step }: CallState): boolean =>
      step?.state === 'open' && (step.kind !== 'step' || isInOutage(step, journal.world))
    if (!isAwaited || !handler.openCalls.values().every(mayHaveStalled)) {
      // A rollback makes the scheduler forget its waits.
      if (journal.record.status.state === 'running') this.#cancelNextCheck?.()
      this.#cancelNextCheck = undefined
    } else if (this.#cancelNextCheck === undefined) {
      const nextMs = journal.world.clock.wallMs() + checkEveryMs
      this.#cancelNextCheck = scheduler.wait(nextMs, () => (this.#cancelNextCheck = undefined))
      void scheduler.track(this.#markIfStalled(handler))
    }
  }

  async #markIfStalled({ message, openCalls }: HandlerRun): Promise<void> {
    const { journal } = this.#deps
    const steps = [...openCalls].flatMap(({ step }) => step ?? [])
    const isStalled = await journal.throughOutage(() => areStalled(journal.parts, steps))
    if (isStalled && steps.every(({ state }) => state === 'open'))
      journal.lifecycle.noteStep(message, { isOvertaken: true })
  }

  async #releaseUntilEnd(): Promise<void> {
    const steps = this.#oldestFirst()
    const passed = (this.#passedAtTrial = this.#passed)
    const harmless = steps.slice(0, await this.#probe.outcomesBeforeEnd(steps))
    // The handler has gone on meanwhile, so the function may now take another course.
    if (passed !== this.#passed) return
    for (const step of harmless) this.#cleared.add(step)
    this.#queueAgain(harmless)
  }

  #oldestFirst(): StepRecord[] {
    return [...this.#held.keys()].sort((a, b) => (a.endMs ?? 0) - (b.endMs ?? 0))
  }

  #queueAgain(steps: readonly StepRecord[]): void {
    for (const step of steps) {
      this.#held.get(step)?.()
      this.#held.delete(step)
    }
  }
}
