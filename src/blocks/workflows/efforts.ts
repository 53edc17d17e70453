import { type BackoffRange, backoffMs } from '../../core/base/backoff.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { warnOnce } from '../../core/contracts/known-options.ts'
import { traceOperation } from '../../core/contracts/tracing.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { Timer } from '../../core/contracts/world.ts'
import { reject, wishOf } from '../queues/job-errors.ts'
import { StoreChanges } from '../transactions/commit/store-ledger.ts'
import { jsonText } from '../transactions/json-text.ts'
import { Attempt, type AttemptLimits } from './attempt.ts'
import { isLimitError, limitError } from './bugs.ts'
import type { Call } from './call.ts'
import type { Pass } from './pass.ts'
import type { RunningStep } from './saga.ts'
import {
  type Effort,
  isCommit,
  keyOf,
  payloadBytesMax,
  sagaKeeps,
  type StepRecord,
  stepKeyOf,
  valueBytesMax,
  valueIn,
} from './saga-record.ts'
import { storedError } from './stored-error.ts'

/** A step, or its compensation. */
export interface Work extends AttemptLimits {
  /** Gets `data` if the work is atomic. */
  readonly run: (context: RunningStep, data: StoreChanges) => unknown
  /** Whether it has failed for good. */
  readonly isSpent?: (step: StepRecord, countedFailures: number) => boolean
  readonly backoff?: BackoffRange | undefined
  /** Failures only mean that it has to wait. */
  readonly isQuiet?: boolean
  /** An ordinary step, which may run again whatever became of an earlier attempt. */
  readonly isRepeatable?: boolean
  /** Its only effects are writes to the store, which commit with its result. */
  readonly isAtomic?: boolean
  /** Before the step fails for good: keeps its attempts from committing late, or finds that one has committed. */
  readonly shutOut?: (context: RunningStep) => Promise<{ readonly result: unknown } | undefined>
}

interface Task {
  readonly step: StepRecord
  readonly effort: Effort
  readonly work: Work
  readonly call?: Call
}

export const pauses = { minMs: 200, maxMs: 30_000 }
const interruptionsMax = 25
const resultsBytesMax = 32 * 1024 * 1024
const resultsTooLarge = `the step results of one run may total at most ${resultsBytesMax} bytes; use continueAsNew or child workflows`
const heartbeatSaveMs = 1_000
const conflictsMax = 30

/** Repeats steps and compensations until they are done or have failed for good. */
export class Efforts {
  readonly #pass: Pass
  /** Failures of a compensation, or of a step past the point of no return, before an operator is asked. */
  readonly #parkAfter: number

  constructor(pass: Pass, parkAfter: number) {
    this.#pass = pass
    this.#parkAfter = parkAfter
  }

  async run(call: Call, work: Work): Promise<void> {
    await this.#persist({ step: call.step, effort: call.step, work, call })
    call.finish()
  }

  undo(step: StepRecord, effort: Effort, work: Work): Promise<void> {
    return this.#persist({ step, effort, work })
  }

  /** Ends a step with its result as JSON text. A saga that parks at the limit on all results still keeps it, since it has happened. */
  keepText(step: StepRecord, result: string): void {
    const pass = this.#pass
    if (this.#failsAtLimit(result)) return pass.refuse(step, refusal('too-large', resultsTooLarge))
    pass.settle(step, 'done', { result, progress: undefined, dueMs: undefined, isUncertain: undefined })
    this.#count(result)
  }

  #failsAtLimit(result = ''): boolean {
    const { parksAtLimits, journal } = this.#pass
    if (parksAtLimits || result === '') return false
    return journal.history.resultBytes + Buffer.byteLength(result) > resultsBytesMax
  }

