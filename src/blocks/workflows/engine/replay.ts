import { captureContext } from '../../../core/base/async-context.ts'
import { checkedName } from '../../../core/block/names.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { Journal } from './journal.ts'
import { expectedRange, type RunRecord, type StepRecord } from '../model/run-record.ts'

export const maxSteps = 20_000
export const pointOfNoReturn = 'pointOfNoReturn'
const maxPatches = 100

export type Patch = NonNullable<RunRecord['patches']>[number]

const maxGap = 10

export function nestedCall(name: string, within: readonly string[]): string {
  return `step "${name}" was called inside step "${within.join('" or "')}", which a replay skips. Call it from the workflow's function instead`
}

/** The option `formerly` as a list. Throws `invalid-argument`. */
export function formerNames(formerly: string | readonly string[] | undefined = []): string[] {
  const names = typeof formerly === 'string' ? [formerly] : formerly
  if (!Array.isArray(names)) throw invalidArgument('formerly', formerly, 'a name, or a list of names')
  return [...new Set(names.map((name: string) => checkedName('formerly', name)))]
}

/** Matches the calls of a saga's function with its history. New work is held back until the function has reached every recorded step. */
export class Replay {
  /** Why the function does not fit, if a single call has shown it. */
  #misfit: string | undefined
  readonly #journal: Journal
  readonly #onHold: () => void
  readonly #reached = new Set<string>()
  readonly #uses = new Map<string, number>()
  readonly #missing: Set<StepRecord>
  /** Like the missing steps, but they hold back only steps that are not in the history. */
  readonly #expected: Set<StepRecord>
  #reusedCleanup: string | undefined
  readonly #newest: StepRecord | undefined
  /** The guards that were answered with false, each with the number of steps before it. */
  readonly unpatched = new Map<string, number>()
  readonly #guardCalls = new Map<string, number>()
  /** The errors that the function got because of {@link wasPassedOver}. */
  readonly pastWaits = new Set<unknown>()
  readonly #held: { readonly name: string; begin(): void }[] = []

  /** `isChecked` is false where one function has only a part of the steps. */
  constructor(journal: Journal, isChecked: boolean, onHold: () => void) {
    const { steps, checkedFrom = 0 } = journal.record
    this.#journal = journal
    this.#onHold = onHold
    this.#missing = new Set(isChecked ? steps.slice(checkedFrom) : [])
    this.#expected = new Set(steps.slice(...(expectedRange(journal.record) ?? [0, 0])))
    this.#newest = steps.at(-1)
  }

  get isOver(): boolean {
    return this.#missing.size === 0
  }

  /** The function may be on its way to a recorded step, through a timer or I/O of its own. */
  get expectsLateCall(): boolean {
    return this.#misfit === undefined && [...this.#missing].some(({ isLate }) => isLate)
  }

  /** The function asks for a step that is new, or later than one that it has not reached. */
  get hasPassedOver(): boolean {
    const [missing] = this.#missing
    const indexOf = (name: string): number => this.#journal.history.get(name)?.index ?? Infinity
    return this.#held.some(({ name }) => indexOf(name) > (missing?.index ?? Infinity))
  }

  /** The names of the function's calls so far. */
  get reached(): string[] {
    return [...this.#reached]
  }

  /** There were no steps before. */
  get isFirst(): boolean {
    return this.#newest === undefined
  }

  /** An earlier task got further than the function is now. */
  get isBehind(): boolean {
    // A resumed run does not reach the steps that cleaned up after its failure.
    return this.#journal.record.resumed === undefined ? this.#lacksNewest : !this.isOver
  }

  get #lacksNewest(): boolean {
    return this.#newest !== undefined && !this.#reached.has(this.#newest.name)
  }

