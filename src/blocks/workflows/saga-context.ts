import type { Duration } from '../../core/base/duration.ts'
import type { Fence } from '../../core/block/fencing.ts'
import { keySegment } from '../../core/block/names.ts'
import { checkLoss } from '../../core/contracts/check-loss.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { backoffFrom } from '../queues/queue-settings.ts'
import { inputText, jsonText } from '../transactions/json-text.ts'
import type { SqlDatabase } from '../transactions/sql/sql-database.ts'
import { checkedIsolation } from '../transactions/sql/transaction-options.ts'
import { Calls } from './calls.ts'
import { Children } from './children.ts'
import { Efforts, pauses, type Work } from './efforts.ts'
import { updatePrefix } from './mailbox.ts'
import type { Pass } from './pass.ts'
import type { Replay } from './replay.ts'
import type {
  ChildOptions,
  ChildSaga,
  RunningStep,
  Saga,
  SagaStepOptions,
  StepContext,
  TransactionOptions,
  Update,
  Winner,
} from './saga.ts'
import {
  keys,
  newEffort,
  payloadBytesMax,
  placeOf,
  sagaKeeps,
  type SagaRecord,
  type StepRecord,
  stepKeyOf,
  updateReplies,
  valueBytesMax,
  valueIn,
} from './saga-record.ts'
import { sagaForms } from './saga-start.ts'
import { SqlSteps } from './sql-steps.ts'
import { storedError } from './stored-error.ts'
import { mayHaveEffect } from './unresolved.ts'
import type { ReceivedUpdate, Reply } from './updates.ts'

/** Gives the compensation of a step when it is due; `undefined` if there turns out to be nothing to undo. */
type Undo = (step: StepRecord) => Work | undefined
type Transact = (data: never, context: StepContext) => unknown
type AnyTransaction = TransactionOptions<never, never>

const stepTimeoutMs = 300_000
const stopTimeouts = { minMs: 10_000, maxMs: 60_000 }
const locksMax = 64

/** What the function of a saga calls. It checks the arguments, and hands the work to its parts. */
export class SagaContext implements Saga {
  readonly id: string
  readonly record: SagaRecord
  readonly calls: Calls
  readonly efforts: Efforts
  readonly children: Children
  readonly undos = new Map<StepRecord, () => Work | undefined>()
  /** The queue of the service that goes on. */
  handedTo: string | undefined
  /** Of `continueAsNew`, as JSON. */
  nextInput: string | undefined
  readonly #pass: Pass
  readonly #replay: Replay
  readonly #rules: { readonly compatibility: SagaRecord['release'] }
  #state: string | undefined

  constructor(pass: Pass, replay: Replay, parkAfter: number) {
    this.id = placeOf(pass.journal.path).id
    this.record = pass.record
    this.calls = new Calls(pass, replay)
    this.efforts = new Efforts(pass, parkAfter)
    this.children = new Children(pass, this.efforts)
    this.#pass = pass
    this.#replay = replay
    this.#rules = { compatibility: pass.record.rules ?? pass.record.release ?? '0.3' }
  }

  /** `isBranch`: it calls a party of a commit, which is told to abort even after a no. */
  step<Result>(
    name: string,
    run: (context: RunningStep) => Result | Promise<Result>,
    options: SagaStepOptions<Result> & { readonly isBranch?: boolean } = {},
  ): Promise<Result> {
    if (typeof run !== 'function') throw invalidArgument(`step ${name}`, run, 'a function')
    assertKnownOptions({ ...options, isBranch: undefined }, [
      'compensate',
      'attempts',
      'backoff',
      'timeout',
      'heartbeatTimeout',
      'stopTimeout',
    ])
    const limits = limitsOf(options)
    const stopMs = durationArgument(
      'stopTimeout',
      options.stopTimeout ?? this.#defaultStopMs(limits.timeoutMs),
    )
    const undo: Undo = (step) => ({
      stopMs,
      backoff: limits.backoff,
      timeoutMs: limits.timeoutMs === Infinity ? stepTimeoutMs : limits.timeoutMs,
      run: (context) =>
        options.compensate?.(valueIn(step.result) as Result, {
          ...context,
          stepKey: stepKeyOf(this.record, step),
        }),
    })
    const work = { ...limits, stopMs, isRepeatable: true, run: (context: RunningStep) => run(context) }
    return this.#work(name, work, options.compensate && undo, options)
  }

