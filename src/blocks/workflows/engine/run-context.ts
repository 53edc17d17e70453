// The `workflow` object that a workflow's function gets. `WorkflowContext` documents its methods for users.
// Each method checks its arguments, and most then give `Calls` a plan. The plan's `begin` runs only if the run's
// history does not have the call's outcome yet.
import type { Duration } from '../../../core/base/duration.ts'
import type { Fence } from '../../../core/block/fencing.ts'
import { checkedName } from '../../../core/block/names.ts'
import { givenNonce, type WithGivenNonce } from '../../../core/block/step-origin.ts'
import { leafStep, stepEffect, type WithStepEffect } from '../../../core/block/step-origin.ts'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { checkFunction, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { updatePrefix } from '../commits/run-inbox.ts'
import { formOf } from '../commits/run-start.ts'
import { shortBackoff } from '../model/after-failure.ts'
import { inputText } from '../model/json-text.ts'
import { placeOf, type RunRecord, type StepRecord, versionOf } from '../model/run-record.ts'
import { payloadBytesMax, valueIn } from '../model/values.ts'
import type { SqlDatabase } from '../sql/sql-database.ts'
import { SqlSteps } from '../sql/sql-steps.ts'
import { checkedIsolation } from '../sql/transaction-options.ts'
import { lockKeyOf } from '../storage/run-locks.ts'
import {
  type ActivityOptions,
  limitsOf,
  sqlTransaction,
  storeTransaction,
  undoOf,
} from './activity-options.ts'
import type { Components } from './components.ts'
import { type FunctionPass, functionPass } from './function-pass.ts'
import { takeLock } from './locks.ts'
import { pointOfNoReturn } from './replay.ts'
import { type IssuedToken, newToken, TokenWaits } from './tokens.ts'
import type { ReceivedUpdate } from './updates.ts'
import type * as api from './workflow-context.ts'
import type { CallPlan } from './calls.ts'
import { replyTo, updateHandler } from './update-replies.ts'
import { checkedVersions } from './versions.ts'

type WaitOptions = Parameters<api.WorkflowContext['waitFor']>[1]
type TransactionArguments = [
  database: SqlDatabase<never> | undefined,
  code: (data: never, context: api.StepContext) => unknown,
  options?: api.TransactionOptions<never, never>,
]

/** The default `stopTimeout` is the step's `timeout`, within these bounds. */
const stopTimeouts = { minMs: 10_000, maxMs: 60_000 }
const maxLocks = 64
/** A deadlock fails the wait that would time out first. For that choice, a wait without a limit has this one. */
const nominalLockWaitMs = 30_000
/** After this many polls, which take about five minutes, a lock wait without a limit shows as parked. */
const lockPollsUntilOverdue = 400
const lockBackoff = { ...shortBackoff, maxMs: 1_000 }
const inputTooEarly =
  'a handler is still running, so the input of continueAsNew may lack its changes. Pass a function instead, as in continueAsNew(() => input)'
const retryOptions = ['compensate', 'attempts', 'backoff', 'timeout', 'formerly']
const stepOptions = [...retryOptions, 'heartbeatTimeout', 'stopTimeout', 'retryFor', 'args']

export class RunContext implements api.WorkflowContext {
  readonly id: string
  readonly record: RunRecord
  /** The input that the function has passed to `continueAsNew`, as JSON text. */
  nextInput: string | undefined
  readonly #engine: Components

  constructor(engine: Components) {
    this.id = placeOf(engine.journal.path).id
    this.record = engine.journal.record
    this.#engine = engine
  }

  get version(): number {
    return versionOf(this.record)
  }

  get [functionPass](): FunctionPass {
    return this.#engine.pass
  }

  /** `isBranch`: the step calls a participant of a commit protocol, which is told to abort even after a no. */
  step<Result>(
    name: string,
    run: (context: api.RunningStep) => Result | Promise<Result>,
    options: api.WorkflowStepOptions<Result> &
      WithStepEffect &
      WithGivenNonce & { readonly isBranch?: boolean } = {},
  ): Promise<Result> {
    if (typeof run !== 'function') throw invalidArgument(`step ${name}`, run, 'a function')
    const { isBranch, stopTimeout, retryFor } = options
    assertKnownOptions({ ...options, isBranch: undefined }, stepOptions)
    name = this.#engine.replay.recordedName(name, options.formerly)
    const limits = limitsOf(this.#engine, options)
    const { timeoutMs, backoff } = limits
    const defaultStopMs = Math.min(stopTimeouts.maxMs, Math.max(stopTimeouts.minMs, timeoutMs))
    const stopMs = durationArgument('stopTimeout', stopTimeout ?? defaultStopMs)
    const undo = undoOf(this.record, options, { stopMs, timeoutMs, backoff })
    const retryForMs = retryFor === undefined ? undefined : durationArgument('retryFor', retryFor)
    const activity: ActivityOptions = {
      ...limits,
      stopMs,
      retryForMs,
      isRepeatable: true,
      run: (step) => run(step),
    }
    const { args } = options
    if (args !== undefined) inputText('args', args, payloadBytesMax)
    const fact = args === undefined ? undefined : { name: `the args of step "${name}"`, value: args }
    const nonce = options[givenNonce]
    const given = nonce === undefined ? undefined : { key: `${nonce}.${encodeURIComponent(name)}` }
    const traits = { isBranch, effect: options[stepEffect], ...given }
    return this.#activity(name, activity, { undo, fact, traits }, leafStep in options)
  }

  transaction<Result>(name: string, ...args: readonly unknown[]): Promise<Result> {
    const { journal, replay } = this.#engine
    const isSql = typeof args[0] !== 'function'
    const [database, code, options = {}] = (isSql ? args : [undefined, ...args]) as TransactionArguments
    if (typeof code !== 'function') throw invalidArgument(`transaction ${name}`, code, 'a function')
    assertKnownOptions(options, [...retryOptions, 'isolation'])
    checkedIsolation(options.isolation)
    name = replay.recordedName(name, options.formerly)
    const sql = isSql
      ? SqlSteps.of(journal.world, database as SqlDatabase<never>, journal.parts.encryption)
      : undefined
    const limits = limitsOf(this.#engine, options)
    const [activity, undo] = sql
      ? sqlTransaction(journal, sql, code, options, limits)
      : storeTransaction(code, options, limits)
    return this.#activity(name, activity, {
      undo: options.compensate && undo,
      traits: sql && { isSql: true },
    })
  }

  child<Input, Result>(
    name: string,
    workflow: api.ChildWorkflow<Input, Result>,
    input: Input,
    options: api.ChildOptions<Result> = {},
  ): Promise<Result> {
    const { calls, children, definition, replay } = this.#engine
    const newest = formOf(workflow)
    if (newest === undefined)
      throw invalidArgument(`child ${name}`, typeof workflow, 'a handle from workflows.open')
    assertKnownOptions(options, ['id', 'key', 'tags', 'timeout', 'compensate', 'formerly', 'version'])
    const { version = newest.version } = checkedVersions(options)
    // A definition's schema is that of its newest version.
    const form = version === newest.version ? newest : { ...newest, version, schema: undefined }
    const { id, key, tags, timeout = definition.options.childTimeout } = options
    return calls.make(replay.recordedName(name, options.formerly), {
      kind: 'child',
      fact: { name: `the input of child "${name}"`, value: input },
      undo: undoOf(this.record, options, { timeoutMs: Infinity, stopMs: stopTimeouts.maxMs }),
      begin: (call) => children.run(call, { name: workflow.name, form, input, id, key, tags, timeout }),
    })
  }

  sleep(name: string, duration: Duration, options?: api.Renamed): Promise<void> {
    const { journal, calls, replay } = this.#engine
    name = replay.recordedName(name, options?.formerly)
    const forMs = this.#waitMs(name, 'duration', duration)
    return calls.make(name, {
      kind: 'sleep',
      begin: (call) => {
        journal.lifecycle.startTimer(call.step, forMs)
        call.stop = call.whenDue(() => {
          journal.lifecycle.complete(call.step)
          call.finish()
        })
      },
    })
  }

  waitFor<Value>(name: string, options?: WaitOptions): Promise<Value> {
    return this.#receive(name, name, options)
  }

  waitForUpdate<Value, Result>(name: string, options?: WaitOptions): Promise<api.Update<Value, Result>> {
    return this.#receive(name, updatePrefix + name, options, (received, step): api.Update<Value, Result> => {
      const answer = replyTo(this.#engine, name, step)
      // An operator who skips the wait may give any result.
      return { value: (received as Partial<ReceivedUpdate> | undefined)?.value as Value, ...answer }
    })
  }

  onSignal<Value>(name: string, handler: (value: Value) => unknown): void {
    if (typeof handler !== 'function') throw invalidArgument('handler', handler, 'a function')
    const run = ({ result }: StepRecord): unknown => handler(valueIn(result) as Value)
    this.#engine.handlers.register(checkedName('signal', name), { run })
  }

  onUpdate<Value>(
    name: string,
    handler: (value: Value) => unknown,
    options: api.UpdateHandlerOptions<Value> = {},
  ): void {
    if (typeof handler !== 'function') throw invalidArgument('handler', handler, 'a function')
    assertKnownOptions(options, ['validate'])
    const { validate } = options
    if (validate !== undefined) checkFunction('validate', validate)
    const signal = updatePrefix + checkedName('update', name)
    this.#engine.handlers.register(signal, updateHandler(this.#engine, name, handler, validate))
  }

  until(name: string, condition: () => unknown, options: WaitOptions = {}): Promise<void> {
    if (typeof condition !== 'function') throw invalidArgument('condition', condition, 'a function')
    assertKnownOptions(options, ['timeout'])
    const forMs = options.timeout === undefined ? undefined : this.#waitMs(name, 'timeout', options.timeout)
    return this.#engine.conditions.until(name, condition, forMs)
  }

  defer(name: string, run: (context: api.StepContext) => unknown, options: api.CleanupOptions = {}): void {
    if (typeof run !== 'function') throw invalidArgument(`cleanup ${name}`, run, 'a function')
    assertKnownOptions(options, ['backoff', 'timeout', 'formerly'])
    const { timeoutMs, backoff } = limitsOf(this.#engine, options)
    const cleanup = {
      timeoutMs,
      backoff,
      stopMs: stopTimeouts.maxMs,
      run: (context: api.StepContext) => run(context),
    }
    this.#engine.cleanups.defer(this.#engine.replay.recordedName(name, options.formerly), () => cleanup)
  }

  createToken<Value>(
    name: string,
    options: api.WorkflowTokenOptions = {},
  ): Promise<api.WorkflowToken<Value>> {
    assertKnownOptions(options, ['timeout'])
    const forMs = durationArgument('timeout', options.timeout ?? '7d', 1)
    // An atomic step is stored before the function gets its result, so no token leaves the run before it is valid.
    const activity = { run: () => newToken(this.#engine.journal, forMs), timeoutMs: Infinity, isAtomic: true }
    const step = `token for ${checkedName('token', name)}`
    return this.#activity<IssuedToken>(step, activity, { traits: { isInternal: true } }).then((issued) => {
      const waits = new TokenWaits(this.#engine, issued)
      return { ...issued, wait: () => waits.wait(name, options.timeout === undefined) }
    })
  }

  race<Members extends Readonly<Record<string, Promise<unknown>>>>(
    members: Members,
    options: api.RaceOptions = {},
  ): Promise<api.Winner<Members>> {
    assertKnownOptions(options, ['compensateLosers'])
    const { compensateLosers = false } = options
    if (typeof compensateLosers !== 'boolean')
      throw invalidArgument('compensateLosers', compensateLosers, 'true or false')
    return this.#engine.races.race(members, compensateLosers) as Promise<api.Winner<Members>>
  }

  async pointOfNoReturn(): Promise<void> {
    const { journal, scheduler, replay, task, outcomes, turns } = this.#engine
    // After a forced cancellation, a replay must pass this point to reach the compensations behind it.
    if (this.record.status.isFinal === true || this.record.replay.finalAt !== undefined) return
    if (!replay.mayBeginWork) await new Promise<void>((resolve) => replay.hold(pointOfNoReturn, resolve))
    if (task.mayContinue()) {
      outcomes.forgetMessage()
      journal.lifecycle.passPointOfNoReturn()
      await scheduler.save()
      // The function continues in a turn of the event loop of its own, as after any outcome.
      await scheduler.track(turns.next())
      turns.enter()
    }
    // The save may have found a cancellation.
    if (!task.mayContinue()) await scheduler.halt()
  }

  /** A lock is a step whose attempts poll until it is free. */
  lock(name: string, options: Parameters<api.WorkflowContext['lock']>[1] = {}): Promise<Fence> {
    const { journal } = this.#engine
    assertKnownOptions(options, ['waitTimeout'])
    const key = lockKeyOf(name)
    const waitMs = this.#waitMs(`lock ${name}`, 'waitTimeout', options.waitTimeout ?? nominalLockWaitMs)
    const locks = new Set(this.record.effects.locks).add(key)
    if (locks.size > maxLocks)
      return Promise.reject(refusal('too-large', `a workflow may hold at most ${maxLocks} locks`))
    journal.lifecycle.note({ effects: { locks: [...locks] } })
    const run = ({ attempt }: api.StepContext): Promise<Fence> => takeLock(journal, key, attempt)
    const withoutLimit = { waitMs: Infinity, attempts: lockPollsUntilOverdue, isOpenEnded: true }
    const limits = options.waitTimeout === undefined ? withoutLimit : { waitMs }
    const activity = { run, ...limits, timeoutMs: shortBackoff.maxMs, backoff: lockBackoff }
    return this.#activity(`lock ${name}`, activity, { traits: { lock: { key, waitMs } } })
  }

  continueAsNew(input?: unknown): Promise<never> {
    const { scheduler, handlers, outcomes, cleanups } = this.#engine
    const isLazy = typeof input === 'function'
    const textOf = (): string =>
      inputText('input', checkLoss('input', isLazy ? (input as () => unknown)() : input), payloadBytesMax)
    const text = textOf()
    const running = handlers.close()
    // A handler that continues as new would wait for itself.
    const handling = outcomes.isHandlersTurn ? undefined : running
    if (handling !== undefined && input !== undefined && !isLazy) {
      this.#engine.errors.handle(new TypeError(inputTooEarly))
      return scheduler.halt()
    }
    const cleaning = handling === undefined ? cleanups.run() : handling.then(() => cleanups.run())
    if (cleaning === undefined) this.nextInput = text
    else
      void cleaning
        .then(() => (this.nextInput = textOf()))
        .then(
          () => scheduler.notify(),
          (error: unknown) => this.#engine.errors.handle(error),
        )
    return scheduler.halt()
  }

  patched(name: string): boolean {
    const { replay, outcomes } = this.#engine
    return replay.patched(name, outcomes.isHandlersTurn && !outcomes.isFirstDelivery)
  }

  setState(value: unknown): void {
    this.#engine.state.set(value)
  }

  setTags(tags: readonly string[]): void {
    this.#engine.state.setTags(tags)
  }

  now(): number {
    return this.#engine.outcomes.nowMs
  }

  random(): number {
    return this.#engine.draws.random()
  }

  uuid(): string {
    return this.#engine.draws.uuid()
  }

  /** For commit protocols: rolls the run back, even past the point of no return. */
  rollBack(reason: string): void {
    this.#engine.journal.lifecycle.rollBack('failed', reason)
  }

  /** For choreographies: passes the run on to the service that works on this queue. */
  handTo(queue: string): Promise<never> {
    return this.#engine.task.handTo(queue)
  }

  /** Makes a call that runs code with retries. `isLeaf`: that code is Althing's own, and never calls the workflow. */
  #activity<Result>(
    name: string,
    options: ActivityOptions,
    { undo, traits, fact }: Pick<CallPlan, 'undo' | 'traits' | 'fact'>,
    isLeaf = traits?.isInternal !== undefined || traits?.lock !== undefined,
  ): Promise<Result> {
    const { calls, pass, newActivity } = this.#engine
    return calls.make(name, {
      kind: 'step',
      isUnstoppable: options.isRepeatable !== true,
      undo,
      traits,
      fact,
      begin: (call) => {
        const run: ActivityOptions['run'] = (context, data) =>
          pass.inStep(call.step.name, isLeaf, () => options.run(context, data))
        const activity = newActivity(call.step, { ...options, run })
        call.stop = () => activity.stop()
        return activity.run().then(call.finish)
      },
    })
  }

  /** Waits for a signal, or for an update, whose `signal` name has a prefix. */
  #receive<Value>(
    name: string,
    signal: string,
    options: WaitOptions = {},
    present?: CallPlan['present'],
  ): Promise<Value> {
    const { journal, calls, signals } = this.#engine
    const { lifecycle } = journal
    assertKnownOptions(options, ['timeout'])
    const forMs = options.timeout === undefined ? undefined : this.#waitMs(name, 'timeout', options.timeout)
    return calls.make(name, {
      kind: 'wait',
      present,
      begin: (call) => {
        const { step, interest } = call
        lifecycle.startTimer(step, forMs)
        const onSignal = ({ value = '' }): void => {
          lifecycle.complete(step, value)
          call.finish()
        }
        const onDue = (): void => {
          journal.noteTimeout(signal)
          lifecycle.fail(step, { error: 'no signal came in time' })
          call.finish()
        }
        call.stop = signals.wait(`signal ${signal}`, onSignal, { step, dueMs: step.dueMs, onDue, interest })
      },
    })
  }

  /** A negative duration is due at once. But if the history shows that it was refused, the replay is refused too. */
  #waitMs(name: string, field: string, duration: Duration): number {
    const isPast = typeof duration === 'number' && duration < 0
    const wasRefused = isPast && this.#engine.replay.wasPassedOver(name)
    try {
      return isPast && !wasRefused ? 0 : durationArgument(field, duration)
    } catch (error) {
      if (wasRefused) this.#engine.replay.markPastWaitError(error)
      throw error
    }
  }
}
