import { backoffMs } from '../../../core/base/backoff.ts'
import { AlthingError, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import { reject, wishOf } from '../../queues/job-errors.ts'
import { StoreChanges } from '../commit/store-ledger.ts'
import { jsonText } from '../json-text.ts'
import { Attempt } from './attempt.ts'
import type { Call } from './call.ts'
import type { Pass } from './pass.ts'
import type { RunningStep } from './saga.ts'
import {
  type Effort,
  keyOf,
  sagaKeeps,
  type StepRecord,
  stepKeyOf,
  valueBytesMax,
  valueIn,
} from './saga-record.ts'

/** A step, or its compensation. */
export interface Work {
  /** Gets `data` if the work is atomic. */
  readonly run: (context: RunningStep, data: StoreChanges) => unknown
  readonly timeoutMs: number
  readonly heartbeatMs?: number | undefined
  /** Whether it has failed for good. */
  readonly isSpent?: (step: StepRecord) => boolean
  readonly pauseMsMax?: number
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

  /** As {@link keepResult}, for a result that has come by mail. */
  keepText(step: StepRecord, text: string): void {
    this.keepResult(step, (bytesMax) => {
      if (Buffer.byteLength(text) <= bytesMax) return text
      throw refusal('too-large', `the results of a saga may have at most ${resultsBytesMax} bytes together`)
    })
  }

  /** Ends a step with its result as JSON. If that cannot be kept, the step fails or is parked. */
  keepResult(step: StepRecord, text: (bytesMax: number) => string): void {
    const pass = this.#pass
    const { history, record } = pass.journal
    try {
      const result = text(this.#room)
      history.resultBytes += Buffer.byteLength(result)
      pass.settle(step, 'done', { result, progress: undefined, dueMs: undefined })
    } catch (error) {
      // It has happened, so another attempt would do harm and no good.
      pass.change(step, pass.failureOf(error))
      if (record.isFinal === true) record.parked ??= `${step.name}: ${step.error}`
      else pass.settle(step, 'failed')
    }
  }

  get #room(): number {
    return Math.max(0, Math.min(valueBytesMax, resultsBytesMax - this.#pass.journal.history.resultBytes))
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
      if (!mayStart()) await branches.halt()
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
        if (effort.attempts === 1) pass.change(step, { undo: undefined })
        if (isOpen()) await branches.halt()
        return
      }
      await branches.busy(this.#attempt(task))
      if (record.parked !== undefined) await branches.halt()
    }
  }

  /** A stored start counts the attempt, has an interrupted step compensated, and proves that the record is still as it was read. */
  #mustStoreStart({ step, work }: Task): boolean {
    const { journal, branches } = this.#pass
    if (journal.job.attempt > 1) return true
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
        effort.unended = undefined
        pass.change(step)
        pass.branches.hasNews = true
      }
    }
  }

  #succeed({ step, effort }: Task, result: unknown): void {
    if (effort === step) this.keepResult(step, (bytesMax) => jsonText('its result', result, bytesMax))
    else effort.state = 'done'
  }

  async #commitAtomically(task: Task): Promise<void> {
    const pass = this.#pass
    const { journal, branches, world, record } = pass
    const { step, effort, work } = task
    for (let conflicts = 0; conflicts < conflictsMax; conflicts++) {
      const data = new StoreChanges(journal.parts.store)
      const value = await this.#call(task, (context) => work.run(context, data))
      const result = effort === step ? resultOfTransaction(value, this.#room) : undefined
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
      if (outcome instanceof Error) throw reject(outcome)
      if (outcome) journal.history.resultBytes += Buffer.byteLength(result ?? '')
      if (outcome || (effort === step && record.state !== 'running')) return
      await pause(world, backoffMs(world.random, { minMs: 2, maxMs: 200 }, conflicts), branches.over.signal)
      branches.throwIfOver()
    }
    throw refusal('overloaded', `the keys that it read were changed by others ${conflictsMax} times in a row`)
  }

  async #call(task: Task, run: (context: RunningStep) => unknown): Promise<unknown> {
    const { world, branches, record, journal, deadlineMs } = this.#pass
    const { step, effort, work, call } = task
    const timeoutMs = Math.max(0, Math.min(work.timeoutMs, deadlineMs - world.clock.wallMs()))
    const attempt = new Attempt(world, timeoutMs, work.heartbeatMs)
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
    if (call !== undefined) call.stop = () => attempt.end(new AlthingError('aborted', 'it lost a race'))
    const name = effort === step ? 'althing.transactions.step' : 'althing.transactions.compensate'
    branches.onOver.add(attempt.end)
    branches.runningSteps += 1
    try {
      return await traceOperation({ name, subject: step.name }, () => attempt.run(() => run(context)))
    } finally {
      heart.stop()
      branches.runningSteps -= 1
      branches.onOver.delete(attempt.end)
    }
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
        attempt.stopping.abort(new AlthingError('aborted', `its saga is rolled back: ${pass.record.error}`))
    }
    const beat = (progress?: unknown): void => {
      if (attempt.isOver) return
      attempt.beat()
      if (progress !== undefined) effort.progress = jsonText('progress', progress, valueBytesMax)
      isDue = true
      if (resting === undefined) void save()
    }
    return { beat, stop: () => resting?.cancel() }
  }

  async #fail(task: Task, error: unknown): Promise<void> {
    const pass = this.#pass
    const { record, world } = pass
    const { step, effort, work } = task
    const range = { ...pauses, maxMs: work.pauseMsMax ?? pauses.maxMs }
    const { reason, delayMs = backoffMs(world.random, range, effort.failures) } = wishOf(error)
    const isRejected = reason === 'rejected'
    // An earlier attempt may have got through; a first one that says no has not.
    const isClean = isRejected && step.attempts === 1 && step.isBranch !== true
    Object.assign(effort, pass.failureOf(error), { failures: effort.failures + 1 })
    let mustSucceed = effort !== step || record.isFinal === true
    let isOver =
      isRejected || (mustSucceed ? effort.failures >= this.#parkAfter : work.isSpent?.(step) === true)
    if (isOver && !mustSucceed && !isClean && work.shutOut !== undefined) {
      const found = await this.#call(task, work.shutOut).catch(() => 'unknown')
      pass.branches.throwIfOver()
      if (typeof found === 'object') return this.#succeed(task, (found as { result: unknown }).result)
      if (found === 'unknown') [mustSucceed, isOver] = [true, effort.failures >= this.#parkAfter]
    }
    const isStopped = effort === step && record.state !== 'running'
    if (
      work.isQuiet !== true &&
      !(isStopped && isAlthingError(error, 'aborted')) &&
      (mustSucceed || !isRejected)
    ) {
      const message = effort === step ? 'a step of a saga failed' : 'a compensation of a saga failed'
      pass.log(isOver ? 'error' : 'warn', message, error, { step: step.name, attempt: effort.attempts })
    }
    if (!isOver) effort.dueMs = world.clock.wallMs() + delayMs
    else if (!mustSucceed) pass.settle(step, 'failed', isClean ? { undo: undefined } : {})
    else if (!isStopped) record.parked ??= `${step.name}: ${effort.error}`
  }
}

/** Nothing has committed yet, and another attempt could not help. */
export function resultOfTransaction(value: unknown, bytesMax = valueBytesMax): string {
  try {
    return jsonText('its result', value, bytesMax)
  } catch (error) {
    throw reject(error as Error)
  }
}
