import { leafStep, stepEffect, type WithStepEffect } from '../../../core/block/step-origin.ts'
import type { Duration } from '../../../core/base/duration.ts'
import type { Fence } from '../../../core/block/fencing.ts'
import { checkedName } from '../../../core/block/names.ts'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { backoffFrom } from '../../queues/queue-settings.ts'
import { inputText, jsonText } from '../model/json-text.ts'
import type { SqlDatabase } from '../sql/sql-database.ts'
import { checkedIsolation } from '../sql/transaction-options.ts'
import { Activity, type ActivityOptions } from './activity.ts'
import { shortBackoff } from '../model/after-failure.ts'
import type { Undo } from './compensations.ts'
import type { Execution } from './execution.ts'
import { type FunctionPass, functionPass } from './function-pass.ts'
import type { StepTraits } from '../model/lifecycle.ts'
import { takeLock } from './locks.ts'
import { updatePrefix } from '../commits/run-inbox.ts'
import type {
  ChildOptions,
  ChildWorkflow,
  RaceOptions,
  Renamed,
  RunningStep,
  WorkflowContext,
  WorkflowStepOptions,
  StepContext,
  TransactionOptions,
  WorkflowToken,
  WorkflowTokenOptions,
  Update,
  Winner,
} from './workflow-context.ts'
import { payloadBytesMax, maxValueBytes, valueIn } from '../model/values.ts'
import { workflowForms } from '../commits/run-start.ts'
import { SqlSteps } from '../sql/sql-steps.ts'
import { patientRetries } from '../../../core/retries/retry-policy.ts'
import { storedError } from '../../../core/retries/stored-error.ts'
import { pointOfNoReturn } from './replay.ts'
import type { RunChange, UpdateReply } from '../storage/run-store.ts'
import { isWorkflow, placeOf, type RunRecord, stepKeyOf } from '../model/run-record.ts'
import { StateDrift } from './state-drift.ts'
import { type IssuedToken, newToken, TokenWaits } from './tokens.ts'
import type { ReceivedUpdate } from './updates.ts'
import { lockKeyOf } from '../storage/run-locks.ts'

type Limits = Omit<ActivityOptions, 'run'>
type WaitOptions = Parameters<WorkflowContext['waitFor']>[1]
type Transact = (data: never, context: StepContext) => unknown
type AnyTransaction = TransactionOptions<never, never>

const stopTimeouts = { minMs: 10_000, maxMs: 60_000 }
const maxLocks = 64
/** The longest waiter of a deadlock fails, as if every wait without a limit had this one. */
const nominalLockWaitMs = 30_000
/** After about five minutes, a wait without a limit shows as parked. */
const lockLooks = 400
const retryOptions = ['compensate', 'attempts', 'backoff', 'timeout', 'formerly']
const stepOptions = [...retryOptions, 'heartbeatTimeout', 'stopTimeout', 'retryFor']

/** What the function of a workflow calls. It checks the arguments, and hands the work to its parts. */
export class RunContext implements WorkflowContext {
  readonly id: string
  readonly record: RunRecord
  /** Of `continueAsNew`, as JSON. */
  nextInput: string | undefined
  readonly drift: StateDrift
  readonly #execution: Execution
  #state: string | undefined

  constructor(execution: Execution) {
    this.id = placeOf(execution.journal.path).id
    this.record = execution.record
    this.drift = new StateDrift(execution.record)
    this.#execution = execution
  }

  get [functionPass](): FunctionPass {
    return this.#execution.pass
  }

  /** `isBranch`: it calls a party of a commit, which is told to abort even after a no. */
  step<Result>(
    name: string,
    run: (context: RunningStep) => Result | Promise<Result>,
    options: WorkflowStepOptions<Result> & WithStepEffect & { readonly isBranch?: boolean } = {},
  ): Promise<Result> {
    if (typeof run !== 'function') throw invalidArgument(`step ${name}`, run, 'a function')
    const { isBranch, stopTimeout, retryFor } = options
    assertKnownOptions({ ...options, isBranch: undefined }, stepOptions)
    name = this.#execution.replay.recordedName(name, options.formerly)
    const limits = this.#limitsOf(options)
    const stopMs = durationArgument('stopTimeout', stopTimeout ?? defaultStopMs(limits.timeoutMs))
    const undo = this.#undoOf(options, { stopMs, timeoutMs: limits.timeoutMs, backoff: limits.backoff })
    const retryForMs = retryFor === undefined ? undefined : durationArgument('retryFor', retryFor)
    const work = { ...limits, stopMs, isRepeatable: true, run: (context: RunningStep) => run(context) }
    const traits = { isBranch, effect: options[stepEffect] }
    return this.#activity(name, { ...work, retryForMs }, undo, traits, leafStep in options)
  }

