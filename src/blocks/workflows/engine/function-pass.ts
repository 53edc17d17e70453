// A pass is one call of a workflow's function, as the bindings for agent frameworks see it. Those use it to stream
// output, and to avoid repeating callbacks in a replay. The pass also knows whether a call comes from the function or
// from the code of a step (docs/design/workflow-engine.md#ordinary-javascript-works).
import { Ambient } from '../../../core/base/ambient.ts'
import { doubledMs } from '../../../core/base/backoff.ts'
import { digestOf } from '../../../core/block/digest.ts'
import type { World } from '../../../core/contracts/world.ts'
import { pollUntil, settledWithin, untilAborted } from '../../../core/contracts/waiting.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import { bugBackoff, limitError } from '../model/bugs.ts'
import { patientRetries } from '../../../core/retries/retry-policy.ts'
import { jsonText } from '../model/json-text.ts'
import { hasEnded, type StepRecord, wasRerun } from '../model/run-record.ts'
import type { Bug } from '../model/run-status.ts'
import type { KeyWrites } from '../storage/store-changes.ts'
import type { Components } from './components.ts'
import { nestedCall } from './replay.ts'
import type { TaskOutput } from './task-output.ts'
import { parkedReason } from '../model/parked-work.ts'

/** Where a workflow's context keeps its {@link FunctionPass}. */
export const functionPass: unique symbol = Symbol.for('althing.functionPass')

/** Why a task leaves its run without a result. */
export interface Trouble {
  readonly state: 'retrying' | 'parked' | 'failed'
  readonly error: unknown
  readonly retryAtMs?: number | undefined
  /** Set if the run is parked by its function, which is then replayed again and again, at the latest by `retryAtMs`. */
  readonly bug?: Bug | undefined
}

/** Observes a pass whose function streams its output. */
export interface PassWatcher {
  /** The code of a step has returned. Its result is stored afterwards. */
  stepEnding(): Promise<void>
  /** A step has failed, and the task stays open until its retry. */
  retrying?(trouble: Trouble): void
  /** The function has returned, or has to wait. The task ends afterwards, and nothing calls this pass again. */
  resting(trouble: Trouble | undefined): Promise<void>
}

/** The async scope of a step's code, or of a callback from `once`. `hasCalled`: that code has called the workflow. */
interface Scope {
  readonly step: string | undefined
  /** The path of the step's run. */
  readonly path?: string
  hasCalled?: boolean
}

type Deps = Pick<Components, 'journal' | 'definition' | 'scheduler' | 'replay' | 'failures'>

const scopes = new Ambient<Scope>()
const markChars = 8
/** A task waits this long for the pass's resources to close. */
const maxReleaseMs = 5_000

const markOf = (name: string): string => ` ${digestOf(name).slice(0, markChars)}`

export class FunctionPass {
  readonly world: World
  readonly isDry: boolean
  /** True in a dry replay that makes up errors, to find the cleanup that a stopped run has skipped. */
  isTrial = false
  /** True in a dry replay that gets outcomes before the real function does. */
  isLookingAhead = false
  readonly outputStreams = new Map<string, PassWatcher>()
  /** Each says whether a library is working towards its next call, through timers that the engine cannot see. */
  readonly hiddenWork = new Set<() => boolean>()
  /** True once the code of one of the application's steps has run. */
  hasRunSteps = false
  /** How often each event has happened in this pass. A replay counts alike, so the numbers name steps and callbacks. */
  readonly counts = new Map<string, number>()
  readonly #deps: Deps
  readonly #replayRequests = new Set<unknown>()
  readonly #verdicts = new Set<(error: unknown) => boolean>()
  readonly #openScopes = new Set<Scope>()
  readonly #releases: (() => unknown)[] = []
  #released: Promise<void> | undefined
  #failure: { readonly error: unknown } | undefined

  constructor(deps: Deps, isDry: boolean) {
    this.#deps = deps
    this.world = deps.journal.world
    this.isDry = isDry
  }

  /** Ends this pass before any step is retried, so that the retry happens in a replay. `owner` can withdraw it. */
  requestReplay(owner: unknown): void {
    this.#replayRequests.add(owner)
  }

  withdrawReplay(owner: unknown): void {
    this.#replayRequests.delete(owner)
  }

  get needsReplay(): boolean {
    return this.#replayRequests.size > 0
  }

  /** Calls `release` when this task ends, or at once if it has. The newest goes first. The next task is then a replay. */
  hold(release: () => unknown): void {
    this.#releases.push(release)
    if (this.over.aborted) this.#release()
  }