  transaction<Result>(name: string, ...given: readonly unknown[]): Promise<Result> {
    const [database, run, options = {}] = (
      typeof given[0] === 'function' ? [undefined, ...given] : given
    ) as [SqlDatabase<never> | undefined, Transact, AnyTransaction | undefined]
    if (typeof run !== 'function') throw invalidArgument(`transaction ${name}`, run, 'a function')
    assertKnownOptions(options, ['compensate', 'attempts', 'backoff', 'timeout', 'isolation'])
    checkedIsolation(options.isolation)
    const [work, undo] =
      typeof given[0] === 'function'
        ? this.#inStore(run, options)
        : this.#inSql(SqlSteps.of(this.#pass.world, database as SqlDatabase<never>), run, options)
    return this.#work(name, work, options.compensate && undo, { isCertain: true })
  }

  child<Input, Result>(
    name: string,
    saga: ChildSaga<Input, Result>,
    input: Input,
    options: ChildOptions<Result> = {},
  ): Promise<Result> {
    const form = sagaForms.get(saga)
    if (form === undefined)
      throw invalidArgument(`child ${name}`, typeof saga, 'a handle from transactions.saga')
    assertKnownOptions(options, ['id', 'timeout', 'compensate'])
    const { id, timeout } = options
    const undo = (step: StepRecord): Work | undefined =>
      step.result === undefined || options.compensate === undefined
        ? undefined
        : {
            timeoutMs: stepTimeoutMs,
            stopMs: this.#defaultStopMs(stepTimeoutMs),
            run: (context) =>
              options.compensate?.(valueIn(step.result) as Result, {
                ...context,
                stepKey: stepKeyOf(this.record, step),
              }),
          }
    return this.calls.make(name, {
      kind: 'child',
      reach: (step) => {
        if (options.compensate !== undefined && step.hasCompensation !== true) {
          // A deploy may have added it after the rollback passed this child.
          const added = step.result === undefined ? undefined : newEffort()
          this.#pass.change(step, { hasCompensation: true, undo: step.undo ?? added })
        }
        if (options.compensate !== undefined || step.hasCompensation !== true)
          this.undos.set(step, () => undo(step))
      },
      begin: (call) => this.children.run(call, { name: saga.name, form, input, id, timeout }),
      lose: (step) => this.children.cancel(step),
    })
  }

  sleep(name: string, duration: Duration): Promise<void> {
    const forMs = this.#waitMs(name, 'duration', duration)
    const pass = this.#pass
    return this.calls.make(name, {
      kind: 'sleep',
      begin: (call) => {
        const { step } = call
        if (step.dueMs === undefined) this.#beginWait(step, forMs)
        call.stop = pass.branches.wait(step.dueMs, () => {
          pass.settle(step, 'done')
          call.finish()
        })
      },
    })
  }

  waitFor<Value>(name: string, options: { readonly timeout?: Duration } = {}): Promise<Value> {
    return this.#receive(name, name, options)
  }

