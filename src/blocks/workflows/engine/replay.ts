// Matches the calls of a workflow's function with the steps in its run's history, by name. Each task that does not
// have the function in memory calls it from its start, and the function must then reach every recorded step again.
// Until it has caught up, new work is held back. If it cannot catch up, the code has changed: that is a mismatch.
import { captureContext } from '../../../core/base/async-context.ts'
import { checkedName } from '../../../core/block/names.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { expectedRange, type RunRecord, sizeAdvice, type StepRecord } from '../model/run-record.ts'
import type { Journal } from './journal.ts'
import type { Bug } from '../model/run-status.ts'

export type Patch = NonNullable<RunRecord['replay']['patches']>[number]
type ReplayedRun = Pick<Journal, 'record' | 'history' | 'lifecycle'>

export const maxSteps = 20_000
/** The name under which `workflow.pointOfNoReturn` waits for the replay. */
export const pointOfNoReturn = 'pointOfNoReturn'
const maxPatches = 100
const maxGapNames = 10

export function tooManySteps(record: RunRecord): Error {
  return refusal('too-large', `a workflow may have at most ${maxSteps} steps; ${sizeAdvice(record)}`)
}

export function nestedCall(name: string, within: readonly string[]): string {
  return `step "${name}" was called inside step "${within.join('" or "')}", which a replay skips. Call it from the workflow's function instead`
}

/** The option `formerly` as a list. Throws `invalid-argument`. */
export function formerNames(formerly: string | readonly string[] | undefined = []): string[] {
  const names = typeof formerly === 'string' ? [formerly] : formerly
  if (!Array.isArray(names)) throw invalidArgument('formerly', formerly, 'a name, or a list of names')
  return [...new Set(names.map((name: string) => checkedName('formerly', name)))]
}

export class Replay {
  /** The patches for which `patched` has returned false, each with the number of calls before it. */
  readonly unpatched = new Map<string, number>()
  readonly #run: ReplayedRun
  readonly #onHold: () => void
  /** The step names of the function's calls so far, and how often it has used each given name. */
  readonly #reached = new Set<string>()
  readonly #nameUses = new Map<string, number>()
  /** The recorded steps that the function has yet to reach. They hold back all work. */
  readonly #missing: Set<StepRecord>
  /** After a resume: the kept steps that the function has yet to reach. They hold back only new steps. */
  readonly #expected: Set<StepRecord>
  readonly #newest: StepRecord | undefined
  readonly #held: { readonly name: string; begin(): void }[] = []
  /** These hold back all work too: a stored state that is not confirmed yet, and a changed fact. */
  readonly #doubts = new Set<'state' | 'facts'>()
  readonly #patchCalls = new Map<string, number>()
  readonly #pastWaitErrors = new Set<unknown>()
  /** How the first call that differs from its recorded step does so. */
  #difference: string | undefined
  /** A step that ran while the run was failing, that a resume has kept, and whose name the function uses again. */
  #reusedCleanup: string | undefined

  /** `isUserFunction` is false where one function has only a part of the steps, as in a choreography. */
  constructor(run: ReplayedRun, isUserFunction: boolean, onHold: () => void) {
    const { steps } = run.record
    const { checkedFrom = 0 } = run.record.replay
    this.#run = run
    this.#onHold = onHold
    this.#missing = new Set(isUserFunction ? steps.slice(checkedFrom) : [])
    const expected = expectedRange(run.record)
    this.#expected = new Set(expected === undefined ? [] : steps.slice(...expected))
    this.#newest = steps.at(-1)
  }

  /** True once the function has reached every step that it must. */
  get hasCaughtUp(): boolean {
    return this.#missing.size === 0
  }

  get missingSteps(): ReadonlySet<StepRecord> {
    return this.#missing
  }

  get hasDoubts(): boolean {
    return this.#doubts.size > 0
  }

  get mayBeginWork(): boolean {
    return this.hasCaughtUp && !this.hasDoubts
  }

  doubt(subject: 'state' | 'facts'): void {
    this.#doubts.add(subject)
  }

  resolve(subject: 'state' | 'facts'): void {
    this.#doubts.delete(subject)
    this.#releaseHeld()
  }

  /** True while an earlier task got further than the function is now. */
  get isBehind(): boolean {
    // A resumed run may never reach its newest steps, which cleaned up after its failure.
    return this.#run.record.repair.resumed === undefined ? this.#isBeforeNewest : !this.hasCaughtUp
  }

