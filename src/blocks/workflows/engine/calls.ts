// Turns each call that a workflow's function makes (`step`, `sleep`, `waitFor`, `child`) into a step of the run's
// history. If the history already has the step's outcome, the function gets that. Otherwise the call's work begins,
// as soon as the replay has caught up with the history.
//
//   make -> replay.hold -> plan.begin -> call.finish -> outcomes.deliver -> the function's promise settles
//
// `awaited` tracks which of those promises the function still awaits, so that an abandoned wait takes no signal.
// An open step has no outcome yet. `scheduler.halt()` never settles: it stops that branch of the function.
import type { StepTraits } from '../model/lifecycle.ts'
import type { StepRecord } from '../model/run-record.ts'
import type { Undo } from './activity-options.ts'
import type { Components } from './components.ts'
import type { Interest } from './promise-interest.ts'
import type { Fact } from './fact-check.ts'
import type { HandlerRun } from './handler-hold.ts'

/** What one kind of call does. */
export interface CallPlan {
  readonly kind: StepRecord['kind']
  /** Stored with a new step. */
  readonly traits?: StepTraits
  readonly undo?: Undo | undefined
  /** Starts the work, such as a timer or a step's attempts. That must call `call.finish` once the step has ended. */
  begin(call: Call): unknown
  /** Turns the stored result into the value that the function gets. */
  present?(result: unknown, step: StepRecord): unknown
  /** What the call sends out of the run. Each replay must compute the same. */
  readonly fact?: Fact | undefined
  /** True for work that cannot be stopped safely, such as a transaction. It may not join a race. */
  readonly isUnstoppable?: boolean
  /** True if only a limit that the user has not set can fail it. That failure parks the run, unless it is caught. */
  readonly hasDefaultLimit?: boolean
}

/** A call whose work has begun, as that work sees it. */
export interface Call {
  readonly step: StepRecord
  /** Set by the work. It ends the wait or the attempt when the call has lost a race. */
  stop?: (() => void) | undefined
  /** Gives the function the outcome of the step, which is done or has failed. Later calls are ignored. */
  finish(this: void): void
  /** Calls `onDue` at the step's due time, unless the returned function is called first. */
  whenDue(onDue: () => void): () => void
  /** Whether the function still awaits the outcome. `undefined` means: ask again in the next turn of the event loop. */
  interest(this: void): Interest | undefined
}

/** What the engine keeps about a call, from the moment that the function makes it. */
export interface CallState {
  /** The name that the function gave. `stepName` adds `#2`, `#3` and so on if the function repeats it. */
  readonly givenName: string
  readonly stepName: string
  readonly plan: CallPlan
  /** The promise that the function holds. */
  readonly outcome: PromiseWithResolvers<unknown>
  /** Absent until the history has the step. */
  step: StepRecord | undefined
  /** Absent until the work has begun. */
  call?: Call
  /** The handler of a signal or update that has made the call, if one has. */
  owner?: HandlerRun | undefined
  /** For a handler's step or child: see `StepRecord`. */
  keyName?: string
  /** True if the call differs from the history. Its promise then never settles. */
  isMismatch?: boolean
  /** True once all the races that it had joined are decided. Unless it has won one, it is cancelled. */
  areRacesOver?: boolean
}

type Deps = Pick<
  Components,
  | 'journal'
  | 'scheduler'
  | 'replay'
  | 'draws'
  | 'task'
  | 'pass'
  | 'outcomes'
  | 'hold'
  | 'awaited'
  | 'compensations'
  | 'facts'
>

export class Calls {
  readonly #deps: Deps
  readonly #states = new WeakMap<Promise<unknown>, CallState>()
  /** Only a dry replay fills this. */
  readonly #halted: CallState[] = []

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** Returns the promise that the function gets. */
  make<Result>(givenName: string, plan: CallPlan): Promise<Result> {
    return this.#make(givenName, plan).outcome.promise as Promise<Result>
  }

  /** Makes a sleep or wait again. The new step takes the start of `original`, and so its deadline. */
  renew({ givenName, plan }: CallState, original: CallState): CallState {
    return this.#make(givenName, plan, original)
  }

  /** Looks up a promise that `make` has returned. */
  stateOf(promise: Promise<unknown>): CallState | undefined {
    return this.#states.get(promise)
  }

  /** In a dry replay: the user's calls that would have begun since this was last asked. */
  takeHalted(): CallState[] {
    return this.#halted
      .splice(0)
      .filter(({ plan }) => plan.traits?.isInternal !== true && plan.traits?.role !== 'cleanup')
  }

  /** Call it when the last race of a call is decided. A loser's open step is cancelled. */
  endRaces(state: CallState, hasWon: boolean): void {
    const { call, step } = state
    state.areRacesOver = true
    if (hasWon) return
    const isOpen = step?.state === 'open'
    // The replay has not let this call begin yet. `#begin` cancels it later.
    const isHeldBack = step === undefined || (isOpen && call === undefined)
    if (isHeldBack) return
    this.#deps.journal.lifecycle.loseRace(step)
    if (!isOpen) return
    call?.stop?.()
    call?.finish()
  }

