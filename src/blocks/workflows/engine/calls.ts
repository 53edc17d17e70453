import { captureContext } from '../../../core/base/async-context.ts'
import { createDeferred, type Deferred } from '../../../core/base/deferred.ts'
import { AlthingError, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import { limitError } from '../model/bugs.ts'
import type { Undo } from './compensations.ts'
import type { Execution } from './execution.ts'
import type { StepTraits } from '../model/lifecycle.ts'
import { ProbedWait } from './probed-wait.ts'
import { type Interest, interestIn, isCombined, trackInterest } from './promise-interest.ts'
import type { StepRecord } from '../model/run-record.ts'
import { valueIn } from '../model/values.ts'
import { revivedError } from '../../../core/retries/stored-error.ts'
import { markFailure, tolerateFailures } from './unawaited-failures.ts'
import { nestedCall } from './replay.ts'

/** One call of `step`, `sleep`, `waitFor` or the like, until the function has its outcome. */
export interface Call {
  readonly step: StepRecord
  /** Ends its wait or its attempt, when it has lost a race. */
  stop?: (() => void) | undefined
  /** Gives the function the outcome of the step, which is done or has failed. Only the first call counts. */
  finish(this: void): void
  /** `undefined`: ask again in the next turn. */
  interest(this: void): Interest | undefined
}

export interface CallPlan {
  readonly kind: StepRecord['kind']
  readonly traits?: StepTraits
  readonly undo?: Undo | undefined
  /** Works towards the end of an open step. */
  begin(call: Call): unknown
  /** Turns the stored result into the value that the function gets. */
  present?(result: unknown): unknown
  /** It cannot be stopped safely, so it may not join a race. */
  readonly isCertain?: boolean
  /** Only a limit that the user has not set can fail it. So that failure parks the run, unless it is caught. */
  readonly hasDefaultLimit?: boolean
}

interface Pending {
  /** The name without its `#2`. */
  readonly given: string
  readonly name: string
  readonly plan: CallPlan
  readonly drawn: StepRecord['drawn']
  readonly origin: Pick<StepRecord, 'within' | 'isLate'>
  readonly outcome: Deferred<unknown>
  call?: Call
  step?: StepRecord | undefined
  /** The undecided races that it is in. Only the last cancels it. */
  races: number
  hasWon?: boolean
  isLost?: boolean
  /** The wait that this one continues, after that has lost a race. */
  readonly original: Pending | undefined
  /** The latest call that continues this one. */
  renewal?: Pending | undefined
}

const adviceForLosers = ' and was cancelled; to await it later, use Promise.race instead of workflow.race'

/** Turns the calls of a saga's function into steps: found in the history, or added to it. */
export class Calls {
  /** When the latest outcome came. */
  nowMs: number
  /** A step has ended in this task. */
  hasAdvanced = false
  /** The function has got a failure since its last call. */
  hasNewFailure = false
  /** How many outcomes the function has got. */
  outcomes = 0
  /** The wait whose message the function has got after all its recorded steps, until it makes another call. */
  lastMessage: { readonly step: StepRecord; readonly shared: string | undefined } | undefined
  readonly unprobed: ProbedWait[] = []
  readonly #openSteps = new Set<Promise<unknown>>()
  readonly #execution: Execution
  readonly #pending = new WeakMap<Promise<unknown>, Pending>()
  /** Of calls that do not match the history. They never settle. */
  readonly #misfits = new WeakSet<Promise<unknown>>()
  #nextOrder = 0
  #hasFailure = false

  constructor(execution: Execution) {
    const { steps, run, atMs } = execution.record
    this.#execution = execution
    this.nowMs = run?.atMs ?? atMs
    for (const { order = -1 } of steps) this.#nextOrder = Math.max(this.#nextOrder, order + 1)
  }

  make<Result>(given: string, plan: CallPlan, original?: Pending): Promise<Result> {
    const { journal, scheduler, replay, draws } = this.#execution
    const origin = this.#originOf(given)
    this.lastMessage = undefined
    this.hasNewFailure = false
    const name = replay.reach(given)
    const drawn = draws.takeRecent()
    const known = journal.history.get(name)
    const isProbed = plan.kind === 'wait' && (known?.state ?? 'open') === 'open'
    const pending: Pending = {
      given,
      name,
      plan,
      drawn,
      origin,
      original,
      races: 0,
      outcome: isProbed ? new ProbedWait() : createDeferred(),
    }
    const { promise } = pending.outcome
    if (pending.outcome instanceof ProbedWait) this.unprobed.push(pending.outcome)
    // The function may await another step first.
    else promise.catch(() => {})
    void trackInterest(promise)
    this.#pending.set(promise, pending)
    if (original !== undefined) original.renewal = pending
    pending.step = known
    if (known !== undefined && !replay.fits(known, plan.kind, drawn)) {
      const halted = scheduler.halt()
      this.#misfits.add(halted)
      return halted
    }
    if (known !== undefined) this.#reach(plan, known)
    if (known?.state === 'open' && known.order !== undefined) scheduler.reserve(known.order)
    if (known !== undefined && known.state !== 'open') this.#deliver(pending, known, false)
    else replay.hold(name, () => this.#begin(pending, known))
    return promise as Promise<Result>
  }

  /** Call it between the function's turns. */
  async probeWaits(): Promise<void> {
    await Promise.all(this.unprobed.splice(0).map((wait) => wait.probe(this.outcomes)))
  }

  /** A step is open that is in no race, so the function may be on its way to another wait. */
  get awaitsStep(): boolean {
    return [...this.#openSteps].some((promise) => !isCombined(promise))
  }

  #interestIn({ outcome }: Pending): Interest | undefined {
    const interest = interestIn(outcome.promise)
    if (interest !== 'wanted' || !(outcome instanceof ProbedWait)) return interest
    const isAbandoned = outcome.isAbandoned(this.outcomes)
    if (isAbandoned === undefined) return void this.unprobed.push(outcome)
    return isAbandoned ? 'callbacks' : 'wanted'
  }

  #originOf(name: string): Pending['origin'] {
    const { scheduler, record, pass } = this.#execution
    const step = pass.enclosingStep()
    // The function also goes on outside its turn after `pointOfNoReturn`.
    const mayBeFunction = scheduler.isFunctionsTurn || record.isFinal === true
    if (step === undefined) return mayBeFunction ? {} : { isLate: true }
    if (mayBeFunction) return { within: [step] }
    const problem = nestedCall(name, [step])
    if (record.quirks?.allowsNesting !== true) throw reject(limitError(refusal('invalid-argument', problem)))
    this.#execution.log('warn', 'a workflow will be parked at its next replay', problem)
    return { within: [step] }
  }

  race(members: Readonly<Record<string, Promise<unknown>>>, compensatesLosers: boolean): Promise<unknown> {
    const entries =
      typeof members === 'object' && !Array.isArray(members) ? Object.entries(members ?? {}) : []
    if (entries.length === 0)
      throw invalidArgument('members', members, "an object such as { paid: workflow.waitFor('paid'), … }")
    // The run parks with the mismatch, which an error about this member would hide.
    if (entries.some(([, promise]) => this.#misfits.has(promise))) return this.#execution.scheduler.halt()
    const checked = entries.map(([name, promise]) => {
      const pending = this.#pending.get(promise)
      if (pending !== undefined && pending.plan.isCertain !== true) return [name, pending] as const
      throw invalidArgument(
        `members.${name}`,
        typeof promise,
        'the promise that workflow.step, sleep, waitFor, waitForUpdate or child returned, without await, then or catch',
      )
    })
    const all = new Map(checked.map(([name, pending]) => [name, this.#renewed(pending)]))
    const first = Promise.race(
      [...all].map(([name, { outcome }]) => outcome.promise.then((value) => ({ name, value }))),
    )
    first.then(({ name }) => ((all.get(name) as Pending).hasWon = true)).catch(() => {})
    for (const pending of all.values()) pending.races += 1
    // oxlint-disable-next-line typescript/no-misused-promises -- `finally` waits for a returned promise.
    const outcome = first.finally(() => {
      for (const pending of all.values()) if (--pending.races === 0) this.#lose(pending)
      return compensatesLosers ? this.#compensateLosers([...all.values()]) : undefined
    })
    outcome.catch(() => {})
    return outcome
  }

  /** It is a step itself, so a replay gets the outcome of the race at the same point. */
  #compensateLosers(members: readonly Pending[]): Promise<void> {
    const { compensations, lifecycle } = this.#execution
    const losers = members.filter(({ isLost, hasWon }) => isLost === true && hasWon !== true)
    const begin = async (call: Call): Promise<void> => {
      await compensations.undoLosers(losers.flatMap(({ step }) => step ?? []))
      lifecycle.complete(call.step)
      call.finish()
    }
    const traits = { isInternal: true }
    return this.make('compensate losers', { kind: 'step', isCertain: true, traits, begin })
  }

  /** Runs in every execution that reaches the step. */
  #reach({ kind, undo, isCertain, traits }: CallPlan, step: StepRecord): void {
    const { lifecycle, compensations, mayHaveBegun } = this.#execution
    // A stored call of a commit may lack its mark.
    if (traits?.isBranch === true && step.isBranch !== true) lifecycle.noteStep(step, { isBranch: true })
    // That holds even if the step has a compensation now, since a deploy may have added it.
    if (mayHaveBegun && kind === 'step' && isCertain !== true) lifecycle.assumeAttempt(step)
    if (undo !== undefined) lifecycle.declareCompensation(step)
    if (undo !== undefined) compensations.contexts.set(step, captureContext())
    const needsNone = kind === 'child' && step.hasCompensation !== true
    if (undo !== undefined || needsNone) compensations.declared.set(step, undo ?? (() => undefined))
  }

  /** A sleep or wait that has lost a race joins the next as a new step with the same start, and so the same deadline. */
  #renewed(original: Pending): Pending {
    const latest = original.renewal ?? original
    const { given, plan, step } = latest
    const hasOutcome = step !== undefined && step.state !== 'open' && step.isLost !== true
    const isWait = plan.kind === 'sleep' || plan.kind === 'wait'
    if (latest.isLost !== true || hasOutcome || !isWait || this.#execution.replay.wasPassedOver(given))
      return latest
    void this.make(given, plan, original)
    return original.renewal as Pending
  }

  #begin(pending: Pending, known: StepRecord | undefined): void {
    const execution = this.#execution
    const { lifecycle, scheduler } = execution
    const { name, plan, drawn, origin, original } = pending
    const mayGoOn = execution.goesOn()
    // A step that is left to another worker stays out of the history.
    if (mayGoOn && plan.kind === 'step') execution.yields()
    const goesOn = mayGoOn && !(execution.hasYielded && known === undefined)
    // A first step may have run without a stored start, and must then be in the history.
    if (!goesOn && !(plan.kind === 'step' && execution.mayHaveBegun)) return void scheduler.halt()
    const step =
      known ?? lifecycle.schedule(name, plan.kind, { ...plan.traits, drawn, ...origin }, original?.step?.atMs)
    let isFinished = false
    const finish = (): void => {
      if (!isFinished) this.#deliver(pending, step, true)
      isFinished = true
      this.#openSteps.delete(pending.outcome.promise)
    }
    if (plan.kind === 'step') this.#openSteps.add(pending.outcome.promise)
    pending.call = { step, finish, interest: () => this.#interestIn(pending) }
    pending.step = step
    if (known === undefined) this.#reach(plan, step)
    if (!goesOn) void scheduler.halt()
    else if (pending.isLost === true) this.#lose(pending)
    else plan.begin(pending.call)
  }

  #lose(pending: Pending): void {
    const { call, step } = pending
    pending.isLost = true
    const isOpen = step?.state === 'open'
    if (step === undefined || pending.hasWon === true || (isOpen && call === undefined)) return
    this.#execution.lifecycle.loseRace(step)
    if (!isOpen) return
    call?.stop?.()
    call?.finish()
  }

  #deliver({ name, plan, outcome }: Pending, step: StepRecord, isNew: boolean): void {
    const { scheduler, lifecycle, draws, children, world, record, isDry } = this.#execution
    scheduler.deliver(step.order, () => {
      // The function has ended meanwhile, and its step was reopened for the next replay.
      if (step.state === 'open') return
      this.outcomes += 1
      draws.skipPast(step)
      const isFirstDelivery = isNew || step.order === undefined
      if (isFirstDelivery) draws.record(step, step)
      // A `finally` block may pass the failure on only after further steps.
      this.#hasFailure ||= step.state === 'failed'
      if (this.#hasFailure) tolerateFailures(world)
      if (step.state === 'failed' && step.isLost !== true && isFirstDelivery) {
        lifecycle.noteStep(step, { failedAt: record.steps.length })
        this.#execution.replay.failed()
      }
      if (step.order === undefined) lifecycle.noteStep(step, { order: this.#nextOrder++ })
      this.nowMs = Math.max(this.nowMs, step.endMs ?? step.atMs)
      this.hasAdvanced ||= isNew
      if (step.kind === 'wait' && step.state === 'done' && !this.#execution.replay.isBehind)
        this.lastMessage = { step, shared: record.shared }
      if (step.state === 'done')
        return outcome.resolve(plan.present?.(valueIn(step.result)) ?? valueIn(step.result))
      if (step.isLost === true && !isDry) void children.cancel(step)
      const code = step.isLost === true ? 'aborted' : step.kind === 'wait' ? 'timeout' : 'failed'
      // The function may rethrow the cause. That is a failed step, and no bug, even if it is a TypeError.
      const cause = step.cause && reject(revivedError(step.cause))
      const message = `${name}: ${step.error}${step.isLost === true ? adviceForLosers : ''}`
      const error = new AlthingError(code, message, { cause, details: { step: name } })
      markFailure(error)
      if (plan.hasDefaultLimit === true) limitError(error)
      else this.hasNewFailure ||= step.isLost !== true
      outcome.reject(error)
    })
  }
}
