import { createDeferred, type Deferred } from '../../core/base/deferred.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import { reject } from '../queues/job-errors.ts'
import type { Call } from './call.ts'
import type { Pass } from './pass.ts'
import type { Replay } from './replay.ts'
import { newEffort, type StepRecord, valueIn } from './saga-record.ts'
import { revivedError } from './stored-error.ts'
import { markFailure, tolerateFailures } from './unawaited-failures.ts'

export interface CallPlan {
  readonly kind: StepRecord['kind']
  /** Runs in every pass that reaches the step. */
  reach?(step: StepRecord): void
  /** Works towards the end of an open step. */
  begin(call: Call): unknown
  /** Runs in every pass in which it has lost a race. */
  lose?(step: StepRecord): unknown
  /** Turns the stored result into the value that the function gets. */
  present?(result: unknown): unknown
  /** It cannot be stopped safely, so it may not join a race. */
  readonly isCertain?: boolean
}

interface Pending {
  /** The name without its `#2`. */
  readonly given: string
  readonly name: string
  readonly plan: CallPlan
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

/** Turns the calls of a saga's function into steps: found in the history, or added to it. */
export class Calls {
  /** When the latest outcome came. */
  nowMs: number
  /** A step has ended in this pass. */
  hasAdvanced = false
  readonly #pass: Pass
  readonly #replay: Replay
  readonly #pending = new WeakMap<Promise<unknown>, Pending>()
  #nextOrder = 0
  #hasFailure = false

  constructor(pass: Pass, replay: Replay) {
    const { steps, run, atMs } = pass.record
    this.#pass = pass
    this.#replay = replay
    this.nowMs = run?.atMs ?? atMs
    for (const { order = -1 } of steps) this.#nextOrder = Math.max(this.#nextOrder, order + 1)
  }

  make<Result>(given: string, plan: CallPlan, original?: Pending): Promise<Result> {
    const { journal, branches } = this.#pass
    const replay = this.#replay
    const name = replay.reach(given)
    const pending: Pending = { given, name, plan, original, races: 0, outcome: createDeferred() }
    const { promise } = pending.outcome
    // The function may await another step first.
    promise.catch(() => {})
    this.#pending.set(promise, pending)
    if (original !== undefined) original.renewal = pending
    const known = journal.history.get(name)
    pending.step = known
    if (known !== undefined && !replay.fits(known, plan.kind)) return branches.halt()
    if (known !== undefined) plan.reach?.(known)
    if (known !== undefined && known.state !== 'open') this.#deliver(pending, known, false)
    else if (replay.isOver) this.#begin(pending, known)
    else {
      const endWait = branches.wait()
      replay.hold(name, () => {
        endWait()
        this.#begin(pending, known)
      })
    }
    return promise as Promise<Result>
  }

