import { backoffMs } from '../../../core/base/backoff.ts'
import { crashReason, maxCrashes } from '../../../core/block/interrupted-work.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import { retryHintOf } from '../../../core/retries/retry-errors.ts'
import { jsonText } from '../model/json-text.ts'
import { isBug, isMistake, type ThrowSite } from '../model/bugs.ts'
import type { Calls } from './calls.ts'
import { Journal } from './journal.ts'
import { Execution } from './execution.ts'
import { hasLateSignal, unnoticedSignals } from './loser-trial.ts'
import { withUnreadSignal } from '../model/unresolved.ts'
import { awaitWorkflowFunction } from './probed-wait.ts'
import { RunContext } from './run-context.ts'
import { payloadBytesMax, updateIdIn, valueIn } from '../model/values.ts'
import { storedError } from '../../../core/retries/stored-error.ts'
import type { RefusalLog } from '../../../core/retries/refusal-wait.ts'
import { defaultParkAfter } from '../model/after-failure.ts'
import { type RunHead, unstoredRun } from '../storage/run-store.ts'
import type { StandardSchema } from '../../../core/schemas/standard-schema.ts'
import { isWorkflow, type RunRecord } from '../model/run-record.ts'
import { rawInput, type StoredInput, storedInput } from '../model/stored-input.ts'
import type { Patch } from './replay.ts'
import type { StateChange } from './state-drift.ts'
import { isStepFailure } from './unawaited-failures.ts'
import { restingTurn } from './turns.ts'
import type { StatedOptions } from './shared-options.ts'

export interface WorkflowDefinition {
  /** Returns the name of a run's live stream. */
  readonly outputName?: ((path: string) => string | undefined) | undefined
  /** As the running workers have stated them. Replaced when one of them joins or leaves. */
  options: StatedOptions
  body(workflow: RunContext, input: unknown): unknown
  readonly refusals?: RefusalLog
  /** The fields of the state whose change by a replay this process has logged. */
  readonly changedFields?: Set<string>
  readonly schema?: StandardSchema | undefined
  readonly signals?: ReadonlyMap<string, StandardSchema> | undefined
  /** The function is the user's, and must reach every step of its history. */
  readonly isChecked: boolean
}

class RefusedInput extends Error {}

/** A shorter run is cheaper to replay than to pass on. */
const stickyFrom = 200
const maxChangedFields = 20
const maxTrialReplays = 32
/** A task may last through many steps, each of which may see a crash. */
const maxTaskCrashes = 5 * maxCrashes
const bugPauses = { minMs: 1_000, maxMs: 60_000 }

/** One run of the function of a workflow. Its first task replays the history; each task goes on until the workflow ends or has to wait. */
export class WorkflowRun {
  readonly journal: Journal
  readonly #execution: Execution
  readonly #context: RunContext
  /** Logs why the function has stopped within its history. That waits until no other worker has taken the run. */
  #logMisfit: (() => void) | undefined
  #tasks = 0
  #hasReturned = false
  /** As JSON. */
  #result: string | undefined

  constructor(journal: Journal, definition: WorkflowDefinition) {
    const { lifecycle } = journal
    this.journal = journal
    journal.reportsParked = definition.options.reportParked === true
    lifecycle.replay(definition.options.keepFor)
    this.#execution = new Execution(journal, definition, (record) => this.#courseOf(record))
    this.#context = new RunContext(this.#execution)
  }

  get definition(): WorkflowDefinition {
    return this.#execution.definition
  }

  /** The number of steps and signals that a replay would read. */
  get length(): number {
    return this.journal.record.steps.length + this.journal.inbox.size
  }

  /** Whether the function only waits, and the record is as it left it. Another task then needs no replay. */
  mayResumeAt(head: RunHead): boolean {
    const { isSaved, parts, run } = this.journal
    return isSaved && this.#onlyWaits && parts.runs.reuse(run, head)
  }