  /** Whether the function must not continue in a later task, since its streams and resources end with this one. */
  get endsWithTask(): boolean {
    return this.outputStreams.size > 0 || this.#releases.length > 0 || this.#released !== undefined
  }

  /** Waits for the resources to close. Call it after the task's end. */
  async released(): Promise<void> {
    if (this.#released !== undefined) await settledWithin(this.world, this.#released, maxReleaseMs)
  }

  /** One that hangs holds up no other. */
  #release(): void {
    const close = async (release: () => unknown): Promise<unknown> => await release()
    const report = (error: unknown): void =>
      this.#deps.failures.log('warn', 'could not close a resource of a workflow', error)
    const closing = this.#releases.splice(0).reverse()
    this.#released = Promise.all([this.#released, ...closing.map((each) => close(each).catch(report))]).then()
  }

  /** Adds writes to the commit that completes the run. If their conditions fail, `writes` is called again. */
  completeWith(writes: () => Promise<KeyWrites | undefined>): void {
    this.#deps.journal.completeWith(writes)
  }

  /** The run's recorded steps, by name. */
  recorded(name: string): StepRecord | undefined {
    return this.#deps.journal.history.get(name)
  }

  /** Lets the replay go on without these recorded steps, which today's binding no longer makes. */
  passOver(isObsolete: (step: StepRecord) => boolean): void {
    this.#deps.replay.passOver(this.#deps.journal.record.steps.filter(isObsolete))
  }

  /** Identifies an operator's latest resume or restart of the run, if there was one. */
  get rerunId(): string | undefined {
    const { record } = this.#deps.journal
    return wasRerun(record) ? digestOf(record.identity.nonce).slice(0, markChars) : undefined
  }

  /** True after an operator's restart, unless a resume has followed it. */
  get wasRestarted(): boolean {
    const { record } = this.#deps.journal
    return wasRerun(record) && record.repair.resumed === undefined
  }

  /** Reads whether the run has ended. A termination first interrupts the job, so after that it waits for the commit. */
  hasRunEnded(): Promise<boolean> {
    const { parts, path, job } = this.#deps.journal
    const isEnded = async (): Promise<boolean> => {
      const head = await parts.runs.head(path)
      return head === undefined || hasEnded(head.record)
    }
    return pollUntil(this.world, isEnded, { everyMs: 50, timeoutMs: job.signal.aborted ? 1_000 : 0 })
  }

  /** Makes these errors fail the run if its function throws them. It would otherwise be parked, as for a bug. */
  failRunOn(isVerdict: (error: unknown) => boolean): void {
    this.#verdicts.add(isVerdict)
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
    if (scheduler.isFunctionsTurn) return { within: [step] }
    const problem = nestedCall(name, [step])
    if (record.quirks?.allowsNesting !== true)
      throw reject(limitError(refusal('invalid-argument', problem, { outerStep: step })))
    failures.log('warn', 'a workflow will be parked at its next replay', problem)
    return { within: [step] }
  }

  #enclosingStep(): string | undefined {
    const scope = scopes.value
    if (scope === undefined || !this.#openScopes.has(scope)) return undefined
    scope.hasCalled = true
    return scope.step
  }

  /**
   * Runs a step's code in a scope. Before Node.js 24 that slows every promise, so Althing's own code (`isLeaf`) gets
   * none. Timing could not tell a nested step, since the function's own code may go on after a timer while a step runs.
   */
  inStep(step: string, isLeaf: boolean, run: () => unknown): unknown {
    this.hasRunSteps ||= !isLeaf
    const scoped = isLeaf ? run : () => this.#inScope({ step, path: this.#deps.journal.path }, run)
    return this.outputStreams.size === 0 ? scoped() : this.#watched(scoped, isLeaf)
  }

