// Decides how long the rest of a workflow's function waits for a handler that is running a step or a child
// (docs/design/workflow-engine.md#handlers-run-one-at-a-time). It only delays new outcomes. The history records the order
// in which the function gets them, so a replay does not depend on these decisions.
//
// At first, everything waits. Once the handler is slow, only two things do: the outcome at which the function would end
// without the handler's changes, and a timer that could beat a message which waits behind the handler.
import type { StepRecord } from '../model/run-record.ts'
import type { CallState } from './calls.ts'
import type { Components } from './components.ts'

type Deps = Pick<Components, 'journal' | 'scheduler' | 'task'>

/** The work of a handler on one message. */
export interface HandlerRun {
  readonly message: StepRecord
  /** The steps and children that it has called, and whose outcomes it has not got. */
  readonly openCalls: Set<CallState>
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

/** A handler is slow once this long has passed since it took its message. */
const slowAfterMs = 5_000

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
  #cancelAlarm: (() => void) | undefined

  constructor(deps: Deps, probe: FunctionProbe) {
    this.#deps = deps
    this.#probe = probe
  }

  /** False for a handler that only sleeps or waits. That holds nothing back, since it may depend on the function. */
  get isWorking(): boolean {
    return this.handler !== undefined && (this.handler.hasFailed || this.handler.openCalls.size > 0)
  }

  get isHolding(): boolean {
    return this.#held.size > 0
  }

  /** True while the function stands still, so that its conditions must not be evaluated or time out. */
  get isPausing(): boolean {
    return this.isHolding || (this.isWorking && !this.#isSlow)
  }

  /** True between two handlers if the function's end has waited for a slow one. The queued messages then go first. */
  get awaitsQueue(): boolean {
    if (!this.isHolding || this.handler !== undefined) return false
    const { journal, task } = this.#deps
    const slowBeforeMs = journal.world.clock.wallMs() - slowAfterMs
    return this.#held.keys().some(({ endMs = 0 }) => endMs <= slowBeforeMs) && task.mayContinue()
  }

  /** A timer that comes due, or the function's end, must know whether further messages have come in time. */
  get needsInbox(): boolean {
    return this.isWorking && (this.#timed.size > 0 || this.isHolding) && this.#deps.task.mayContinue()
  }

  /** Returns true if this outcome has to wait. `queueAgain` is then called once it may go on. */
  keeps({ owner }: CallState, step: StepRecord, queueAgain: () => void): boolean {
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
    this.#updateAlarm()
    if (!this.awaitsQueue && this.releaseOutcomes()) return true
    const needsTrial = this.isHolding && this.#passedAtTrial !== this.#passed && this.#isSlow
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

  /** When the working handler is slow. It never is in a dry replay or a stopped run, or once it has thrown. */
  get #slowAtMs(): number {
    const { handler } = this
    const maySlow = handler?.hasFailed === false && this.isWorking && this.#deps.task.mayContinue()
    return maySlow ? handler.message.atMs + slowAfterMs : Infinity
  }

  get #isSlow(): boolean {
    return this.#deps.journal.world.clock.wallMs() >= this.#slowAtMs
  }

  /** A timer must not beat a message that came in time: one that waits for its handler, or may yet fulfil a condition. */
  #mustPostpone({ owner, step }: CallState): boolean {
    if (owner === this.handler || !this.isWorking) return false
    const hasQueue = this.handler?.hasQueue() === true
    if (this.#isSlow) return this.isHolding || (hasQueue && this.#probe.awaitsMessage())
    return hasQueue || step?.role === 'condition'
  }

  /** Wakes the run when the handler becomes slow, if anything waits for that. */
  #updateAlarm(): void {
    const { scheduler, journal } = this.#deps
    const isAwaited =
      this.isWorking && (this.isHolding || this.#postponed.size > 0 || this.#probe.awaitsMessage())
    const atMs = isAwaited && !this.#isSlow ? this.#slowAtMs : Infinity
    if (atMs < Infinity) this.#cancelAlarm ??= scheduler.wait(atMs, () => (this.#cancelAlarm = undefined))
    else {
      // A rollback makes the scheduler forget its waits.
      if (journal.record.status.state === 'running') this.#cancelAlarm?.()
      this.#cancelAlarm = undefined
    }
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
