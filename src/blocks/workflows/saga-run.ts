import { keeps, warnOfEarlierRelease } from '../../core/contracts/compatibility.ts'
import { backoffMs } from '../../core/base/backoff.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { wishOf } from '../queues/job-errors.ts'
import { jsonText } from '../transactions/json-text.ts'
import { isBug, type Stage } from './bugs.ts'
import type { Journal } from './journal.ts'
import { Pass } from './pass.ts'
import { Replay } from './replay.ts'
import { SagaContext } from './saga-context.ts'
import { payloadBytesMax, sagaKeeps, type SagaRecord, type StepRecord, valueIn } from './saga-record.ts'
import { storedError } from './stored-error.ts'

export interface SagaDefinition {
  body(saga: SagaContext, input: unknown): unknown
  /** Failures of a compensation, or of a step past the point of no return, before an operator is asked. */
  readonly parkAfter: number
  /** The function is the user's, and must reach every step of its history. */
  readonly isChecked: boolean
}

/** A shorter run is cheaper to replay than to pass on. */
const stickyFrom = 200
const bugPauses = { minMs: 1_000, maxMs: 60_000 }

/** One run of the function of a saga. Its first pass replays the history; each pass goes on until the saga ends or has to wait. */
export class SagaRun {
  readonly journal: Journal
  readonly #record: SagaRecord
  readonly #definition: SagaDefinition
  readonly #pass: Pass
  readonly #replay: Replay
  readonly #saga: SagaContext
  readonly #earlierBug: SagaRecord['bug']
  #hasBegun = false
  #isResumed = false
  #hasReturned = false
  /** As JSON. */
  #result: string | undefined

  constructor(journal: Journal, definition: SagaDefinition) {
    const { record } = journal
    if (record.checkedFrom === undefined) upgrade(record, journal.parts.world)
    record.release ??= record.rules ?? adoptedRules(record, journal.parts.world)
    if (sagaKeeps(record, 'saga-replay')) record.checkedFrom = record.steps.length
    this.journal = journal
    this.#record = record
    this.#definition = definition
    this.#earlierBug = record.bug
    this.#replay = new Replay(journal.history, definition.isChecked)
    record.bug = undefined
    this.#pass = new Pass(journal)
    this.#saga = new SagaContext(this.#pass, this.#replay, definition.parkAfter)
  }

  /** The number of steps and mails that a replay would read. */
  get length(): number {
    return this.#record.steps.length + this.journal.mailbox.size
  }

  /** Whether the function only waits, and the record is as it left it. Another pass then needs no replay. */
  mayResumeAt(stored: Uint8Array): boolean {
    const { written } = this.journal
    if (written === undefined || Buffer.compare(written, stored) !== 0) return false
    return this.#definition.isChecked && this.#isHealthy && !this.#pass.hasYielded
  }

