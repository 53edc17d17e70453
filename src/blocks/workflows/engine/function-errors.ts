// Decides what an error of a workflow's function does to its run. There are three cases:
// - It follows directly on an update: only that update fails, and the function is replayed without it.
// - It may be a bug: the run is suspended. It shows as parked, and is replayed until a deploy fixes the code.
// - It is a decision, such as `reject` or an uncaught failure of a step: the run fails, and rolls back.
import { type AlthingError, isAlthingError } from '../../../core/contracts/errors.ts'
import { retryHintOf } from '../../../core/retries/retry-errors.ts'
import { storedError } from '../../../core/retries/stored-error.ts'
import { isBug, isMistake } from '../model/bugs.ts'
import { isWorkflow } from '../model/run-record.ts'
import { updateIdIn } from '../model/values.ts'
import type { Components } from './components.ts'
import { isUsed } from './promise-interest.ts'
import { isStepFailure } from './unawaited-failures.ts'
import { MissingVersion } from './versions.ts'

type Deps = Pick<
  Components,
  'journal' | 'replay' | 'outcomes' | 'pass' | 'task' | 'turns' | 'state' | 'failures' | 'facts'
>

export class RefusedInput extends Error {}

const parkedMessages = {
  mismatch: 'a workflow is parked because its code does not match its history',
  input: 'a workflow is parked because its schema refuses its stored input',
  facts: 'a workflow is parked because its code now computes other values than it has sent',
  version: 'a workflow is parked because no worker has its version',
  token: 'a workflow is parked because its token has had no answer for 7 days',
  bug: 'a workflow is parked by an error in its code; deploy a fix to resume it',
}

export class FunctionErrors {
  readonly #deps: Deps
  #logMisfit: (() => void) | undefined

  constructor(deps: Deps) {
    this.#deps = deps
  }

  handle(error: unknown): void {
    if (!this.#refuseUpdate(error)) this.#suspendOrFail(error)
  }

  /** The error of an async helper that the function never awaited counts as its own. */
  handleUnawaited(): void {
    const { record, lifecycle } = this.#deps.journal
    const unawaited = record.quirks?.ignoresUnawaitedErrors ? undefined : this.#deps.turns.unawaited
    if (unawaited !== undefined && lifecycle.phase === 'running') this.#suspendOrFail(unawaited.error)
  }

  /** For a function that has ended well. A declined step whose error it has ignored stays unresolved. */
  markIgnoredRefusals(): void {
    const { journal, outcomes, turns } = this.#deps
    for (const { step, promise, error } of outcomes.refusals)
      if (!isUsed(promise) || turns.hasIgnored(error)) journal.lifecycle.noteStep(step, { isAbandoned: true })
  }

  /** Suspends the run because its code does not match its history. */
  handleMismatch(mismatch: string): void {
    const { journal, replay, failures } = this.#deps
    const error = new Error(mismatch)
    const { gap } = replay
    // A step that the code asks for in place of a recorded one may be that step, under a new name.
    const isSkipUnsafe = gap?.added.length !== 0 || undefined
    journal.lifecycle.suspend(failures.describe(error).error, { isMismatch: true, gap, isSkipUnsafe })
    this.#logSuspension('mismatch', error)
  }

  /** Suspends the run because the replay has changed facts. The values may be personal data, so they are not logged. */
  handleChangedFacts(problem: string): void {
    const { journal, facts } = this.#deps
    const changedFacts = facts.changes.map(({ subject, digest }) => [subject, digest] as const)
    const subjects = changedFacts.map(([subject]) => subject).join('; ')
    journal.lifecycle.suspend(problem, { changedFacts })
    this.#logSuspension('facts', `the replay changes ${subjects}. The run's status has the values`)
  }

  /** Whether this error of an update's handler is its answer, as a `reject` or the failure of a step is. */
  isRefusal(error: unknown): boolean {
    return !isBug(error, { isReplaying: false, followsVerdict: this.#followsVerdict(error) })
  }

  /** True if the function has stopped within its history, or at its input. Another worker's code may fit the run. */
  get hasMisfit(): boolean {
    return this.#logMisfit !== undefined
  }

  /** Call it once no other worker has taken the run. */
  logMisfit(): void {
    this.#logMisfit?.()
    this.#logMisfit = undefined
  }

  /** The signal or update that the function has just got, if that can be taken back. */
  get #revocableMessage(): Components['outcomes']['lastMessage'] {
    const { lifecycle } = this.#deps.journal
    const last = lifecycle.phase === 'running' ? this.#deps.outcomes.lastMessage : undefined
    return last && lifecycle.mayWaitAgain(last.step) ? last : undefined
  }

  #refuseUpdate(error: unknown): boolean {
    const { journal, task, pass, state, failures } = this.#deps
    const last = this.#revocableMessage
    const updateId = updateIdIn(last?.step.result)
    if (last === undefined || updateId === undefined || isStepError(error) || isRejection(error)) return false
    failures.log('error', 'a workflow refused an update that made it throw', error, { step: last.step.name })
    journal.inbox.reply(updateId, { error: storedError(error) }, journal.record.retention.keepMs)
    journal.lifecycle.waitAgain(last.step)
    state.restore(last.stateBefore)
    pass.requestReplay(this)
    task.yield()
    return true
  }

  #suspendOrFail(error: unknown): void {
    const { journal, replay, outcomes, failures, facts, state } = this.#deps
    if (error instanceof RefusedInput) {
      journal.lifecycle.suspend(failures.describe(error).error, { isOfInput: true })
      return this.#logSuspension('input', error)
    }
    if (error instanceof MissingVersion) {
      journal.lifecycle.suspend(error.message, {})
      return this.#logSuspension('version', error.message)
    }
    const isRunning = journal.record.status.state === 'running'
    const isReplaying = isRunning && !outcomes.hasAdvanced && replay.isBehind
    const followsVerdict = !isRunning || this.#followsVerdict(error)
    // Changed code must not roll a run back for what it has already passed. The run parks with that difference.
    const contradictsHistory =
      (isReplaying && !replay.hasCaughtUp) || facts.changes.length > 0 || state.hasChanged
    if (isBug(error, { isReplaying, followsVerdict })) this.#suspendForBug(error)
    else if (contradictsHistory) return
    else if (isRunning && isStepError(error)) this.#failAtStep(error)
    else if (isRunning) {
      if (!isRejection(error)) failures.log('error', 'a workflow function threw an error', error)
      journal.lifecycle.failFunction({ ...failures.describe(error), cause: storedError(error) })
    }
  }