  /**
   * One task. Rejects when the journal cannot be written: the job is then delivered again.
   * `onMisfit` is called if this code cannot replay the run, before that is stored or logged. It may end the task by throwing.
   */
  async drive(onMisfit?: () => Promise<void>): Promise<void> {
    const execution = this.#execution
    const context = this.#context
    const { journal, record, scheduler } = execution
    const { outputName } = this.definition
    if (outputName) journal.lifecycle.note({ hasOutput: true, outputName: outputName(journal.path) })
    if (this.#parkIfCrashing()) return await journal.rest(execution.deadlineMs)
    const endTask = scheduler.begin(journal.job.signal)
    try {
      await this.#follow()
      await this.#checkFit(journal.job.signal)
      if (this.#logMisfit !== undefined || this.#lostCompensation !== undefined) await onMisfit?.()
      this.#logMisfit?.()
      this.#logMisfit = undefined
      if (this.#tasks === 1) this.#logStateChange()
      if (execution.pass.watchers.size > 0) await execution.pass.rest()
      if (this.#isOver && record.steps.some(hasLateSignal)) await this.#listUnnoticed()
      if (execution.hasYielded && record.parked === undefined) return await journal.rest(0)
      if (this.#result !== undefined && execution.goesOn())
        return await journal.end('completed', this.#result)
      if (context.nextInput !== undefined && execution.goesOn())
        return await journal.continueAsNew(context.nextInput)
      if (record.state === 'compensating' && (await this.#rollBack())) return await journal.end('aborted')
      if (record.isOverfull === true && record.parked !== undefined)
        execution.log(
          'error',
          'a workflow is parked: it has stopped until an operator intervenes',
          record.parked,
        )
      const isSticky = this.#onlyWaits && this.length >= stickyFrom && execution.world.isServerless !== true
      const worker = isSticky ? journal.parts.jobs.offers?.name() : undefined
      const turn = restingTurn(record, this.definition.options['perKey.exclude'])
      await journal.rest(Math.min(this.#dueMs(), execution.deadlineMs), execution.handedTo, worker, turn)
    } finally {
      endTask()
      if (execution.attempts.size > 0) await this.#outwaitAttempts()
    }
  }

  /** Code outside the steps stores no start, so only the deliveries of the job show that it kills its process. */
  #parkIfCrashing(): boolean {
    const crashes = this.journal.job.attempt - 1
    const { parkAfter = defaultParkAfter } = this.definition.options
    if (!this.definition.isChecked || crashes <= Math.max(maxTaskCrashes, parkAfter)) return false
    const reason = crashReason('this workflow', crashes)
    this.journal.lifecycle.park(reason)
    this.#execution.log('error', 'a workflow is parked; fix the cause, then retry or cancel it', reason)
    return true
  }

  /** Ask after the replay. */
  get stateChange(): StateChange | undefined {
    const { replay, record } = this.#execution
    return replay.isOver && record.bug === undefined ? this.#context.drift.change : undefined
  }

  #logStateChange(): void {
    const field = this.stateChange?.field
    const logged = this.definition.changedFields
    if (field === undefined || logged === undefined || logged.has(field)) return
    if (logged.size === maxChangedFields) return
    logged.add(field)
    const hint = 'guard the change with workflow.patched, or compute the value in a step'
    const message = "a replay has changed a workflow's stored state, and may do so in other runs"
    this.#execution.log('warn', message, `the code now computes another ${field}`, { hint })
  }

  /** The wall time of the next task. */
  #dueMs(): number {
    const { lifecycle, scheduler, handedTo, hasYielded, world } = this.#execution
    const { phase } = lifecycle
    if (phase === 'parked' || phase === 'rollback-parked') return Infinity
    if (handedTo !== undefined || hasYielded) return 0
    if (phase !== 'suspended') return scheduler.dueMs
    return world.clock.wallMs() + backoffMs(world.random, bugPauses, lifecycle.earlierBug?.passes ?? 0)
  }

  /** A failed task keeps its job until its steps have stopped, so that the next task does not overlap them. */
  async #outwaitAttempts(): Promise<void> {
    const attempts = [...this.#execution.attempts.keys()]
    const stopped = Promise.allSettled(attempts.map(({ outcome }) => outcome))
    await untilAborted(stopped, this.journal.job.signal).catch((reason: unknown) => {
      for (const attempt of attempts) attempt.abandon(reason)
    })
  }

  /** Only a rollback must wait for the losers of races. The write finds out whether one was requested. */
  async #leaveLosers(): Promise<void> {
    const execution = this.#execution
    const losers = [...execution.attempts].filter(([, step]) => step?.isLost === true)
    if (losers.length === 0 || !execution.goesOn()) return
    await execution.scheduler.save()
    if (execution.goesOn()) for (const [attempt] of losers) attempt.abandon('the workflow has completed')
  }

  /** Replays the history and starts nothing. Resolves with what would suspend the workflow. */
  async check(signal: AbortSignal): Promise<string | undefined> {
    const problem = await this.#dryRun(signal)
    return (await this.#latePatches(signal)) === undefined ? problem : undefined
  }

  async #dryRun(signal: AbortSignal): Promise<string | undefined> {
    this.#execution.isDry = true
    const endTask = this.#execution.scheduler.begin(signal)
    await this.#follow().finally(endTask)
    const { record, replay } = this.#execution
    const lost = this.#lostCompensation
    const problem = record.bug?.text ?? replay.mismatch
    return problem ?? (lost && `the rollback needs the compensate function of step "${lost}"`)
  }

  /** What the function does with this history: the calls that it makes, and how it ends. */
  async #courseOf(record: RunRecord): Promise<string> {
    const { parts, path, job } = this.journal
    const trial = new WorkflowRun(new Journal(parts, unstoredRun(path, record)), this.definition)
    await trial.#dryRun(job.signal)
    const { error, shared, bug } = record
    const calls = trial.#execution.replay.reached
    return JSON.stringify([calls, trial.#result, trial.#context.nextInput, error, shared, bug?.text])
  }

  async #listUnnoticed(): Promise<void> {
    const { record, lifecycle } = this.journal
    if (record.bug !== undefined || this.#execution.hasYielded) return
    for (const name of await unnoticedSignals((each) => this.#courseOf(each), record))
      lifecycle.note({ unresolved: withUnreadSignal(record, name) })
  }

  /** The name of a step that a rollback has yet to undo, and for which the code has no compensation. */
  get #lostCompensation(): string | undefined {
    const { record, compensations, definition } = this.#execution
    if (record.state !== 'compensating' || !definition.isChecked) return undefined
    return record.steps.find(
      (step) =>
        step.undo?.state === 'open' &&
        (step.kind === 'child' ? step.result !== undefined : step.attempts > 0) &&
        !compensations.declared.has(step),
    )?.name
  }

  async #checkFit(signal: AbortSignal): Promise<void> {
    const execution = this.#execution
    const { mismatch } = execution.replay
    if (mismatch === undefined) return
    const patches = await this.#latePatches(signal)
    if (patches !== undefined) {
      execution.lifecycle.note({ patches })
      execution.hasYielded = true
    } else if (execution.goesOn()) this.#suspend(new Error(mismatch), true)
  }

  /** A run may have taken a new path before that got its guard. Finds the fewest guards that make the history fit. */
  async #latePatches(signal: AbortSignal): Promise<readonly Patch[] | undefined> {
    const { parts, path, record } = this.journal
    const trials = new Map<string, readonly Patch[]>()
    const widen = ({ replay, record: { patches = [] } }: Execution): void => {
      for (const guard of replay.unpatched) {
        const more = [...patches.filter(([name]) => name !== guard[0]), guard]
        if (trials.size < maxTrialReplays) trials.set(JSON.stringify(more.map(([name]) => name).sort()), more)
      }
    }
    if (!this.#execution.replay.isOver) widen(this.#execution)
    for (const patches of trials.values()) {
      const copy = unstoredRun(path, { ...structuredClone(record), patches })
      const trial = new WorkflowRun(new Journal(parts, copy), this.definition)
      if ((await trial.#dryRun(signal)) === undefined) return patches
      widen(trial.#execution)
    }
    return undefined
  }

  get #isOver(): boolean {
    return this.#hasReturned || this.#context.nextInput !== undefined
  }

  get #onlyWaits(): boolean {
    const { lifecycle, definition, hasYielded, pass } = this.#execution
    if (pass.watchers.size > 0) return false
    return lifecycle.phase === 'running' && definition.isChecked && !hasYielded && !this.#isOver
  }

  #siteOf(error: unknown): ThrowSite {
    const { record, replay, calls, pass } = this.#execution
    const isRunning = record.state === 'running'
    return {
      isReplaying: isRunning && !calls.hasAdvanced && replay.isBehind,
      followsVerdict: !isRunning || calls.hasNewFailure || isStepFailure(error) || pass.isVerdict(error),
    }
  }

  async #follow(): Promise<void> {
    const execution = this.#execution
    execution.goesOn()
    if (++this.#tasks > 1) execution.signals.refresh()
    else {
      const { schema } = this.definition
      const given = schema && execution.record.isInputRaw && (await this.#judgeRawInput(schema))
      await execution.turns.next()
      execution.turns.enter()
      void this.#callBody(given)
    }
    await execution.scheduler.follow(() => this.#isOver)
    // Node.js reports the rejections of the last turn only after the function has returned.
    if (this.#isOver) this.#throwUnawaited()
    this.#context.publish()
  }

  async #callBody(given: StoredInput | undefined): Promise<void> {
    const { definition, scheduler, dialect } = this.#execution
    try {
      const called = definition.body(this.#context, this.#input(given))
      const result = await awaitWorkflowFunction(called)
      this.#result = jsonText('result', result, payloadBytesMax, dialect)
      this.#throwUnawaited()
    } catch (error) {
      if (!this.#refusesUpdate(error)) this.#throw(error)
    }
    this.#hasReturned = true
    scheduler.notify()
    await this.#leaveLosers()
  }

  /** Once it is known how the schema treats the input, the run is like one whose starter had that schema. */
  async #judgeRawInput(schema: StandardSchema): Promise<StoredInput> {
    const { record, lifecycle } = this.#execution
    const { marks, ...judged } = await rawInput(schema, record.input)
    if (marks !== undefined) lifecycle.note(marks)
    return judged
  }

  #input(given: StoredInput | undefined): unknown {
    const { definition, record, lifecycle } = this.#execution
    if (definition.schema === undefined || (!given && record.isInputUnchecked === true))
      return valueIn(record.input)
    const { value, refusal } = given ?? storedInput(definition.schema, record.input)
    if (record.quirks?.toleratesRefusedInput === true) {
      // Its starter has not noted whether the schema converts values, and the run may continue as new.
      if (refusal !== undefined) lifecycle.note({ isInputUnchecked: true })
      return valueIn(record.input)
    }
    if (refusal === undefined) return value
    throw new RefusedInput(`the schema refuses the stored input: ${refusal}. Let the schema accept it again`)
  }

  /** The wait whose update or signal the function has got, if that can be taken back. */
  get #lastMessage(): Calls['lastMessage'] {
    const { calls, lifecycle } = this.#execution
    const last = lifecycle.phase === 'running' ? calls.lastMessage : undefined
    return last && lifecycle.mayWaitAgain(last.step) ? last : undefined
  }

  /** The function has thrown directly after an update. Unless that is its verdict on the run, only the update fails. */
  #refusesUpdate(error: unknown): boolean {
    const execution = this.#execution
    const last = this.#lastMessage
    const id = updateIdIn(last?.step.result)
    const isOfStep = isAlthingError(error) && error.details?.['step'] !== undefined
    if (last === undefined || id === undefined || isOfStep || retryHintOf(error).reason === 'rejected')
      return false
    execution.log('error', 'a workflow refused an update that made it throw', error, { step: last.step.name })
    this.journal.inbox.reply(id, { error: storedError(error) }, execution.record.keepMs)
    execution.lifecycle.waitAgain(last.step)
    this.#context.restoreState(last.shared)
    return (execution.hasYielded = true)
  }

  #throw(error: unknown): void {
    const { record } = this.#execution
    if (error instanceof RefusedInput || isBug(error, this.#siteOf(error))) this.#suspend(error)
    else if (record.state === 'running') this.#fail(error)
  }

  /** The error of a helper that the function never awaited counts as its own. */
  #throwUnawaited(): void {
    const { turns, lifecycle, record } = this.#execution
    const unawaited = record.quirks?.ignoresUnawaitedErrors ? undefined : turns.unawaited
    if (unawaited !== undefined && lifecycle.phase === 'running') this.#throw(unawaited.error)
  }

  #fail(error: unknown): void {
    const { error: text, stack } = this.#execution.failureOf(error)
    const isOfStep = isAlthingError(error) && error.details?.['step'] !== undefined
    if (!isOfStep && retryHintOf(error).reason !== 'rejected')
      this.#execution.log('error', 'a workflow function threw an error', error)
    const isRetried = isOfStep && this.journal.lifecycle.retryUncaught(String(error.details?.['step']))
    if (isOfStep && (!isRetried || this.journal.record.isFinal === true))
      this.#logUncaught(String(error.details?.['step']))
    if (isRetried) return void (this.#execution.hasYielded = true)
    const cause = storedError(isOfStep ? (error.cause ?? error) : error)
    this.journal.lifecycle.failFunction(
      { error: text, stack: isOfStep ? undefined : stack, cause },
      isOfStep ? String(error.details?.['step']) : undefined,
    )
  }

  /** A child logs its own failure, and a wait that times out is the code's decision. */
  #logUncaught(name: string): void {
    const step = this.journal.history.get(name)
    if (!isWorkflow(this.journal.record) || step?.kind !== 'step') return
    if (step.isDeclined === true && this.journal.record.isFinal !== true) return
    const error = Object.assign(new Error(step.error), { stack: step.stack })
    this.#execution.log('error', 'a workflow did not catch the failure of a step', error, { step: name })
  }

  /** A step that the code asks for in place of a recorded one may be that step, under a new name. */
  get #mismatchDetail(): Pick<NonNullable<RunRecord['bug']>, 'isMismatch' | 'gap' | 'isSkipUnsafe'> {
    const { gap } = this.#execution.replay
    const isSkipUnsafe = gap?.added.length !== 0 || undefined
    return { isMismatch: true, gap, isSkipUnsafe }
  }

  #suspend(error: unknown, isMismatch?: true): void {
    const { error: thrown, stack } = this.#execution.failureOf(error)
    const { replay, lifecycle } = this.#execution
    const wait = isMismatch ? undefined : this.#lastMessage?.step
    const signalWait = updateIdIn(wait?.result) === undefined ? wait?.name : undefined
    const hint = signalWait && `. If the signal "${signalWait}" was malformed, skip drops it`
    const isOfInput = error instanceof RefusedInput || undefined
    const mayBeMeant = !isMismatch && !isOfInput && !isMistake(error) && !replay.isBehind
    const text =
      thrown + (mayBeMeant ? '. To roll the run back instead, throw reject(error)' : '') + (hint ?? '')
    const isPastWait = replay.pastWaits.has(error) || undefined
    lifecycle.suspend(
      text,
      isMismatch ? this.#mismatchDetail : isOfInput ? { isOfInput } : { stack, isPastWait, signalWait },
    )
    const message = isMismatch
      ? 'a workflow is parked because its code does not match its history'
      : isOfInput
        ? 'a workflow is parked because its schema refuses its stored input'
        : 'a workflow is parked by an error in its code; deploy a fix to resume it'
    const log = (): void => {
      if (text !== lifecycle.earlierBug?.text) this.#execution.log('error', message, error)
    }
    if (isOfInput || !replay.isOver) this.#logMisfit = log
    else log()
  }

  /** True: all is undone. */
  async #rollBack(): Promise<boolean> {
    const { scheduler, signals, compensations, record } = this.#execution
    let isDone = false
    this.#execution.handedTo = undefined
    scheduler.forgetWaits()
    signals.forget()
    const finish = (): void => {
      isDone = true
      scheduler.notify()
    }
    compensations.undo(record.steps).then(finish, (error: unknown) => scheduler.break(error))
    await scheduler.follow(() => isDone)
    return isDone
  }
}