  race(members: Readonly<Record<string, Promise<unknown>>>): Promise<{ name: string; value: unknown }> {
    const entries =
      typeof members === 'object' && !Array.isArray(members) ? Object.entries(members ?? {}) : []
    if (entries.length === 0)
      throw invalidArgument('members', members, "an object such as { paid: saga.waitFor('paid'), … }")
    const checked = entries.map(([name, promise]) => {
      const pending = this.#pending.get(promise)
      if (pending !== undefined && pending.plan.isCertain !== true) return [name, pending] as const
      throw invalidArgument(
        `members.${name}`,
        typeof promise,
        'the promise that saga.step, sleep, waitFor, waitForUpdate or child returned, without await, then or catch',
      )
    })
    const all = new Map(checked.map(([name, pending]) => [name, this.#renewed(pending)]))
    const first = Promise.race(
      [...all].map(([name, { outcome }]) => outcome.promise.then((value) => ({ name, value }))),
    )
    const won = ({ name }: { readonly name: string }): void => {
      const winner = all.get(name) as Pending
      winner.hasWon = true
    }
    first.then(won, () => {})
    for (const pending of all.values()) pending.races += 1
    const outcome = first.finally(() => {
      for (const pending of all.values()) if (--pending.races === 0) this.#lose(pending)
    })
    outcome.catch(() => {})
    return outcome
  }

  /** A sleep or wait that has lost a race joins the next as a new step with the same start, and so the same deadline. */
  #renewed(original: Pending): Pending {
    const latest = original.renewal ?? original
    const { given, plan, step } = latest
    const hasOutcome = step !== undefined && step.state !== 'open' && step.isLost !== true
    const isWait = plan.kind === 'sleep' || plan.kind === 'wait'
    if (latest.isLost !== true || hasOutcome || !isWait || this.#replay.wasPassedOver(given)) return latest
    void this.make(given, plan, original)
    return original.renewal as Pending
  }

  #begin(pending: Pending, known: StepRecord | undefined): void {
    const pass = this.#pass
    const { record, journal, world } = pass
    const { name, plan } = pending
    const mayGoOn = pass.goesOn()
    // A step that is left to another worker stays out of the history, or one of 0.2 would compensate it.
    if (mayGoOn && plan.kind === 'step' && pass.mustYield) pass.hasYielded = true
    const goesOn = mayGoOn && !(pass.hasYielded && known === undefined)
    // A first step may have run without a stored start, and must then be in the history.
    if (!goesOn && !(plan.kind === 'step' && pass.mayHaveBegun)) return void pass.branches.halt()
    const step =
      known ??
      journal.history.add({
        name,
        kind: plan.kind,
        index: record.steps.length,
        atMs: pending.original?.step?.atMs ?? world.clock.wallMs(),
        ...newEffort(),
        queue: record.kind === 'choreography' ? record.queue : undefined,
      })
    let isFinished = false
    const finish = (): void => {
      if (!isFinished) this.#deliver(pending, step, true)
      isFinished = true
    }
    pending.call = { step, finish }
    pending.step = step
    if (known === undefined) plan.reach?.(step)
    if (!goesOn) void pass.branches.halt()
    else if (pending.isLost === true) this.#lose(pending)
    else plan.begin(pending.call)
  }

  #lose(pending: Pending): void {
    const { call, step } = pending
    pending.isLost = true
    const isTied = step?.state === 'done' && pending.hasWon !== true
    if (isTied && step.isUnused !== true) this.#pass.change(step, { isUnused: true })
    if (call === undefined || step?.state !== 'open') return
    const undo = step.attempts === 0 ? undefined : step.undo
    this.#pass.settle(step, 'failed', { isLost: true, error: 'it lost a race', dueMs: undefined, undo })
    call.stop?.()
    call.finish()
  }

  #deliver({ name, plan, outcome }: Pending, step: StepRecord, isNew: boolean): void {
    const pass = this.#pass
    pass.branches.deliver(step.order, () => {
      pass.draws.align(step)
      // A `finally` block may pass the failure on only after further steps.
      this.#hasFailure ||= step.state === 'failed'
      if (this.#hasFailure) tolerateFailures(pass.world)
      if (step.order === undefined) pass.change(step, { order: this.#nextOrder++ })
      this.nowMs = Math.max(this.nowMs, step.endMs ?? step.atMs)
      this.hasAdvanced ||= isNew
      if (step.state === 'done')
        return outcome.resolve(plan.present?.(valueIn(step.result)) ?? valueIn(step.result))
      if (step.isLost === true && !pass.isDry) plan.lose?.(step)
      const code = step.isLost === true ? 'aborted' : step.kind === 'wait' ? 'timeout' : 'failed'
      // The function may rethrow the cause. That is a failed step, and no bug, even if it is a TypeError.
      const cause = step.cause && reject(revivedError(step.cause))
      const advice =
        step.isLost === true
          ? ' and was cancelled; to await it later, use Promise.race instead of saga.race'
          : ''
      const error = new AlthingError(code, `${name}: ${step.error}${advice}`, {
        cause,
        details: { step: name },
      })
      markFailure(error)
      outcome.reject(error)
    })
  }
}