  /** One pass. Rejects when the journal cannot be written: the job is then delivered again. */
  async drive(): Promise<void> {
    const { journal } = this
    const [record, pass, saga] = [this.#record, this.#pass, this.#saga]
    const endPass = pass.branches.begin(journal.job.signal)
    try {
      await this.#follow()
      if (pass.hasYielded && record.parked === undefined) return await journal.suspend(0)
      if (this.#result !== undefined && pass.goesOn()) return await journal.end('completed', this.#result)
      if (saga.nextInput !== undefined && pass.goesOn()) return await journal.continueAsNew(saga.nextInput)
      if (record.state === 'compensating' && (await this.#compensate())) return await journal.end('aborted')
      const dueMs = Math.min(pass.isSuspended ? this.#nextTryMs() : pass.branches.dueMs, pass.deadlineMs)
      const { handedTo } = saga
      record.worker =
        this.#isHealthy && this.length >= stickyFrom ? journal.parts.jobs.sticky?.name() : undefined
      await journal.suspend(
        record.parked !== undefined
          ? pass.deadlineMs
          : handedTo === undefined && !pass.hasYielded
            ? dueMs
            : 0,
        handedTo,
      )
    } finally {
      endPass()
      if (pass.attempts.size > 0) await this.#outwaitAttempts()
    }
  }

  /** A failed pass keeps its job until its steps have stopped, so that the next pass does not overlap them. */
  async #outwaitAttempts(): Promise<void> {
    const attempts = [...this.#pass.attempts.keys()]
    const stopped = Promise.allSettled(attempts.map(({ outcome }) => outcome))
    await untilAborted(stopped, this.journal.job.signal).catch((reason: unknown) => {
      for (const attempt of attempts) attempt.abandon(reason)
    })
  }

  /** Only a rollback must wait for the losers of races. The write finds out whether one was requested. */
  async #leaveLosers(): Promise<void> {
    const pass = this.#pass
    const losers = [...pass.attempts].filter(([, { isLost }]) => isLost === true)
    if (losers.length === 0 || !pass.goesOn()) return
    await pass.branches.save()
    if (pass.goesOn()) for (const [attempt] of losers) attempt.abandon('the workflow has completed')
  }

  /** Replays the history and starts nothing. Resolves with what would suspend the saga. */
  async check(signal: AbortSignal): Promise<string | undefined> {
    this.#pass.isDry = true
    const endPass = this.#pass.branches.begin(signal)
    await this.#follow().finally(endPass)
    return this.#record.bug?.text ?? this.#replay.mismatch
  }

  get #isHealthy(): boolean {
    const { state, parked, bug } = this.#record
    return state === 'running' && (parked ?? bug ?? this.#saga.nextInput) === undefined && !this.#hasReturned
  }

  get #stage(): Stage {
    const { steps, state } = this.#record
    if (this.#replay.isFirst && !this.#isResumed) return steps.length === 0 ? 'before-steps' : 'first-pass'
    const isReplaying = !this.#saga.calls.hasAdvanced && this.#replay.isBehind
    return isReplaying && state === 'running' ? 'replaying' : 'resumed'
  }

  async #follow(): Promise<void> {
    const pass = this.#pass
    this.#isResumed = this.#hasBegun
    this.#hasBegun = true
    pass.goesOn()
    if (this.#isResumed) pass.mail.refresh()
    else void this.#callBody()
    await pass.branches.follow(() => this.#hasReturned || this.#saga.nextInput !== undefined)
    this.#saga.publish()
    const { mismatch } = this.#replay
    if (mismatch !== undefined && pass.goesOn()) this.#suspend(new Error(mismatch), true)
  }

  async #callBody(): Promise<void> {
    try {
      const result = await this.#definition.body(this.#saga, valueIn(this.#record.input))
      this.#result = jsonText('result', result, payloadBytesMax)
    } catch (error) {
      this.#bodyFailed(error)
    }
    this.#hasReturned = true
    this.#pass.branches.notify()
    await this.#leaveLosers()
  }

  #bodyFailed(error: unknown): void {
    const record = this.#record
    if (isBug(error, this.#stage, record)) return this.#suspend(error)
    if (record.state !== 'running') return
    const { error: text, stack } = this.#pass.failureOf(error)
    const isOfStep = isAlthingError(error) && error.details?.['step'] !== undefined
    if (!isOfStep && wishOf(error).reason !== 'rejected')
      this.#pass.log('error', 'a workflow function threw an error', error)
    record.stack = isOfStep ? undefined : stack
    if (record.isFinal === true) record.parked ??= text
    else {
      record.cause = storedError(isOfStep ? (error.cause ?? error) : error)
      this.journal.turnBack(text)
    }
  }

  #suspend(error: unknown, isMismatch?: true): void {
    const { error: text, stack } = this.#pass.failureOf(error)
    const passes = (this.#earlierBug?.passes ?? 0) + 1
    this.#record.bug = { text, passes, isMismatch, stack: isMismatch ? undefined : stack }
    const message = isMismatch
      ? 'a workflow is parked because its code does not match its history'
      : 'a workflow is parked by an error in its code; deploy a fix to resume it'
    if (text !== this.#earlierBug?.text) this.#pass.log('error', message, error)
  }

  #nextTryMs(): number {
    const { clock, random } = this.#pass.world
    return clock.wallMs() + backoffMs(random, bugPauses, this.#earlierBug?.passes ?? 0)
  }

  /** True: all is undone. */
  async #compensate(): Promise<boolean> {
    const { branches, mail } = this.#pass
    let isDone = false
    this.#saga.handedTo = undefined
    branches.forgetWaits()
    mail.forget()
    this.#undoAll().then(
      () => {
        isDone = true
        branches.notify()
      },
      (error: unknown) => branches.break(error),
    )
    await branches.follow(() => isDone)
    return isDone
  }

  /** Newest first. Children are cancelled, and the parties of a commit are told, all at once: one that is away does not block the others. */
  async #undoAll(): Promise<void> {
    const { steps, kind } = this.#record
    await Promise.all(steps.map((step) => this.#saga.children.cancel(step)))
    if (kind === 'saga' || kind === 'choreography')
      for (const step of steps.toReversed()) await this.#undo(step)
    else await Promise.all(steps.map((step) => this.#undo(step)))
  }

  async #undo(step: StepRecord): Promise<void> {
    const [record, saga] = [this.#record, this.#saga]
    if (step.undo?.state === 'done') this.#pass.draws.skipPast(step.undo)
    if (step.undo?.state !== 'open') return
    const { undo } = step
    if (step.attempts === 0 && step.state !== 'done') return this.#pass.change(step, { undo: undefined })
    if (step.queue !== undefined && step.queue !== record.queue) await saga.handTo(step.queue)
    await saga.children.end(step)
    if (step.kind === 'child' && step.result === undefined)
      return this.#pass.change(step, { undo: { ...undo, state: 'done' } })
    const work = saga.undos.get(step)
    if (work === undefined) {
      record.parked = `${step.name}: the code no longer reaches this step or has dropped its compensate function; restore it and retry, or undo the step by hand and skip it`
      return await this.#pass.branches.halt()
    }
    const needed = work()
    if (step.unended !== undefined && needed?.stopMs !== undefined) step.isAbandoned = true
    if (needed !== undefined) return await saga.efforts.undo(step, undo, needed)
    this.#pass.change(step, { undo: undefined })
  }
}

/** A saga with steps but no rules is from 0.2 or 0.3. It stays unmarked until the setting says that it is from 0.2. */
function adoptedRules({ steps }: SagaRecord, world: World): SagaRecord['release'] {
  if (keeps(world, 'saga-limits')) return '0.2'
  return steps.length === 0 ? '0.3' : undefined
}

/** Version 0.1.0 matched steps by name alone, and left received signals in the store. */
function upgrade(record: SagaRecord, world: World): void {
  if (keeps(world, 'compensation-key')) record.rules = '0.1'
  if (record.steps.length > 0) warnOfEarlierRelease(world, 'this store has sagas that Althing 0.1 began')
  const received = record.steps.filter(({ kind, state }) => kind === 'wait' && state === 'done')
  record.checkedFrom = record.steps.length
  if (received.length > 0) record.takenSignals = received.map(({ name }) => name)
}
