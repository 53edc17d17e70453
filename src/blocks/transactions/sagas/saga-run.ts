import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { backoffMs } from '../../../core/base/backoff.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { AlthingError, invalidArgument, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Fence } from '../../../core/block/fencing.ts'
import { checkedName, keySegment, nameOfSegment } from '../../../core/block/names.ts'
import { reject, wishOf } from '../../queues/job-errors.ts'
import { failureText } from '../../../core/base/failure-text.ts'
import { jsonText } from '../json-text.ts'
import { withinTime } from '../within-time.ts'
import { Branches } from './branches.ts'
import { isBug, type Stage } from './bugs.ts'
import type { Journal } from './journal.ts'
import type { Saga, SagaStepOptions, StepContext } from './saga.ts'
import {
  type Effort,
  keys,
  mayBeCancelled,
  type SagaRecord,
  type StepRecord,
  valueIn,
} from './saga-record.ts'

export interface SagaDefinition {
  body(run: SagaRun, input: unknown): unknown
  /** Failures of a compensation, or of a step past the point of no return, before an operator is asked. */
  readonly parkAfter: number
}

interface Work {
  readonly step: StepRecord
  readonly run: (context: StepContext) => unknown
  readonly timeoutMs: number
  /** Whether it has failed for good. */
  readonly isSpent?: (step: StepRecord) => boolean
  readonly pauseMsMax?: number
  /** It calls a party of a commit. The party knows its branch by the nonce, and is told to abort even after a no. */
  readonly isBranch?: boolean
  /** Failures only mean that it has to wait. */
  readonly isQuiet?: boolean
}

export const valueBytesMax = 64 * 1024
const stepTimeoutMs = 300_000
const stepsMax = 200
const interruptionsMax = 25
const locksMax = 64
/** Of all results together. With the names and errors of all steps, the record still fits a value. */
const resultsBytesMax = 256 * 1024
const errorCharsMax = 300
const pauses = { minMs: 200, maxMs: 30_000 }
const bugPauses = { minMs: 1_000, maxMs: 60_000 }

/** One pass through the function of a saga: it replays what the journal has, and goes on until the saga ends or has to wait. */
export class SagaRun implements Saga {
  readonly id: string
  readonly record: SagaRecord
  readonly #world: World
  readonly #journal: Journal
  readonly #definition: SagaDefinition
  readonly #branches: Branches
  readonly #reached = new Set<string>()
  readonly #undos = new Map<StepRecord, Work>()
  readonly #earlierBug: SagaRecord['bug']
  /** The newest step of earlier passes. */
  readonly #resumesAt: string | undefined
  /** A step has ended in this pass. */
  #hasAdvanced = false
  #handedTo: string | undefined

  constructor(world: World, journal: Journal, definition: SagaDefinition) {
    this.id = nameOfSegment(journal.job.data.split('/')[1] as string)
    this.record = journal.record
    this.#earlierBug = this.record.bug
    this.record.bug = undefined
    this.#resumesAt = this.record.steps.at(-1)?.name
    this.#world = world
    this.#journal = journal
    this.#definition = definition
    this.#branches = new Branches(world, journal.job.signal, () => journal.save())
  }

  /** Rejects when the journal cannot be written: the job is then delivered again. */
  async drive(): Promise<void> {
    const { record } = this
    const [journal, branches] = [this.#journal, this.#branches]
    try {
      const result = await branches.follow(this.#callBody())
      if (result !== undefined && this.#goesOn()) {
        branches.close()
        return await journal.end('completed', result)
      }
      if (record.state === 'compensating') {
        this.#handedTo = undefined
        branches.forgetWaits()
        if (await branches.follow(this.#compensate())) return await journal.end('aborted')
      }
      const dueMs = Math.min(this.#isSuspended ? this.#nextTryMs() : branches.dueMs, this.#deadlineMs)
      branches.close()
      await journal.suspend(record.parked === undefined ? dueMs : Infinity, this.#handedTo)
    } finally {
      branches.close()
    }
  }

  step<Result>(
    name: string,
    run: (context: StepContext) => Result | Promise<Result>,
    options: SagaStepOptions<Result> & Pick<Work, 'isBranch'> = {},
  ): Promise<Result> {
    if (typeof run !== 'function') throw invalidArgument(`step ${name}`, run, 'a function')
    assertKnownOptions({ ...options, isBranch: undefined }, ['compensate', 'attempts', 'timeout'])
    const attempts = wholeNumber('attempts', options.attempts ?? 3, 1, 1e6)
    const timeoutMs = durationArgument('timeout', options.timeout ?? stepTimeoutMs)
    return this.#at(name, 'step', async (step) => {
      if (options.compensate !== undefined) {
        if (step.attempts === 0) step.undo = newEffort()
        this.#undos.set(step, {
          step,
          timeoutMs,
          isBranch: options.isBranch,
          run: (context) => {
            const stepKey = keyOf(this.record.stepNonce ?? this.record.nonce, step)
            return options.compensate?.(valueIn(step.result) as Result, { ...context, stepKey })
          },
        })
      }
      await this.#persist(step, {
        ...options,
        step,
        run,
        timeoutMs,
        isSpent: ({ failures }) => failures >= attempts,
      })
    })
  }