  transaction<Result>(name: string, ...given: readonly unknown[]): Promise<Result> {
    const [database, run, options = {}] = (
      typeof given[0] === 'function' ? [undefined, ...given] : given
    ) as [SqlDatabase<never> | undefined, Transact, AnyTransaction | undefined]
    if (typeof run !== 'function') throw invalidArgument(`transaction ${name}`, run, 'a function')
    assertKnownOptions(options, [...retryOptions, 'isolation'])
    checkedIsolation(options.isolation)
    name = this.#execution.replay.recordedName(name, options.formerly)
    const [work, undo] =
      typeof given[0] === 'function'
        ? this.#inStore(run, options)
        : this.#inSql(SqlSteps.of(this.#execution.world, database as SqlDatabase<never>), run, options)
    return this.#activity(name, work, options.compensate && undo, database && { isSql: true })
  }

  child<Input, Result>(
    name: string,
    workflow: ChildWorkflow<Input, Result>,
    input: Input,
    options: ChildOptions<Result> = {},
  ): Promise<Result> {
    const form = workflowForms.get(workflow)
    if (form === undefined)
      throw invalidArgument(`child ${name}`, typeof workflow, 'a handle from workflows.open')
    assertKnownOptions(options, ['id', 'key', 'tags', 'timeout', 'compensate', 'formerly'])
    name = this.#execution.replay.recordedName(name, options.formerly)
    const { calls, children, definition } = this.#execution
    const { id, key, tags, timeout = definition.options.childTimeout } = options
    return calls.make(name, {
      kind: 'child',
      undo: this.#undoOf(options, { timeoutMs: Infinity, stopMs: stopTimeouts.maxMs }),
      begin: (call) => children.run(call, { name: workflow.name, form, input, id, key, tags, timeout }),
    })
  }

  sleep(name: string, duration: Duration, options?: Renamed): Promise<void> {
    name = this.#execution.replay.recordedName(name, options?.formerly)
    const forMs = this.#waitMs(name, 'duration', duration)
    const { calls, lifecycle, scheduler } = this.#execution
    return calls.make(name, {
      kind: 'sleep',
      begin: (call) => {
        lifecycle.startTimer(call.step, forMs)
        call.stop = scheduler.wait(call.step.dueMs, () => {
          lifecycle.complete(call.step)
          call.finish()
        })
      },
    })
  }

  waitFor<Value>(name: string, options?: WaitOptions): Promise<Value> {
    return this.#receive(name, name, options)
  }