  /** Finds the call's step in the history. An ended step gives its outcome, and any other begins after the replay. */
  #make(givenName: string, plan: CallPlan, original?: CallState): CallState {
    const { journal, scheduler, replay, draws, pass, outcomes, awaited, facts } = this.#deps
    // A new step stores whether it was called from inside another step, or after the function's own I/O.
    const origin = pass.originOfCall(givenName)
    outcomes.noteCall()
    const stepName = replay.reach(givenName)
    // It also stores how many random values the function has drawn, which each replay must match.
    const drawn = draws.takeRecent()
    const recorded = journal.history.get(stepName)
    const needsWork = recorded === undefined || recorded.state === 'open'
    const isOpenWait = needsWork && plan.kind === 'wait'
    const outcome = awaited.newOutcome(isOpenWait)
    const state: CallState = { givenName, stepName, plan, outcome, step: recorded }
    this.#states.set(outcome.promise, state)
    outcomes.assignOwner(state)
    // `sent` is the stored form of the call's fact. It is checked before `replay.fits`, which may let held work begin.
    const sent = plan.fact && facts.check(plan.fact, recorded)
    if (recorded !== undefined && !replay.fits(recorded, plan.kind, drawn)) {
      state.isMismatch = true
      void scheduler.halt()
      return state
    }
    if (recorded !== undefined) this.#applyPlan(plan, recorded)
    // A resume has reopened this step. Later outcomes wait for it, so the function takes the same course as before.
    if (recorded?.state === 'open' && recorded.order !== undefined) scheduler.reserve(recorded.order)
    if (needsWork)
      replay.hold(stepName, () =>
        this.#begin(state, { drawn, sent, keyName: state.keyName, ...origin }, original?.step?.atMs),
      )
    else outcomes.deliver(state, recorded, 'replayed')
    return state
  }

  /** Adds the call's step to the history if it is new, and starts its work. A run that must stop halts here. */
  #begin(state: CallState, traits: StepTraits, startMs: number | undefined): void {
    const { journal, scheduler, outcomes, hold, awaited } = this.#deps
    const { stepName, plan, outcome, step: recorded } = state
    const runsCode = plan.kind === 'step'
    const decision =
      plan.traits?.role === 'cleanup'
        ? this.#decideOnCleanup()
        : this.#decide(runsCode, recorded === undefined)
    if (this.#deps.pass.isDry) this.#halted.push(state)
    if (decision === 'halt') return void scheduler.halt()
    const step =
      recorded ?? journal.lifecycle.schedule(stepName, plan.kind, { ...plan.traits, ...traits }, startMs)
    let isFinished = false
    const finish = (): void => {
      if (!isFinished) outcomes.deliver(state, step, 'new')
      isFinished = true
      awaited.closeStep(outcome)
    }
    if (runsCode) awaited.openStep(outcome)
    const whenDue: Call['whenDue'] = (onDue) => hold.whenDue(state, onDue)
    state.call = { step, finish, whenDue, interest: () => awaited.interestIn(outcome) }
    state.step = step
    if (recorded === undefined) this.#applyPlan(plan, step)
    if (decision === 'record-and-halt') void scheduler.halt()
    else if (state.areRacesOver === true) this.endRaces(state, false)
    else plan.begin(state.call)
  }

  #decide(runsCode: boolean, isNew: boolean): 'begin' | 'record-and-halt' | 'halt' {
    const { task } = this.#deps
    if (task.mayContinue()) {
      if (runsCode) task.yieldIfNeeded()
      // A task that has yielded leaves new steps to the next task.
      if (!(task.hasYielded && isNew)) return 'begin'
    }
    // An earlier delivery of the job may have run this step. The history must have it, so that a rollback undoes it.
    return runsCode && task.mayHaveUnstoredAttempts ? 'record-and-halt' : 'halt'
  }

  /** The step of `workflow.defer` is recorded even during a rollback, unless the run was stopped before it began. */
  #decideOnCleanup(): 'begin' | 'halt' {
    const { journal, pass, task } = this.#deps
    const hasRunBegun = journal.record.steps.length > 0 || task.mayHaveUnstoredAttempts || task.mayContinue()
    return hasRunBegun && !pass.isDry ? 'begin' : 'halt'
  }

  /** Brings a step's record in line with the current code. Every replay that reaches the step does this. */
  #applyPlan({ kind, undo, isUnstoppable, traits }: CallPlan, step: StepRecord): void {
    const { journal, task, compensations } = this.#deps
    const { lifecycle } = journal
    // A branch is a step that calls a participant of a distributed transaction. Older releases did not store that.
    if (traits?.isBranch === true && step.isBranch !== true) lifecycle.noteStep(step, { isBranch: true })
    // An earlier delivery of the job may have run this step without storing that. Assume that it did, so that a
    // rollback runs its compensation, even one that a deploy has added since.
    if (task.mayHaveUnstoredAttempts && kind === 'step' && isUnstoppable !== true)
      lifecycle.assumeAttempt(step)
    compensations.declare(step, kind, undo)
  }
}