  #followsVerdict(error: unknown): boolean {
    return this.#deps.outcomes.hasNewFailure || isStepFailure(error) || this.#deps.pass.isVerdict(error)
  }

  #suspendForBug(error: unknown): void {
    const { journal, replay, failures } = this.#deps
    const { error: text, stack } = failures.describe(error)
    const mayBeIntended = !isMistake(error) && !replay.isBehind
    const rejectAdvice = mayBeIntended ? '. To roll the run back instead, throw reject(error)' : ''
    const wait = this.#revocableMessage?.step
    const signalWait = updateIdIn(wait?.result) === undefined ? wait?.name : undefined
    const skipAdvice = signalWait ? `. If the signal "${signalWait}" was malformed, skip drops it` : ''
    const isPastWait = replay.isPastWaitError(error) || undefined
    const expiredWait =
      isStepError(error) && error.code === 'timeout' ? String(error.details?.['step']) : undefined
    journal.lifecycle.suspend(text + rejectAdvice + skipAdvice, {
      stack,
      isPastWait,
      signalWait,
      expiredWait,
    })
    this.#logSuspension(expiredWait === undefined ? 'bug' : 'token', error)
  }

  #logSuspension(cause: keyof typeof parkedMessages, error: unknown): void {
    const { journal, replay, failures } = this.#deps
    const isRepeat = journal.record.status.bug?.text === journal.lifecycle.earlierBug?.text
    const log = (): void => {
      if (!isRepeat) failures.log('error', parkedMessages[cause], error)
    }
    if ((cause !== 'bug' && cause !== 'token') || !replay.hasCaughtUp) this.#logMisfit = log
    else log()
  }

  /** The function has not caught a step's failure. Some steps are then retried, and the function is replayed. */
  #failAtStep(error: AlthingError): void {
    const { journal, task, failures } = this.#deps
    const { lifecycle } = journal
    const name = String(error.details?.['step'])
    const isRetried = lifecycle.retryUncaught(name)
    if (!isRetried || this.#showsAsParked(name)) this.#logUncaught(name)
    if (isRetried) return task.yield()
    const cause = storedError(error.cause ?? error)
    lifecycle.failFunction({ error: failures.describe(error).error, stack: undefined, cause }, name)
  }

  #showsAsParked(name: string): boolean {
    const { record, history } = this.#deps.journal
    return record.status.isFinal === true || history.get(name)?.isOverdue === true
  }

  /** Only for ordinary steps. A child logs its own failure, and a wait's timeout is the code's decision. */
  #logUncaught(name: string): void {
    const { record, history } = this.#deps.journal
    const step = history.get(name)
    if (!isWorkflow(record) || step?.kind !== 'step') return
    if (step.isDeclined === true && !this.#showsAsParked(name)) return
    const error = Object.assign(new Error(step.error), { stack: step.stack })
    this.#deps.failures.log('error', 'a workflow did not catch the failure of a step', error, { step: name })
  }
}

/** True for the error that a failed step, wait or child gives to the function. */
function isStepError(error: unknown): error is AlthingError {
  return isAlthingError(error) && error.details?.['step'] !== undefined
}

function isRejection(error: unknown): boolean {
  return retryHintOf(error).reason === 'rejected'
}
