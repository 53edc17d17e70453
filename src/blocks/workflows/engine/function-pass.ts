// docs/decisions/0204-a-call-knows-its-step.md
import { Ambient } from '../../../core/base/ambient.ts'
import { digestOf } from '../../../core/block/digest.ts'
import type { World } from '../../../core/contracts/world.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import { limitError } from '../model/bugs.ts'
import { patientRetries } from '../../../core/retries/retry-policy.ts'
import { jsonText } from '../model/json-text.ts'
import { parkedReason } from '../model/lifecycle.ts'
import type { StepRecord } from '../model/run-record.ts'
import type { Components } from './components.ts'
import { nestedCall } from './replay.ts'

/** Where a workflow's context keeps its {@link FunctionPass}. */
export const functionPass: unique symbol = Symbol.for('althing.functionPass')

/** Why a task leaves its run without a result. */
export interface Trouble {
  readonly state: 'retrying' | 'parked' | 'failed'
  readonly error: unknown
  readonly retryAtMs?: number | undefined
}

/** Follows a function that streams. */
export interface PassWatcher {
  /** The code of a step has returned. Its result is stored afterwards. */
  stepEnding(): Promise<void>
  /** The function has returned, or has to wait. The task ends afterwards, and nothing calls this pass again. */
  resting(trouble: Trouble | undefined): Promise<void>
}

/** The code of a step, or a callback without one. */
interface Scope {
  readonly step: string | undefined
  hasCalled?: boolean
}

type Deps = Pick<Components, 'journal' | 'definition' | 'scheduler' | 'replay' | 'failures'>

const scopes = new Ambient<Scope>()
const markChars = 8

/** One call of a workflow's function, from its start to the end of its task. It knows whose code is calling. */
export class FunctionPass {
  readonly world: World
  readonly isDry: boolean
  readonly watchers = new Map<string, PassWatcher>()
  /** The code of one of the application's steps has run. */
  hasRunSteps = false
  /** How many reasons there are to replay the function before any further attempt. */
  spoiled = 0
  /** Each recognizes the errors with which an agent framework ends its run, such as that of a guardrail. */
  readonly verdicts = new Set<(error: unknown) => boolean>()
  /** How often each event has happened in this pass. A replay counts alike, so the numbers name steps and callbacks. */
  readonly counts = new Map<string, number>()
  readonly #deps: Deps
  readonly #open = new Set<Scope>()
  #failure: { readonly error: unknown } | undefined

  constructor(deps: Deps, isDry: boolean) {
    this.#deps = deps
    this.world = deps.journal.world
    this.isDry = isDry
  }

  /** Counts the event, and returns its number, from 1. */
  nextCount(event: string): number {
    const count = (this.counts.get(event) ?? 0) + 1
    this.counts.set(event, count)
    return count
  }

  /** Where a call of the workflow comes from, unless that is the function's own turn. Throws for a call in a step. */
  originOfCall(name: string): Pick<StepRecord, 'within' | 'isLate'> {
    const { journal, scheduler, failures } = this.#deps
    const { record } = journal
    const step = this.#enclosingStep()
    // After `pointOfNoReturn`, the function also continues outside its turn.
    const mayBeFunction = scheduler.isFunctionsTurn || record.status.isFinal === true
    if (step === undefined) return mayBeFunction ? {} : { isLate: true }
    if (mayBeFunction) return { within: [step] }
    const problem = nestedCall(name, [step])
    if (record.quirks?.allowsNesting !== true) throw reject(limitError(refusal('invalid-argument', problem)))
    failures.log('warn', 'a workflow will be parked at its next replay', problem)
    return { within: [step] }
  }

  #enclosingStep(): string | undefined {
    const scope = scopes.value
    if (scope === undefined || !this.#open.has(scope)) return undefined
    scope.hasCalled = true
    return scope.step
  }

  /** `isLeaf`: the code is Althing's, and calls no workflow. Before Node.js 24, a scope slows every promise. */
  inStep(step: string, isLeaf: boolean, run: () => unknown): unknown {
    this.hasRunSteps ||= !isLeaf
    const scoped = isLeaf ? run : () => this.#within({ step }, run)
    return this.watchers.size === 0 ? scoped() : this.#watched(scoped, isLeaf)
  }