  get #isBeforeNewest(): boolean {
    return this.#newest !== undefined && !this.#reached.has(this.#newest.name)
  }

  get beganWithoutSteps(): boolean {
    return this.#newest === undefined
  }

  get reachedNames(): string[] {
    return [...this.#reached]
  }

  /** True if the function may still be on its way to a recorded step, through a timer or I/O of its own. */
  get expectsLateCall(): boolean {
    return this.#difference === undefined && [...this.#missing].some(({ isLate }) => isLate)
  }

  /** True if the function asks for a step that is new, or later than one that it has not reached. */
  get hasSkippedStep(): boolean {
    const [missing] = this.#missing
    return missing !== undefined && this.#held.some(({ name }) => this.#indexOf(name) > missing.index)
  }

  get isHolding(): boolean {
    return this.#held.length > 0
  }

  /** Counts a call, and returns its step name: `name`, then `name#2` and so on. Throws at the limit of steps. */
  reach(name: string): string {
    const { stepName, uses } = this.#nextUse(name)
    if (this.#reached.size === maxSteps) throw tooManySteps(this.#run.record)
    this.#nameUses.set(name, uses)
    this.#reached.add(stepName)
    return stepName
  }

  /** The name, current or former, under which the history has this call next. If it has several, the earliest wins. */
  recordedName(name: string, formerly: string | readonly string[] | undefined): string {
    if (formerly === undefined) return name
    const indexOf = (candidate: string): number => this.#indexOf(this.#nextUse(candidate).stepName)
    return formerNames(formerly).reduce((best, next) => (indexOf(next) < indexOf(best) ? next : best), name)
  }

  #nextUse(name: string): { readonly stepName: string; readonly uses: number } {
    const earlierUses = this.#nameUses.get(checkedName('step', name)) ?? 0
    // The function itself may have given a name such as `name#2`.
    for (let uses = earlierUses + 1; ; uses++) {
      const stepName = uses === 1 ? name : `${name}#${uses}`
      if (!this.#reached.has(stepName)) return { stepName, uses }
    }
  }

  /** A step that the history lacks comes after all that it has. */
  #indexOf(stepName: string): number {
    return this.#run.history.get(stepName)?.index ?? Infinity
  }

  /** Compares a call with the recorded step of its name. If they agree, the step counts as reached. */
  fits(step: StepRecord, kind: StepRecord['kind'], drawn: StepRecord['drawn']): boolean {
    const { cleanups } = this.#run.record.replay
    const { state } = this.#run.record.status
    if (state === 'running' && cleanups?.includes(step.name) === true) {
      this.#reusedCleanup ??= step.name
      return false
    }
    const wasExpected = this.#expected.delete(step)
    if (wasExpected && this.#expected.size === 0) this.#releaseHeld()
    if (!this.#missing.has(step)) return true
    const difference =
      step.kind === kind
        ? this.#compareDraws(step, drawn)
        : `the history has "${step.name}" as a ${step.kind}, but the code makes it a ${kind}`
    this.#difference ??= difference
    if (difference !== undefined) return false
    this.#missing.delete(step)
    this.#releaseHeld()
    return true
  }

  /** Counts these recorded steps as reached. Call it before the function's call of any later step. */
  passOver(steps: readonly StepRecord[]): void {
    for (const step of steps) {
      this.#reached.add(step.name)
      this.#missing.delete(step)
      this.#expected.delete(step)
    }
    this.#releaseHeld()
  }

  /** `drawn` counts the function's calls of `workflow.random` and `workflow.uuid` up to this step. */
  #compareDraws(step: StepRecord, drawn: StepRecord['drawn']): string | undefined {
    for (const call of ['random', 'uuid'] as const) {
      if (!drawn?.[call] || !step.drawn?.[call] || drawn[call] === step.drawn[call]) continue
      // If the run has only waited since, no drawn value has left it, so the new values are as good as the old.
      if (this.#hasOnlyWaitedSince(step)) {
        this.#run.lifecycle.noteStep(step, { drawn })
        return undefined
      }
      return `workflow.${call}() would give other values, since the code calls it more or less often before "${step.name}"`
    }
    return undefined
  }

  #hasOnlyWaitedSince({ index, atMs }: StepRecord): boolean {
    const { steps, output, status } = this.#run.record
    const isWait = ({ kind }: StepRecord): boolean => kind === 'sleep' || kind === 'wait'
    const endedBefore = (step: StepRecord): boolean =>
      step.index < index && step.endMs !== undefined && step.endMs <= atMs
    const hasShownNothing = status.state === 'running' && output.state === undefined
    return hasShownNothing && steps.every((step) => isWait(step) || endedBefore(step))
  }

  /** Calls `begin` once the function has caught up, which may be at once. */
  hold(name: string, begin: () => void): void {
    const awaitsExpected = this.#expected.size > 0 && name !== pointOfNoReturn && !this.#run.history.get(name)
    if (this.mayBeginWork && !awaitsExpected) return begin()
    // A call in another branch of the function will release it, so it must keep its own async context.
    const inContext = captureContext()
    this.#held.push({ name, begin: () => inContext(begin) })
    this.#onHold()
  }

  /** If a step that a resume repeats fails again, the function may take another course, and no step is expected. */
  noteNewFailure(): void {
    if (this.#expected.size === 0 || expectedRange(this.#run.record) !== undefined) return
    this.#expected.clear()
    this.#releaseHeld()
  }

  #releaseHeld(): void {
    if (this.mayBeginWork) for (const { name, begin } of this.#held.splice(0)) this.hold(name, begin)
  }

  /** Whether the history continues without this wait, which was refused then for being past or for a lost race. */
  wasPassedOver(name: string): boolean {
    if (this.#run.lifecycle.earlierBug?.isPastWait === true) return false
    return !this.hasCaughtUp && this.#run.history.get(this.#nextUse(name).stepName) === undefined
  }

  /** Notes an error that the function gets because of {@link wasPassedOver}. */
  markPastWaitError(error: unknown): void {
    this.#pastWaitErrors.add(error)
  }

  isPastWaitError(error: unknown): boolean {
    return this.#pastWaitErrors.has(error)
  }

  /** Why the code does not match the history, if it does not. Ask only when the function can get no further. */
  get mismatch(): string | undefined {
    if (this.#reusedCleanup !== undefined)
      return `step "${this.#reusedCleanup}" ran after the failure and was kept, but the code asks for it again. Skip to use its old result, or terminate the run and resume it with that step under repeat`
    const [firstMissing] = this.#missing
    const missing = firstMissing ?? this.#unreachableStep
    if (missing === undefined) return undefined
    if (missing.within !== undefined && this.#difference === undefined)
      return `${nestedCall(missing.name, missing.within)}, and restart this run from the outer step`
    const [added] = this.#addedNames
    const instead = added === undefined ? 'does not reach it' : `asks for "${added}" instead`
    const problem = this.#difference ?? `the history has step "${missing.name}", but the code ${instead}`
    return `${problem}. Restore the code, or guard the change with workflow.patched`
  }

  /** For an operator who might skip the mismatch: the steps that would be passed over, and those that would begin. */
  get gap(): Bug['gap'] {
    if (this.#difference !== undefined) return undefined
    const missing = [...this.#missing, ...this.#expected].slice(0, maxGapNames).map(({ name }) => name)
    return { missing, added: this.#addedNames.slice(0, maxGapNames) }
  }

  get #addedNames(): string[] {
    return this.#held.map(({ name }) => name).filter((name) => this.#run.history.get(name) === undefined)
  }

  /** The first expected step, unless a step in progress may still lead the function to it. */
  get #unreachableStep(): StepRecord | undefined {
    const [step] = this.#expected
    const isInProgress = ({ name, state }: StepRecord): boolean => state === 'open' && this.#reached.has(name)
    return step && this.#run.record.steps.some(isInProgress) ? undefined : step
  }

  /** Implements `workflow.patched`: false where the run passed this point before the change, and otherwise true. */
  patched(name: string, isInReplayedHandler: boolean): boolean {
    const { record, lifecycle } = this.#run
    const { patches = [] } = record.replay
    checkedName('patch', name)
    const earlierCalls = this.#patchCalls.get(name) ?? 0
    this.#patchCalls.set(name, earlierCalls + 1)
    const recorded = patches.find(([recordedName]) => recordedName === name)
    if (recorded !== undefined) {
      // In a loop, the rounds that ran before the change got false, and must get it again.
      const [_name, _steps, falseCalls = 0] = recorded
      return earlierCalls >= falseCalls
    }
    // A handler may end without a further step, so the history need not show that it has passed this point.
    const hasPassed = this.#isBeforeNewest || isInReplayedHandler || record.status.state !== 'running'
    if (hasPassed && !this.unpatched.has(name)) this.unpatched.set(name, this.#reached.size)
    const repeatsFirstAnswer = earlierCalls > 0 && record.quirks?.keepsGuards === true
    if (hasPassed || repeatsFirstAnswer) return false
    if (patches.length === maxPatches)
      throw refusal(
        'too-large',
        `a workflow may have at most ${maxPatches} patches (code changes marked with workflow.patched)`,
      )
    const steps = record.steps.length
    const patch: Patch = earlierCalls === 0 ? [name, steps] : [name, steps, earlierCalls]
    lifecycle.note({ replay: { patches: [...patches, patch] } })
    return true
  }
}