  /** Ask when the function has come to rest. `undefined`: it fits. */
  get mismatch(): string | undefined {
    if (this.#reusedCleanup !== undefined)
      return `step "${this.#reusedCleanup}" ran after the failure and was kept, but the code asks for it again. Skip to use its old result, or terminate the run and resume it with that step under repeat`
    const [missing = this.#unreachable] = this.#missing
    if (missing === undefined) return undefined
    if (missing.within !== undefined && this.#misfit === undefined)
      return `${nestedCall(missing.name, missing.within)}, and restart this run from the outer step`
    const [added] = this.#added
    const instead = added === undefined ? 'does not reach it' : `asks for "${added}" instead`
    const what = this.#misfit ?? `the history has step "${missing.name}", but the code ${instead}`
    return `${what}. Restore the code, or guard the change with workflow.patched`
  }

  /** What a skip of the mismatch would pass over and begin. `undefined`: a call differs in another way. */
  get gap(): NonNullable<RunRecord['bug']>['gap'] {
    if (this.#misfit !== undefined) return undefined
    const missing = [...this.#missing, ...this.#expected].slice(0, maxGap).map(({ name }) => name)
    return { missing, added: this.#added.slice(0, maxGap) }
  }

  get #added(): string[] {
    return this.#held.map(({ name }) => name).filter((name) => this.#journal.history.get(name) === undefined)
  }

  /** The name under which the history has this call next. The earliest step decides, since other calls may use a former name. */
  recordedName(name: string, formerly: string | readonly string[] | undefined): string {
    if (formerly === undefined) return name
    const indexOf = (each: string): number =>
      this.#journal.history.get(this.#nextName(each)[0])?.index ?? Infinity
    return formerNames(formerly).reduce((best, each) => (indexOf(each) < indexOf(best) ? each : best), name)
  }

  /** An expected step that no step in progress can lead to. */
  get #unreachable(): StepRecord | undefined {
    const [step] = this.#expected
    const isInProgress = ({ name, state }: StepRecord): boolean => state === 'open' && this.#reached.has(name)
    return step && this.#journal.record.steps.some(isInProgress) ? undefined : step
  }

  /** The unique name of a call. Throws `invalid-argument` or `too-large`. */
  reach(name: string): string {
    const [unique, uses] = this.#nextName(name)
    if (this.#reached.size === maxSteps)
      throw refusal(
        'too-large',
        `a workflow may have at most ${maxSteps} steps; use continueAsNew or child workflows`,
      )
    this.#uses.set(name, uses)
    this.#reached.add(unique)
    return unique
  }

  /** Whether the history goes on without this wait. It was then refused, for being in the past or for having lost a race. */
  wasPassedOver(name: string): boolean {
    if (this.#journal.lifecycle.earlierBug?.isPastWait === true) return false
    return !this.isOver && this.#journal.history.get(this.#nextName(name)[0]) === undefined
  }

  #nextName(name: string): readonly [unique: string, uses: number] {
    let uses = this.#uses.get(checkedName('step', name)) ?? 0
    let unique: string
    do unique = ++uses === 1 ? name : `${name}#${uses}`
    while (this.#reached.has(unique))
    return [unique, uses]
  }

  /** False: the history has something else under this name. */
  fits(step: StepRecord, kind: StepRecord['kind'], drawn: StepRecord['drawn']): boolean {
    const { cleanups, state } = this.#journal.record
    if (state === 'running' && cleanups?.includes(step.name) === true) {
      this.#reusedCleanup ??= step.name
      return false
    }
    if (this.#expected.delete(step) && this.#expected.size === 0) this.#release()
    if (!this.#missing.has(step)) return true
    if (step.kind !== kind) {
      this.#misfit ??= `the history has "${step.name}" as a ${step.kind}, but the code makes it a ${kind}`
      return false
    }
    for (const call of ['random', 'uuid'] as const) {
      if (!drawn?.[call] || !step.drawn?.[call] || drawn[call] === step.drawn[call]) continue
      if (this.#hasOnlyWaitedSince(step)) {
        this.#journal.lifecycle.noteStep(step, { drawn })
        break
      }
      this.#misfit ??= `workflow.${call}() would give other values, since the code calls it more or less often before "${step.name}"`
      return false
    }
    this.#missing.delete(step)
    this.#release()
    return true
  }

  /** If so, no value that the function drew just before this call has left it. */
  #hasOnlyWaitedSince({ index, atMs }: StepRecord): boolean {
    const { steps, shared, state } = this.#journal.record
    const isUnaffected = (step: StepRecord): boolean =>
      step.kind === 'sleep' ||
      step.kind === 'wait' ||
      (step.index < index && (step.endMs ?? Infinity) <= atMs)
    return state === 'running' && shared === undefined && steps.every(isUnaffected)
  }

  hold(name: string, begin: () => void): void {
    if (
      this.isOver &&
      (this.#expected.size === 0 || name === pointOfNoReturn || this.#journal.history.get(name))
    )
      return begin()
    // A call of another branch releases it.
    const inContext = captureContext()
    this.#held.push({ name, begin: () => inContext(begin) })
    this.#onHold()
  }

  /** Call it when the function gets a new failure. */
  failed(): void {
    if (this.#expected.size === 0 || expectedRange(this.#journal.record) !== undefined) return
    this.#expected.clear()
    this.#release()
  }

  #release(): void {
    if (this.isOver) for (const { name, begin } of this.#held.splice(0)) this.hold(name, begin)
  }

  get isHolding(): boolean {
    return this.#held.length > 0
  }

  patched(name: string): boolean {
    const { record, lifecycle } = this.#journal
    const { patches = [] } = record
    checkedName('patch', name)
    const earlierCalls = this.#guardCalls.get(name) ?? 0
    this.#guardCalls.set(name, earlierCalls + 1)
    const known = patches.find(([each]) => each === name)
    if (known !== undefined) return earlierCalls >= (known[2] ?? 0)
    const isPassed = this.#lacksNewest || record.state !== 'running'
    if (isPassed && !this.unpatched.has(name)) this.unpatched.set(name, this.#reached.size)
    if (isPassed || (earlierCalls > 0 && record.quirks?.keepsGuards === true)) return false
    if (patches.length === maxPatches)
      throw refusal(
        'too-large',
        `a workflow may have at most ${maxPatches} patches (code changes marked with workflow.patched)`,
      )
    const steps = record.steps.length
    lifecycle.note({
      patches: [...patches, earlierCalls === 0 ? [name, steps] : [name, steps, earlierCalls]],
    })
    return true
  }
}