  waitForUpdate<Value, Result>(
    name: string,
    options: { readonly timeout?: Duration } = {},
  ): Promise<Update<Value, Result>> {
    return this.#receive(name, updatePrefix + name, options, (received): Update<Value, Result> => {
      // An operator who skips the wait may give any result.
      const { id, value } = (received ?? {}) as Partial<ReceivedUpdate>
      let replied: Promise<void> | undefined
      const send = (reply: Reply): Promise<void> => (replied ??= this.#reply(name, id, reply))
      return {
        value: value as Value,
        reply: (result) => send({ value: jsonText('the reply', result, valueBytesMax) }),
        reject: (error) => send({ error: storedError(error) }),
      }
    })
  }

  #reply(name: string, id: string | undefined, reply: Reply): Promise<void> {
    const run: Work['run'] = (_, data) => {
      const untilMs = this.#pass.world.clock.wallMs() + this.record.keepMs
      if (id !== undefined) data.add({ then: updateReplies.put(id, reply, untilMs) })
    }
    const work = { run, timeoutMs: stepTimeoutMs, isAtomic: true }
    return this.#work(`reply to ${name}`, work, undefined, { isCertain: true, isInternal: true })
  }

  /** A time that has passed is due at once. Earlier versions threw, and a saga that has caught that error must replay. */
  #waitMs(name: string, field: string, duration: Duration): number {
    const isPast = typeof duration === 'number' && duration < 0
    const hasThrown = isPast && this.#replay.wasPassedOver(name)
    return isPast && !hasThrown ? 0 : durationArgument(field, duration)
  }

  #receive<Value>(
    name: string,
    signal: string,
    options: { readonly timeout?: Duration },
    present?: (received: unknown) => unknown,
  ): Promise<Value> {
    assertKnownOptions(options, ['timeout'])
    const forMs = options.timeout === undefined ? undefined : this.#waitMs(name, 'timeout', options.timeout)
    const pass = this.#pass
    return this.calls.make(name, {
      kind: 'wait',
      present,
      begin: (call) => {
        const { step } = call
        if (step.dueMs === undefined) this.#beginWait(step, forMs)
        const onSignal = ({ value = '' }): void => {
          this.efforts.keepText(step, value)
          call.finish()
        }
        call.stop = pass.mail.wait(`signal ${signal}`, onSignal, step.dueMs, () => {
          pass.journal.timeouts.push(signal)
          pass.settle(step, 'failed', { error: 'no signal came in time' })
          call.finish()
        })
      },
    })
  }

  race<Members extends Readonly<Record<string, Promise<unknown>>>>(
    members: Members,
  ): Promise<Winner<Members>> {
    return this.calls.race(members) as Promise<Winner<Members>>
  }

  async pointOfNoReturn(): Promise<void> {
    const pass = this.#pass
    // A forced cancellation must replay past this place, to reach the compensations behind it.
    if (this.record.isFinal === true || this.record.finalAt !== undefined) return
    if (!this.#replay.isOver) await this.#untilReplayed()
    if (pass.goesOn()) {
      Object.assign(this.record, { isFinal: true, finalAt: this.record.steps.length })
      await pass.branches.save()
    }
    if (!pass.goesOn()) await pass.branches.halt()
  }

  lock(name: string, options: { readonly waitTimeout?: Duration } = {}): Promise<Fence> {
    assertKnownOptions(options, ['waitTimeout'])
    const key = keys.locks + keySegment('name', name)
    const waitMs = this.#waitMs(`lock ${name}`, 'waitTimeout', options.waitTimeout ?? '30s')
    const { world, journal, record } = this.#pass
    const locks = new Set(record.locks).add(key)
    if (locks.size > locksMax)
      return Promise.reject(refusal('too-large', `a saga may hold at most ${locksMax} locks`))
    record.locks = [...locks]
    const work: Work = {
      run: () => journal.lock(key),
      timeoutMs: pauses.maxMs,
      isSpent: ({ atMs }) => world.clock.wallMs() >= atMs + waitMs,
      backoff: { ...pauses, maxMs: 1_000 },
      isQuiet: true,
    }
    return this.#work(`lock ${name}`, work, undefined, { isCertain: true })
  }

  continueAsNew(input?: unknown): Promise<never> {
    this.nextInput = inputText('input', checkLoss(this.#rules, 'input', input), payloadBytesMax)
    return this.#pass.branches.halt()
  }

  patched(name: string): boolean {
    return this.#replay.patched(name)
  }

  setState(value: unknown): void {
    const { branches, record } = this.#pass
    const state = inputText('state', checkLoss(this.#rules, 'state', value), valueBytesMax)
    if (!this.#isReplaying) record.isSharedByStep = branches.runningSteps > 0 || undefined
    else if (record.isSharedByStep === true) return
    this.#state = state
    this.publish()
  }

  /** A replay passes through older states, which nobody may see. */
  publish(): void {
    const { branches, record } = this.#pass
    if (this.#state === undefined || this.#state === record.shared) return
    if (this.#isReplaying) return
    record.shared = this.#state
    branches.hasNews = true
  }

  get #isReplaying(): boolean {
    return this.#replay.isBehind || this.#pass.branches.isReplaying
  }

  now(): number {
    return this.calls.nowMs
  }

  random(): number {
    return this.#pass.draws.next('random').readUIntBE(0, 6) / 2 ** 48
  }

  uuid(): string {
    const hex = this.#pass.draws.next('uuid').toString('hex')
    const variant = '89ab'[Number.parseInt(hex.slice(16, 17), 16) % 4]
    return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20, 32)}`
  }

  /** Undoes the saga, even past the point of no return. */
  turnBack(reason: string): void {
    this.#pass.journal.turnBack(reason)
  }

  /** Passes the saga on to the service that works on this queue. */
  handTo(queue: string): Promise<never> {
    this.handedTo = queue
    return this.#pass.branches.halt()
  }

  #beginWait(step: StepRecord, forMs: number | undefined): void {
    if (forMs === undefined) return
    this.#pass.change(step, { dueMs: step.atMs + forMs })
    this.#pass.branches.hasNews = true
  }

  #defaultStopMs(timeoutMs: number): number {
    if (sagaKeeps(this.record, 'step-stop')) return 0
    return Math.min(stopTimeouts.maxMs, Math.max(stopTimeouts.minMs, timeoutMs))
  }

  #untilReplayed(): Promise<void> {
    const endWait = this.#pass.branches.wait()
    return new Promise<void>((resolve) => this.#replay.hold('pointOfNoReturn', resolve)).then(endWait)
  }

  #work<Result>(
    name: string,
    work: Work,
    undo: Undo | undefined,
    {
      isBranch,
      isCertain,
      isInternal,
    }: { readonly isInternal?: boolean; readonly isBranch?: boolean; readonly isCertain?: boolean },
  ): Promise<Result> {
    return this.calls.make(name, {
      kind: 'step',
      isCertain,
      reach: (step) => {
        if (isBranch === true) step.isBranch = true
        if (isInternal === true) step.isInternal = true
        // The process that started the saga may have run this step without storing its start. That holds even if
        // the step has a compensation now, since a deploy may have added it.
        if (step.attempts === 0 && work.isRepeatable === true && this.#pass.mayHaveBegun)
          Object.assign(step, { attempts: 1, unended: 1, isUncertain: true })
        if (undo === undefined) return
        // A deploy may have added the compensation after the step ran.
        const mayRun = step.state === 'open' && this.record.state === 'running'
        if (step.undo === undefined && (mayRun || mayHaveEffect(step)))
          this.#pass.change(step, { undo: newEffort() })
        this.undos.set(step, () => undo(step))
      },
      begin: (call) => this.efforts.run(call, work),
    })
  }

  #inStore(run: Transact, options: AnyTransaction): readonly [Work, Undo] {
    const limits = { ...limitsOf(options), isAtomic: true }
    const undo: Undo = ({ state, result }) =>
      state === 'done'
        ? { ...limits, run: (_, data) => options.compensate?.(data as never, valueIn(result) as never) }
        : undefined
    return [{ ...limits, run: (context, data) => run(data as never, context) }, undo]
  }

  #inSql(steps: SqlSteps<never>, run: Transact, options: AnyTransaction): readonly [Work, Undo] {
    const limits = limitsOf(options)
    const settings = { isolation: options.isolation, signalWithinMs: limits.timeoutMs }
    const work: Work = {
      ...limits,
      run: (context) =>
        steps.run(context.key, context.signal, (connection) => run(connection, context), settings),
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
}

function limitsOf({
  attempts = 3,
  backoff,
  timeout,
  heartbeatTimeout,
}: Pick<SagaStepOptions, 'attempts' | 'backoff' | 'timeout' | 'heartbeatTimeout'>): Omit<Work, 'run'> {
  const attemptsMax = wholeNumber('attempts', attempts ?? 3, 1, 1e6)
  const heartbeatMs =
    heartbeatTimeout === undefined ? undefined : durationArgument('heartbeatTimeout', heartbeatTimeout, 1)
  const isUnlimited = timeout === undefined && heartbeatMs !== undefined
  return {
    timeoutMs: isUnlimited ? Infinity : durationArgument('timeout', timeout ?? stepTimeoutMs),
    heartbeatMs,
    backoff: backoff === undefined ? undefined : backoffFrom(backoff),
    isSpent: (_, failures) => failures >= attemptsMax,
  }
}