  #count(result: string): void {
    const { history, record } = this.#pass.journal
    history.resultBytes += Buffer.byteLength(result)
    if (result === '' || history.resultBytes <= resultsBytesMax || record.state !== 'running') return
    record.parked ??= resultsTooLarge
    this.#pass.log(
      'error',
      'a workflow is parked: it has stopped until an operator intervenes',
      record.parked,
    )
  }

  async #persist(task: Task): Promise<void> {
    const pass = this.#pass
    const { branches, record } = pass
    const { step, effort, call } = task
    const isOpen = (): boolean => effort.state === 'open'
    const mayStart = (): boolean => effort !== step || pass.goesOn()
    while (isOpen()) {
      if ((effort.dueMs ?? 0) > pass.world.clock.wallMs())
        await new Promise<void>((resolve) => {
          const stop = branches.wait(effort.dueMs, resolve)
          if (call !== undefined) call.stop = stop
        })
      // The step may draw values too, which must come after those in the history.
      if (effort.attempts > 0 && pass.draws.areInHistory)
        await new Promise<void>((resolve) => branches.deliver(undefined, resolve))
      if (!isOpen()) return
      if (!mayStart()) await branches.halt()
      if (pass.mustYield) {
        pass.hasYielded = true
        await branches.halt()
      }
      const { attempts, unended, isUncertain } = step
      if (effort === step) step.isUncertain = task.work.isAtomic !== true
      if (effort !== step && effort.attempts === 0 && step.isBranch !== true) this.#useUndoKeys()
      Object.assign(effort, {
        attempts: effort.attempts + 1,
        unended: (effort.unended ?? 0) + 1,
        dueMs: undefined,
      })
      pass.change(step)
      if (this.#mustStoreStart(task)) await branches.save()
      // A suspended saga goes on later, so a step whose start is stored must keep its compensation.
      if (!isOpen() || (!mayStart() && !pass.isSuspended)) {
        pass.change(step, { attempts, unended, isUncertain, undo: attempts === 0 ? undefined : step.undo })
        // A worker of 0.2 that takes over a rollback compensates every open step without attempts.
        if (isOpen() && attempts === 0 && record.state === 'compensating')
          pass.change(step, { attempts: 1, isUncertain: false })
        if (isOpen()) await branches.halt()
        return
      }
      await branches.busy(this.#attempt(task))
      if (record.parked !== undefined && isOpen()) await branches.halt()
    }
  }

  /** A stored start counts the attempt, has an interrupted step compensated, and proves that the record is still as it was read. */
  #mustStoreStart({ step, work }: Task): boolean {
    const { journal, branches } = this.#pass
    if (journal.isRedelivered) return true
    if (work.isAtomic === true) return false
    // The commit that started the saga a moment ago stands in. A redelivery of its job counts as an attempt: see `Pass.mayHaveBegun`.
    const isFirst = journal.isFresh && !branches.hasNews && journal.record.patches === undefined
    const mayWait = isFirst && step.undo === undefined && work.isRepeatable === true
    if (mayWait) branches.saveSoon()
    return !mayWait
  }

  /**
   * Gives compensations their own keys. The nonce changes, so an older version that takes over derives the same keys.
   * A compensation that such a version has begun keeps the step's key: it may have got through.
   */
  #useUndoKeys(): void {
    const { record } = this.#pass
    if (sagaKeeps(record, 'compensation-key')) return
    record.stepNonce ??= record.nonce
    record.nonce = `undo-${record.stepNonce}`
  }

  async #attempt(task: Task): Promise<void> {
    const pass = this.#pass
    const { step, effort, work } = task
    try {
      const interruptions = (effort.unended ?? 1) - 1
      if (interruptions >= Math.max(interruptionsMax, this.#parkAfter))
        throw reject(
          `the step was interrupted ${interruptions} times in a row, and may be crashing its process`,
        )
      if (work.isAtomic === true) return await this.#commitAtomically(task)
      const result = await this.#call(task, (context) => work.run(context, undefined as never))
      if (effort.state === 'open') this.#succeed(task, result)
    } catch (error) {
      // Losing the job is no failure of the step.
      pass.branches.throwIfOver()
      if (effort.state === 'open') await this.#fail(task, error)
    } finally {
      if (effort.unended !== undefined) {
        // A success settles an interrupted attempt too, since both have one idempotency key.
        if (effort === step && effort.unended > 1 && step.state !== 'done' && work.isRepeatable === true)
          step.isAbandoned = true
        effort.unended = undefined
        pass.change(step)
        pass.branches.hasNews = true
      }
    }
  }

  #succeed({ step, effort }: Task, result: unknown): void {
    if (effort !== step) return void (effort.state = 'done')
    try {
      this.keepText(step, jsonText('its result', result, payloadBytesMax))
    } catch (error) {
      // It has happened, so another attempt would do harm and no good.
      this.#pass.refuse(step, error)
    }
  }

  /** Notes what the compensation needs to know of an attempt that has timed out or lost a race. */
  #keepLateOutcome(step: StepRecord, { hasStopped, returned }: Attempt): void {
    if (!hasStopped) step.isAbandoned = true
    if (returned === undefined || step.undo === undefined) return
    try {
      step.result = jsonText('its result', returned, payloadBytesMax)
    } catch {
      // The compensation gets `undefined`, as after any failure.
    }
  }

  async #commitAtomically(task: Task): Promise<void> {
    const pass = this.#pass
    const { journal, branches, world, record } = pass
    const { step, effort, work } = task
    for (let conflicts = 0; conflicts < conflictsMax; conflicts++) {
      const data = new StoreChanges(journal.parts.store)
      const value = await this.#call(task, (context) => work.run(context, data))
      const result = effort === step ? resultOfTransaction(value) : undefined
      if (this.#failsAtLimit(result)) throw reject(refusal('too-large', resultsTooLarge))
      const change = (): (() => void) => {
        const { unended } = effort
        Object.assign(effort, { state: 'done', unended: undefined })
        pass.change(step, effort === step ? { result, endMs: world.clock.wallMs() } : {})
        return () => {
          Object.assign(effort, { state: 'open', unended })
          pass.change(step, effort === step ? { result: undefined, endMs: undefined } : {})
        }
      }
      const outcome = await branches.busy(journal.saveWith(data.request, change))
      if (outcome instanceof Error) throw reject(limitError(outcome))
      if (outcome) this.#count(result ?? '')
      if (outcome || (effort === step && record.state !== 'running')) return
      await pause(world, backoffMs(world.random, { minMs: 2, maxMs: 200 }, conflicts), branches.over.signal)
      branches.throwIfOver()
    }
    throw limitError(
      refusal('overloaded', `the transaction conflicted with other writers ${conflictsMax} times in a row`),
    )
  }

  async #call(task: Task, run: (context: RunningStep) => unknown): Promise<unknown> {
    const { world, branches, record, journal, attempts } = this.#pass
    const { step, effort, work, call } = task
    // The participants of a commit refuse late calls, so nothing waits for those.
    const attempt = new Attempt(world, isCommit(record) ? { timeoutMs: work.timeoutMs } : work)
    const deadline = this.#stopAtDeadline(task, attempt)
    const heart = this.#heart(task, attempt)
    const context: RunningStep = {
      key:
        effort === step || record.stepNonce === undefined
          ? stepKeyOf(record, step)
          : keyOf(record.nonce, step),
      attempt: effort.attempts,
      token: journal.job.fence.token,
      progress: valueIn(effort.progress),
      heartbeat: heart.beat,
      get signal() {
        return attempt.stopping.signal
      },
    }
    if (call !== undefined)
      call.stop = () => {
        const reason = new AlthingError(
          'aborted',
          'it lost a race: the step was cancelled, because another member of saga.race() finished first',
        )
        if (step.undo === undefined || this.#abandons(work)) attempt.abandon(reason)
        else attempt.stopping.abort(reason)
      }
    const name = effort === step ? 'althing.transactions.step' : 'althing.transactions.compensate'
    branches.onOver.add(attempt.end)
    branches.runningSteps += 1
    attempts.set(attempt, step)
    try {
      return await traceOperation({ name, subject: step.name }, () => attempt.run(() => run(context)))
    } finally {
      if (work.isRepeatable === true && attempt.stopping.fired !== undefined)
        this.#keepLateOutcome(step, attempt)
      if (effort.state === 'open') this.#pass.draws.record(step, effort)
      attempts.delete(attempt)
      deadline?.cancel()
      heart.stop()
      branches.runningSteps -= 1
      branches.onOver.delete(attempt.end)
    }
  }

  #abandons({ stopMs }: Work): boolean {
    return stopMs === 0 && sagaKeeps(this.#pass.record, 'step-stop')
  }

  /** The saga's timeout asks a step to stop. The rollback waits for it, within the step's own timeout. */
  #stopAtDeadline({ work }: Task, attempt: Attempt): Timer | undefined {
    const pass = this.#pass
    const leftMs = pass.deadlineMs - pass.world.clock.wallMs()
    if (leftMs >= work.timeoutMs) return undefined
    return pass.world.timers.after(Math.max(0, leftMs), () => {
      if (pass.record.isFinal === true) return
      const reason = new AlthingError('timeout', 'the workflow timed out', { retryable: false })
      pass.timeOut()
      if (work.isRepeatable === true && !isCommit(pass.record) && !this.#abandons(work))
        attempt.stopping.abort(reason)
      else attempt.end(reason)
    })
  }

  /** Stores the first heartbeat at once, and then at most one each second. That write also finds a cancellation. */
  #heart(
    { step, effort }: Task,
    attempt: Attempt,
  ): { readonly beat: RunningStep['heartbeat']; stop(): void } {
    const pass = this.#pass
    let resting: Timer | undefined
    let isDue = false
    const save = async (): Promise<void> => {
      isDue = false
      resting = pass.world.timers.after(heartbeatSaveMs, () => {
        resting = undefined
        if (isDue) void save()
      })
      pass.change(step)
      await pass.branches.save()
      if (effort === step && pass.record.state !== 'running' && !attempt.isOver)
        attempt.stopping.abort(
          new AlthingError('aborted', `the workflow is rolling back: ${pass.record.error}`),
        )
    }
    const beat = (progress?: unknown): void => {
      if (attempt.isOver) return
      attempt.beat()
      const textOf = sagaKeeps(pass.record, 'saga-limits') ? jsonText : textWithin
      if (progress !== undefined) effort.progress = textOf('progress', progress, valueBytesMax)
      isDue = true
      if (resting === undefined) void save()
    }
    return { beat, stop: () => resting?.cancel() }
  }

  /** Returns the number of failures that have used up an attempt. */
  #noteFailure({ step, effort }: Task, error: unknown): number {
    const { isUncounted, hold } = wishOf(error)
    if (hold !== undefined)
      warnOnce(
        'ALTHING_UNKNOWN_OPTION',
        'step hold',
        'retryAfter ignores hold in a workflow step; only that step waits',
      )
    // An operator's retry has reset the failures.
    if (effort.failures === 0) effort.uncounted = undefined
    // A participant may not postpone a commit for ever, since the others hold locks.
    if (isUncounted === true && step.isBranch !== true && !sagaKeeps(this.#pass.record, 'step-attempts'))
      effort.uncounted = (effort.uncounted ?? 0) + 1
    Object.assign(effort, this.#pass.failureOf(error), { failures: effort.failures + 1 })
    return effort.failures - (effort.uncounted ?? 0)
  }

  async #fail(task: Task, error: unknown): Promise<void> {
    const pass = this.#pass
    const { record, world } = pass
    const { step, effort, work } = task
    const { reason, delayMs = backoffMs(world.random, work.backoff ?? pauses, effort.failures) } =
      wishOf(error)
    const isRejected = reason === 'rejected'
    // An earlier attempt may have got through; a first one that says no has not.
    const isClean = isRejected && !isLimitError(error) && step.attempts === 1 && step.isBranch !== true
    const failures = this.#noteFailure(task, error)
    let mustSucceed =
      effort !== step || record.isFinal === true || (isLimitError(error) && pass.parksAtLimits)
    let isOver =
      isRejected || (mustSucceed ? failures >= this.#parkAfter : work.isSpent?.(step, failures) === true)
    if (isOver && !mustSucceed && !isClean && work.shutOut !== undefined) {
      const found = await this.#call(task, work.shutOut).catch(() => 'unknown')
      pass.branches.throwIfOver()
      if (typeof found === 'object') return this.#succeed(task, (found as { result: unknown }).result)
      if (found === 'unknown') [mustSucceed, isOver] = [true, failures >= this.#parkAfter]
      else step.isUncertain = false
    }
    const isStopped = effort === step && record.state !== 'running'
    if (
      work.isQuiet !== true &&
      !(isStopped && isAlthingError(error, 'aborted')) &&
      (mustSucceed || !isRejected)
    ) {
      const message = effort === step ? 'a workflow step failed' : 'a workflow compensation failed'
      pass.log(isOver ? 'error' : 'warn', message, error, { step: step.name, attempt: effort.attempts })
    }
    if (!isOver) effort.dueMs = world.clock.wallMs() + delayMs
    else if (!mustSucceed)
      pass.settle(step, 'failed', {
        cause: storedError(error),
        ...(isClean && { undo: undefined, isUncertain: false }),
      })
    else if (!isStopped) record.parked ??= `${step.name}: ${effort.error}`
  }
}

/** Nothing has committed yet, and another attempt could not help. */
export function resultOfTransaction(value: unknown): string {
  return textWithin('its result', value, payloadBytesMax)
}

function textWithin(field: string, value: unknown, bytesMax: number): string {
  try {
    return jsonText(field, value, bytesMax)
  } catch (error) {
    throw reject(limitError(error))
  }
}