  sleep(name: string, duration: Duration): Promise<void> {
    const forMs = durationArgument('duration', duration)
    return this.#at(name, 'sleep', async (step) => {
      if (step.state !== 'open') return
      step.dueMs ??= step.atMs + forMs
      await this.#branches.until(step.dueMs)
      step.state = 'done'
    })
  }

  waitFor<Value>(name: string, options: { readonly timeout?: Duration } = {}): Promise<Value> {
    assertKnownOptions(options, ['timeout'])
    const { timeout } = options
    const forMs = timeout === undefined ? undefined : durationArgument('timeout', timeout)
    return this.#at(name, 'wait', async (step) => {
      if (step.state !== 'open') return
      if (forMs !== undefined) step.dueMs ??= step.atMs + forMs
      const sent = (await this.#branches.busy(this.#journal.signals())).get(name)
      if (sent !== undefined) return this.#finish(step, valueIn(sent))
      if (this.#world.clock.wallMs() < (step.dueMs ?? Infinity)) await this.#branches.halt(step.dueMs)
      Object.assign(step, { state: 'failed', error: 'no signal came in time' })
    })
  }

  async pointOfNoReturn(): Promise<void> {
    if (this.record.isFinal === true) return
    if (this.#goesOn()) {
      this.record.isFinal = true
      await this.#branches.save()
    }
    if (!this.#goesOn()) await this.#branches.halt()
  }

  lock(name: string, options: { readonly waitTimeout?: Duration } = {}): Promise<Fence> {
    assertKnownOptions(options, ['waitTimeout'])
    const { waitTimeout = '30s' } = options
    const key = keys.locks + keySegment('name', name)
    const waitMs = durationArgument('waitTimeout', waitTimeout)
    return this.#at(`lock ${name}`, 'step', async (step) => {
      const locks = new Set(this.record.locks).add(key)
      if (locks.size > locksMax) throw refusal('too-large', `a saga may hold at most ${locksMax} locks`)
      this.record.locks = [...locks]
      const isSpent = (): boolean => this.#world.clock.wallMs() >= step.atMs + waitMs
      await this.#persist(step, {
        step,
        run: () => this.#journal.lock(key),
        timeoutMs: pauses.maxMs,
        isSpent,
        pauseMsMax: 1_000,
        isQuiet: true,
      })
    })
  }

  /** Undoes the saga, even past the point of no return. */
  turnBack(reason: string): void {
    this.#journal.turnBack(reason)
  }

  /** Passes the saga on to the service that works on this queue. */
  handTo(queue: string): Promise<never> {
    this.#handedTo = queue
    return this.#branches.halt(0)
  }

  get #deadlineMs(): number {
    return mayBeCancelled(this.record) ? (this.record.deadlineMs ?? Infinity) : Infinity
  }

  get #isSuspended(): boolean {
    return this.record.bug !== undefined && this.record.state === 'running'
  }

  get #stage(): Stage {
    if (this.#resumesAt === undefined) return this.record.steps.length === 0 ? 'before-steps' : 'first-pass'
    const isReplaying = !this.#hasAdvanced && !this.#reached.has(this.#resumesAt)
    return isReplaying && this.record.state === 'running' ? 'replaying' : 'resumed'
  }

  #nextTryMs(): number {
    const { clock, random } = this.#world
    return clock.wallMs() + backoffMs(random, bugPauses, this.#earlierBug?.passes ?? 0)
  }

  /** Whether another step may start. */
  #goesOn(): boolean {
    if (this.#world.clock.wallMs() >= this.#deadlineMs) this.turnBack('its time was up')
    const { state, parked, bug } = this.record
    return state === 'running' && (parked ?? bug) === undefined && !this.#branches.signal.aborted
  }

  /** The result as JSON; `undefined` if the function threw. */
  async #callBody(): Promise<string | undefined> {
    this.#goesOn()
    try {
      return jsonText('result', await this.#definition.body(this, valueIn(this.record.input)), valueBytesMax)
    } catch (error) {
      this.#bodyFailed(error)
      return undefined
    }
  }

  #bodyFailed(error: unknown): void {
    const { record } = this
    const text = shortText(error)
    if (isBug(error, this.#stage)) {
      record.bug = { text, passes: (this.#earlierBug?.passes ?? 0) + 1 }
      if (text !== this.#earlierBug?.text) this.#log('error', 'the function of a saga has a bug', error)
      return
    }
    const isOfStep = isAlthingError(error) && error.details?.['step'] !== undefined
    if (record.state === 'running' && !isOfStep && wishOf(error).reason !== 'rejected')
      this.#log('error', 'the function of a saga failed', error)
    if (record.isFinal === true) record.parked ??= text
    else this.turnBack(text)
  }

  #log(level: 'warn' | 'error', message: string, error: unknown, place: object = {}): void {
    const saga = nameOfSegment(this.#journal.job.data.split('/')[0] as string)
    logUserError(this.#world, level, message, error, { saga, id: this.id, ...place })
  }

  /** Finds or adds a step, lets `settle` bring it to its end, and gives its outcome. */
  #at<Result>(
    name: string,
    kind: StepRecord['kind'],
    settle: (step: StepRecord) => Promise<void>,
  ): Promise<Result> {
    const { steps, queue } = this.record
    if (this.#reached.has(checkedName('step', name)))
      throw invalidArgument('step', name, 'a name that this saga has not used yet; in a loop, add the index')
    if (this.#reached.add(name).size > stepsMax)
      throw refusal('too-large', `a saga may have at most ${stepsMax} steps`)
    const known = steps.find((each) => each.name === name)
    if (known === undefined && !this.#goesOn()) return this.#branches.halt()
    const step: StepRecord = known ?? {
      name,
      kind,
      atMs: this.#world.clock.wallMs(),
      ...newEffort(),
      queue: this.record.kind === 'choreography' ? queue : undefined,
    }
    if (known === undefined) steps.push(step)
    const wasOpen = step.state === 'open'
    const outcome = settle(step).then(() => {
      this.#hasAdvanced ||= wasOpen
      if (step.state === 'done') return valueIn(step.result) as Result
      throw new AlthingError(kind === 'wait' ? 'timeout' : 'failed', `${name}: ${step.error}`, {
        details: { step: name },
      })
    })
    // The function may await another step first.
    outcome.catch(() => {})
    return outcome
  }

  /** Repeats a step or its compensation until it is done or has failed for good. Each start is stored first. */
  async #persist(effort: Effort, work: Work): Promise<void> {
    const branches = this.#branches
    const mayStart = (): boolean => effort !== work.step || this.#goesOn()
    while (effort.state === 'open') {
      if (effort.dueMs !== undefined) await branches.until(effort.dueMs)
      if (!mayStart()) await branches.halt()
      if (effort !== work.step && effort.attempts === 0 && work.isBranch !== true) this.#useUndoKeys()
      effort.attempts += 1
      effort.unended = (effort.unended ?? 0) + 1
      effort.dueMs = undefined
      await branches.save()
      // A suspended saga goes on later, so a step whose start is stored must keep its compensation.
      if (!mayStart() && !this.#isSuspended) {
        if (effort.attempts === 1) work.step.undo = undefined
        await branches.halt()
      }
      await branches.busy(this.#attempt(effort, work))
      if (this.record.parked !== undefined) await branches.halt()
    }
  }

  /**
   * Gives compensations their own keys. The nonce changes, so an older version that takes over derives the same keys.
   * A compensation that such a version has begun keeps the step's key: it may have got through.
   */
  #useUndoKeys(): void {
    this.record.stepNonce ??= this.record.nonce
    this.record.nonce = `undo-${this.record.stepNonce}`
  }

  async #attempt(effort: Effort, work: Work): Promise<void> {
    const { step, run } = work
    const { clock } = this.#world
    const timeoutMs = Math.max(0, Math.min(work.timeoutMs, this.#deadlineMs - clock.wallMs()))
    const context = {
      key: keyOf(this.record.nonce, step),
      attempt: effort.attempts,
      token: this.#journal.job.fence.token,
    }
    const name = effort === step ? 'althing.transactions.step' : 'althing.transactions.compensate'
    try {
      const interruptions = (effort.unended ?? 1) - 1
      if (interruptions >= Math.max(interruptionsMax, this.#definition.parkAfter))
        throw reject(`it was interrupted ${interruptions} times in a row, and may be what ends its process`)
      const result = await traceOperation({ name, subject: step.name }, () =>
        withinTime(this.#world, timeoutMs, this.#branches.signal, (signal) => run({ ...context, signal })),
      )
      if (effort === step) this.#finish(step, result)
      else effort.state = 'done'
    } catch (error) {
      // Losing the job is no failure of the step.
      this.#branches.signal.throwIfAborted()
      this.#fail(effort, work, error)
    } finally {
      effort.unended = undefined
      this.#branches.hasNews = true
    }
  }

  #finish(step: StepRecord, result: unknown): void {
    try {
      const usedBytes = Buffer.byteLength(JSON.stringify(this.record.steps.map((each) => each.result)))
      step.result = jsonText(
        'its result',
        result,
        Math.max(0, Math.min(valueBytesMax, resultsBytesMax - usedBytes)),
      )
      step.state = 'done'
    } catch (error) {
      // It has happened, so another attempt would do harm and no good.
      step.error = shortText(error)
      if (this.record.isFinal === true) this.record.parked ??= `${step.name}: ${step.error}`
      else step.state = 'failed'
    }
  }

  #fail(
    effort: Effort,
    { step, isSpent, isBranch, isQuiet, pauseMsMax = pauses.maxMs }: Work,
    error: unknown,
  ): void {
    const { clock, random } = this.#world
    const { reason, delayMs = backoffMs(random, { ...pauses, maxMs: pauseMsMax }, effort.failures) } =
      wishOf(error)
    const isRejected = reason === 'rejected'
    effort.failures += 1
    effort.error = shortText(error)
    const mustSucceed = effort !== step || this.record.isFinal === true
    const isOver =
      isRejected || (mustSucceed ? effort.failures >= this.#definition.parkAfter : isSpent?.(step))
    if (isQuiet !== true && (mustSucceed || !isRejected)) {
      const message = effort === step ? 'a step of a saga failed' : 'a compensation of a saga failed'
      this.#log(isOver === true ? 'error' : 'warn', message, error, {
        step: step.name,
        attempt: effort.attempts,
      })
    }
    if (isOver !== true) effort.dueMs = clock.wallMs() + delayMs
    else if (mustSucceed) this.record.parked ??= `${step.name}: ${effort.error}`
    else {
      step.state = 'failed'
      // An earlier attempt may have got through; a first one that says no has not.
      if (isRejected && step.attempts === 1 && isBranch !== true) step.undo = undefined
    }
  }

  /** Newest first. The parties of a commit are told all at once, so one that is away does not block the others. */
  async #compensate(): Promise<true> {
    const { steps, kind, queue } = this.record
    const undo = async (step: StepRecord): Promise<void> => {
      if (step.undo?.state !== 'open') return
      if (step.queue !== undefined && step.queue !== queue) await this.handTo(step.queue)
      const work = this.#undos.get(step)
      if (work !== undefined) return await this.#persist(step.undo, work)
      this.record.parked = `${step.name}: the saga's code no longer reaches this step, so it cannot be compensated`
      await this.#branches.halt()
    }
    if (kind === 'saga' || kind === 'choreography') for (const step of steps.toReversed()) await undo(step)
    else await Promise.all(steps.map(undo))
    return true
  }
}

/** Actors know these keys by their shape, and remember them for a day. */
function keyOf(nonce: string, { name }: StepRecord): string {
  return `${nonce}.${keySegment('step', name)}`
}

function newEffort(): Effort {
  return { state: 'open', attempts: 0, failures: 0 }
}

function shortText(error: unknown): string {
  return failureText(error).slice(0, errorCharsMax)
}