  /** Calls back unless an earlier pass has done so before its last commit. A callback that calls the workflow is replayed. */
  async once<Result>(name: string, callback: () => Result): Promise<Awaited<Result> | undefined> {
    const { record, lifecycle } = this.#deps.journal
    const mark = ` ${digestOf(name).slice(0, markChars)}`
    if (record.output.reported?.includes(mark) === true) return undefined
    const scope: Scope = { step: undefined }
    try {
      return (await this.#within(scope, callback)) as Awaited<Result>
    } finally {
      if (scope.hasCalled !== true)
        lifecycle.note({ output: { reported: (record.output.reported ?? '') + mark } })
    }
  }

  /** Resolves once every outcome that the function has got is stored. */
  stored(): Promise<void> {
    const { journal, scheduler } = this.#deps
    return untilAborted(journal.lifecycle.hasNews ? scheduler.save() : scheduler.latestSave, this.over)
  }

  /** Tells the engine that the function is still at work. */
  touch(): void {
    this.#deps.scheduler.touch()
  }

  /** The value, or what `JSON.stringify` makes of it if a step could not store it. */
  storable(value: unknown): unknown {
    try {
      jsonText('result', value, Infinity, this.#deps.journal.dialect)
      return value
    } catch {
      return JSON.parse(JSON.stringify(value) ?? 'null')
    }
  }

  /** Fires at the end of the task. */
  get over(): AbortSignal {
    return this.#deps.scheduler.taskOver.signal
  }

  get token(): number {
    return this.#deps.journal.job.fence.token
  }

  /** No earlier pass can have had an effect. */
  get isFirst(): boolean {
    return this.#deps.replay.beganWithoutSteps && this.#deps.journal.job.attempt === 1
  }

  /** An earlier pass got further than this one is now. */
  get isBehind(): boolean {
    return this.#deps.replay.isBehind
  }

  /** The limit for a step that must not be retried without end. */
  get attempts(): number {
    return this.#deps.definition.options.attempts ?? patientRetries.attempts
  }

  /** The W3C `traceparent` that the spans of all passes share. It is stored with the next commit. */
  get trace(): string | undefined {
    return this.#deps.journal.record.output.trace
  }

  set trace(trace: string | undefined) {
    this.#deps.journal.lifecycle.note({ output: { trace } })
  }

  async rest(): Promise<void> {
    const trouble = this.#trouble()
    await Promise.all([...this.watchers.values()].map((watcher) => watcher.resting(trouble)))
  }

  /** A step or callback may never settle, and its calls after the task's end do nothing. */
  endTask(): void {
    for (const scope of this.#open) this.#close(scope)
  }

  isVerdict(error: unknown): boolean {
    return [...this.verdicts].some((isOwn) => isOwn(error))
  }

  noteFailure(error: unknown): void {
    this.#failure = { error }
  }

  #trouble(): Trouble | undefined {
    const { record } = this.#deps.journal
    const errorOr = (text = ''): unknown => (this.#failure ?? { error: new Error(text) }).error
    if (record.status.state !== 'running')
      return record.status.reason === 'failed'
        ? { state: 'failed', error: errorOr(record.status.error) }
        : undefined
    const parked = parkedReason(record)
    if (parked !== undefined) return { state: 'parked', error: errorOr(parked) }
    const step = record.steps.findLast(({ state, failures }) => state === 'open' && failures > 0)
    return step && this.#failure && { state: 'retrying', ...this.#failure, retryAtMs: step.dueMs }
  }

  /** Whether tools and models from the AI SDK's `prepareCall` are steps. The run's history depends on it. */
  get findsLateTools(): boolean {
    return this.#deps.journal.record.quirks?.skipsLateTools !== true
  }

  async #watched(run: () => unknown, isLeaf: boolean): Promise<unknown> {
    try {
      return await run()
    } catch (error) {
      this.noteFailure(error)
      throw error
    } finally {
      if (!isLeaf) for (const watcher of this.watchers.values()) await watcher.stepEnding()
    }
  }

  #within(scope: Scope, run: () => unknown): unknown {
    const close = (): void => this.#close(scope)
    let result: unknown
    this.#open.add(scope)
    scopes.hold()
    try {
      const returned = scopes.runHeld(scope, run)
      // A subclass may do its work in `then`, so that is called only once.
      return (result = returned instanceof Promise ? Promise.resolve(returned) : returned)
    } finally {
      if (result instanceof Promise) result.then(close, close)
      else close()
    }
  }

  #close(scope: Scope): void {
    if (this.#open.delete(scope)) scopes.release()
  }
}

/** `undefined` for a test double of the context. */
export function passOf(workflow: object): FunctionPass | undefined {
  return (workflow as { readonly [functionPass]?: FunctionPass })[functionPass]
}