  /**
   * Runs the callback unless an earlier pass has stored that it did, which the next commit does. One that calls the
   * workflow runs every time.
   */
  async once<Result>(name: string, callback: () => Result): Promise<Awaited<Result> | undefined> {
    const isAhead = this.isLookingAhead && this.#deps.replay.hasCaughtUp
    if (this.isTrial || isAhead || this.hasMark(name)) return undefined
    const scope: Scope = { step: undefined }
    try {
      return (await this.#inScope(scope, callback)) as Awaited<Result>
    } finally {
      if (scope.hasCalled !== true) this.mark(name)
    }
  }

  /** Notes a fact for later passes, without a step. It is stored before any later step is, and soon in any case. */
  mark(name: string): void {
    const { journal, scheduler } = this.#deps
    journal.lifecycle.note({ output: { reported: (journal.record.output.reported ?? '') + markOf(name) } })
    if (!this.isDry) scheduler.saveNotesSoon()
  }

  hasMark(name: string): boolean {
    return this.#deps.journal.record.output.reported?.includes(markOf(name)) === true
  }

  /** Resolves once every outcome that the function has got is stored. */
  stored(): Promise<void> {
    const { journal, scheduler } = this.#deps
    return untilAborted(
      journal.lifecycle.hasUnsavedChanges ? scheduler.save() : scheduler.latestSave,
      this.over,
    )
  }

  /** Keeps the task open, because the function is still producing output. */
  touch(): void {
    this.#deps.scheduler.touch()
  }

  /** Returns the value, or what `JSON.stringify` makes of it if a step could not store it. */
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

  /** True if no earlier pass can have had an effect. */
  get isFirst(): boolean {
    return this.#deps.replay.beganWithoutSteps && this.#deps.journal.job.attempt === 1
  }

  /** True while an earlier pass got further than this one is now. */
  get isBehind(): boolean {
    return this.#deps.replay.isBehind
  }

  /** The recorded steps that the function has yet to reach, oldest first. */
  get unreachedSteps(): ReadonlySet<StepRecord> {
    return this.#deps.replay.missingSteps
  }

  /** Resolves once the function has got every outcome that is ready. */
  untilIdle(): Promise<void> {
    return this.#deps.scheduler.untilFunctionIdle()
  }

  /** The limit of attempts for a step that must not be retried for ever. */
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

  /** The task's handle of the live stream with this name, if that is the run's `output`. */
  outputOf(name: string): TaskOutput | undefined {
    const output = this.isDry ? undefined : this.#deps.journal.job.output
    return output?.name === name ? output : undefined
  }

  /** Stores all output, and closes its streams. */
  async flushOutput(): Promise<void> {
    await this.closeOutput()
    await this.#deps.journal.job.output?.flush()
  }

  /** Like `flushOutput`, but a short run may leave its output to its last commit. */
  async closeOutput(): Promise<void> {
    const trouble = this.#trouble()
    await Promise.all([...this.outputStreams.values()].map((watcher) => watcher.resting(trouble)))
  }

  /** Closes all scopes and resources. A step or callback may never settle, and its calls after the task's end do nothing. */
  endTask(): void {
    for (const scope of this.#openScopes) this.#close(scope)
    if (this.#releases.length > 0) this.#release()
  }

  isVerdict(error: unknown): boolean {
    return [...this.#verdicts].some((isOwn) => isOwn(error))
  }

  announceRetry(error: unknown, retryAtMs: number | undefined): void {
    for (const watcher of this.outputStreams.values())
      watcher.retrying?.({ state: 'retrying', error, retryAtMs })
  }

  noteFailure(error: unknown): void {
    this.#failure = { error }
  }

  #trouble(): Trouble | undefined {
    const { record } = this.#deps.journal
    const errorOr = (text = ''): unknown => (this.#failure ?? { error: new Error(text) }).error
    const { state, reason, error, bug } = record.status
    if (state !== 'running')
      return reason === 'failed' ? { state: 'failed', error: errorOr(error) } : undefined
    const parked = parkedReason(record)
    if (bug !== undefined && record.status.parked === undefined) {
      const retryAtMs = this.world.clock.wallMs() + doubledMs(bugBackoff, bug.passes - 1)
      return { state: 'parked', error: errorOr(parked), retryAtMs, bug }
    }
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
      if (!isLeaf) for (const watcher of this.outputStreams.values()) await watcher.stepEnding()
    }
  }

  #inScope(scope: Scope, run: () => unknown): unknown {
    const close = (): void => this.#close(scope)
    let result: unknown
    this.#openScopes.add(scope)
    scopes.hold()
    try {
      const returned = scopes.runHeld(scope, run)
      // A subclass of `Promise` may do its work in `then`, so that must be called only once.
      return (result = returned instanceof Promise ? Promise.resolve(returned) : returned)
    } finally {
      if (result instanceof Promise) result.then(close, close)
      else close()
    }
  }

  #close(scope: Scope): void {
    if (this.#openScopes.delete(scope)) scopes.release()
  }
}

/** The path of the run whose step has made this call, if one has. */
export function runOfCurrentStep(): string | undefined {
  return scopes.value?.path
}

/** Returns `undefined` for a test double of the context. */
export function passOf(workflow: object): FunctionPass | undefined {
  return (workflow as { readonly [functionPass]?: FunctionPass })[functionPass]
}