  waitForUpdate<Value, Result>(name: string, options?: WaitOptions): Promise<Update<Value, Result>> {
    return this.#receive(name, updatePrefix + name, options, (received): Update<Value, Result> => {
      // An operator who skips the wait may give any result.
      const { id, value } = (received ?? {}) as Partial<ReceivedUpdate>
      let replied: Promise<void> | undefined
      const send = (reply: UpdateReply): Promise<void> => (replied ??= this.#reply(name, id, reply))
      return {
        value: value as Value,
        reply: (result) =>
          send({ value: jsonText('the reply', result, maxValueBytes, this.#execution.dialect) }),
        reject: (error) => send({ error: storedError(error) }),
      }
    })
  }

  createToken<Value>(name: string, options: WorkflowTokenOptions = {}): Promise<WorkflowToken<Value>> {
    assertKnownOptions(options, ['timeout'])
    const forMs = durationArgument('timeout', options.timeout ?? '7d', 1)
    // An atomic step is stored before the function gets its result, so no token leaves the run before it is valid.
    const work = { run: () => newToken(this.#execution, forMs), timeoutMs: Infinity, isAtomic: true }
    const step = `token for ${checkedName('token', name)}`
    return this.#activity<IssuedToken>(step, work, undefined, { isInternal: true }).then((issued) => {
      const waits = new TokenWaits(this.#execution, issued)
      return { ...issued, wait: () => waits.wait(name, options.timeout === undefined) }
    })
  }

  #reply(name: string, id: string | undefined, reply: UpdateReply): Promise<void> {
    const { world } = this.#execution
    const changes = (): RunChange[] =>
      id === undefined ? [] : [{ do: 'reply', id, reply, untilMs: world.clock.wallMs() + this.record.keepMs }]
    const work = { run: () => {}, changes, timeoutMs: Infinity, isAtomic: true }
    return this.#activity(`reply to ${name}`, work, undefined, { isInternal: true })
  }

  /** A time that has passed is due at once. But a history that has gone on without the wait gets an error again. */
  #waitMs(name: string, field: string, duration: Duration): number {
    const isPast = typeof duration === 'number' && duration < 0
    const hasThrown = isPast && this.#execution.replay.wasPassedOver(name)
    try {
      return isPast && !hasThrown ? 0 : durationArgument(field, duration)
    } catch (error) {
      if (hasThrown) this.#execution.replay.pastWaits.add(error)
      throw error
    }
  }

  #receive<Value>(
    name: string,
    signal: string,
    options: WaitOptions = {},
    present?: (received: unknown) => unknown,
  ): Promise<Value> {
    assertKnownOptions(options, ['timeout'])
    const forMs = options.timeout === undefined ? undefined : this.#waitMs(name, 'timeout', options.timeout)
    const { calls, lifecycle, signals, journal } = this.#execution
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
          journal.timeouts.push(signal)
          lifecycle.fail(step, { error: 'no signal came in time' })
          call.finish()
        }
        call.stop = signals.wait(`signal ${signal}`, onSignal, { step, dueMs: step.dueMs, onDue, interest })
      },
    })
  }

  race<Members extends Readonly<Record<string, Promise<unknown>>>>(
    members: Members,
    options: RaceOptions = {},
  ): Promise<Winner<Members>> {
    assertKnownOptions(options, ['compensateLosers'])
    const { compensateLosers = false } = options
    if (typeof compensateLosers !== 'boolean')
      throw invalidArgument('compensateLosers', compensateLosers, 'true or false')
    return this.#execution.calls.race(members, compensateLosers) as Promise<Winner<Members>>
  }

  async pointOfNoReturn(): Promise<void> {
    const execution = this.#execution
    // A forced cancellation must replay past this place, to reach the compensations behind it.
    if (this.record.isFinal === true || this.record.finalAt !== undefined) return
    if (!execution.replay.isOver)
      await new Promise<void>((resolve) => execution.replay.hold(pointOfNoReturn, resolve))
    if (execution.goesOn()) {
      execution.calls.lastMessage = undefined
      execution.lifecycle.passPointOfNoReturn()
      await execution.scheduler.save()
      await execution.scheduler.busy(execution.turns.next())
      execution.turns.enter()
    }
    if (!execution.goesOn()) await execution.scheduler.halt()
  }

  lock(name: string, options: Parameters<WorkflowContext['lock']>[1] = {}): Promise<Fence> {
    assertKnownOptions(options, ['waitTimeout'])
    const key = lockKeyOf(name)
    const waitMs = this.#waitMs(`lock ${name}`, 'waitTimeout', options.waitTimeout ?? nominalLockWaitMs)
    const { lifecycle, journal, record } = this.#execution
    const locks = new Set(record.locks).add(key)
    if (locks.size > maxLocks)
      return Promise.reject(refusal('too-large', `a workflow may hold at most ${maxLocks} locks`))
    lifecycle.note({ locks: [...locks] })
    const run = ({ attempt }: StepContext): Promise<Fence> => takeLock(journal, key, attempt)
    const limits =
      options.waitTimeout === undefined
        ? { waitMs: Infinity, attempts: lockLooks, isOpenEnded: true }
        : { waitMs }
    const work = { run, ...limits, timeoutMs: shortBackoff.maxMs, backoff: { ...shortBackoff, maxMs: 1_000 } }
    return this.#activity(`lock ${name}`, work, undefined, { lock: { key, waitMs } })
  }

  continueAsNew(input?: unknown): Promise<never> {
    this.nextInput = inputText('input', checkLoss('input', input), payloadBytesMax)
    return this.#execution.scheduler.halt()
  }

  patched(name: string): boolean {
    return this.#execution.replay.patched(name)
  }

  setState(value: unknown): void {
    const { attempts, lifecycle, record, calls, dialect } = this.#execution
    // A run's own dialect only warns of a loss, and its history may have passed such a state.
    if (dialect === undefined) checkLoss('state', value)
    const state = inputText('state', value, maxValueBytes, dialect)
    if (!calls.hasAdvanced) this.drift.see(state)
    if (!this.#isReplaying) lifecycle.note({ isSharedByStep: attempts.size > 0 || undefined })
    else if (record.isSharedByStep === true) return
    this.#state = state
    this.publish()
  }

  /** Takes back what the function has published since it had this state. */
  restoreState(shared: string | undefined): void {
    this.#state = undefined
    this.#execution.lifecycle.publish(shared)
  }

  /** A replay passes through older states, which nobody may see. */
  publish(): void {
    if (this.#state !== undefined && !this.#isReplaying) this.#execution.lifecycle.publish(this.#state)
  }

  get #isReplaying(): boolean {
    return this.#execution.replay.isBehind || this.#execution.scheduler.isReplaying
  }

  now(): number {
    return this.#execution.calls.nowMs
  }

  random(): number {
    return this.#execution.draws.next('random').readUIntBE(0, 6) / 2 ** 48
  }

  uuid(): string {
    const hex = this.#execution.draws.next('uuid').toString('hex')
    const variant = '89ab'[Number.parseInt(hex.slice(16, 17), 16) % 4]
    return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20, 32)}`
  }

  /** Undoes the workflow, even past the point of no return. */
  rollBack(reason: string): void {
    this.#execution.lifecycle.rollBack('failed', reason)
  }

  handTo(queue: string): Promise<never> {
    return this.#execution.handTo(queue)
  }

  #activity<Result>(
    name: string,
    work: ActivityOptions,
    undo?: Undo,
    traits?: StepTraits,
    isLeaf = (traits?.isInternal ?? traits?.lock) !== undefined,
  ): Promise<Result> {
    const { calls, pass } = this.#execution
    return calls.make(name, {
      kind: 'step',
      isCertain: work.isRepeatable !== true,
      undo,
      traits,
      begin: (call) => {
        const run: ActivityOptions['run'] = (context, data) =>
          pass.inStep(call.step.name, isLeaf, () => work.run(context, data))
        const activity = new Activity(this.#execution, call.step, { ...work, run })
        call.stop = () => activity.stop?.()
        return activity.run().then(call.finish)
      },
    })
  }

  #undoOf(options: Pick<ChildOptions<unknown>, 'compensate'>, limits: Limits): Undo | undefined {
    if (!options.compensate) return undefined
    return (step) => ({
      ...limits,
      run: (context) =>
        options.compensate?.(valueIn(step.result), { ...context, stepKey: stepKeyOf(this.record, step) }),
    })
  }

  #inStore(run: Transact, options: AnyTransaction): readonly [ActivityOptions, Undo] {
    const limits = { ...this.#limitsOf(options), isAtomic: true }
    const undo: Undo = ({ state, result }) =>
      state === 'done'
        ? { ...limits, run: (_, data) => options.compensate?.(data as never, valueIn(result) as never) }
        : undefined
    return [{ ...limits, run: (context, data) => run(data as never, context) }, undo]
  }

  #inSql(steps: SqlSteps<never>, run: Transact, options: AnyTransaction): readonly [ActivityOptions, Undo] {
    const limits = this.#limitsOf(options)
    const settings = { isolation: options.isolation, signalWithinMs: limits.timeoutMs }
    const work: ActivityOptions = {
      ...limits,
      run: (context) =>
        steps.run(
          context.key,
          context.signal,
          (connection) => run(connection, context),
          settings,
          this.#execution.dialect,
        ),
      shutOut: ({ key, signal }) => steps.shutOut(key, { ...settings, signal }),
    }
    const undo: Undo = (step) => ({
      ...limits,
      run: ({ signal }) =>
        steps.undo(
          stepKeyOf(this.record, step),
          step.state === 'done' ? { result: valueIn(step.result) } : undefined,
          (connection, result) => options.compensate?.(connection, result as never),
          { ...settings, signal },
        ),
    })
    return [work, undo]
  }

  /** The step's own options win over those of the definition. */
  #limitsOf({
    attempts,
    backoff,
    timeout,
    heartbeatTimeout,
  }: Omit<WorkflowStepOptions, 'compensate'>): Limits {
    const defaults = this.#execution.definition.options
    const heartbeatMs =
      heartbeatTimeout === undefined ? undefined : durationArgument('heartbeatTimeout', heartbeatTimeout, 1)
    const limit = timeout ?? (heartbeatMs === undefined ? defaults.stepTimeout : undefined)
    return {
      timeoutMs: limit === undefined ? Infinity : durationArgument('timeout', limit),
      heartbeatMs,
      backoff: backoff === undefined ? defaults.backoff : backoffFrom(backoff),
      attempts: wholeNumber('attempts', attempts ?? defaults.attempts ?? patientRetries.attempts, 1, 1e6),
      isOpenEnded: isWorkflow(this.record) && (attempts ?? defaults.attempts) === undefined,
    }
  }
}

function defaultStopMs(timeoutMs: number): number {
  return Math.min(stopTimeouts.maxMs, Math.max(stopTimeouts.minMs, timeoutMs))
}
