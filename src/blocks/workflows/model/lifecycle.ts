// Every change of a workflow's record. Each method is an event. This module does no I/O: `Journal` stores the result.
//
//   workflow    suspended <-> running -> completed          step, or its     open -> done
//                  parked <-> running -> compensating       compensation     open -> open, with a due time
//         rollback-parked <-> compensating -> aborted                        open -> failed (never a compensation)
import type { World } from '../../../core/contracts/world.ts'
import type { FailureDecision } from './after-failure.ts'
import type { History } from './history.ts'
import { discardedOf, remnantsOf } from './remnants.ts'
import { keepMsAfter, retentionUnder } from './retention.ts'
import {
  type Attempts,
  type Child,
  expectedRange,
  isWorkflow,
  keySuffixOf,
  type ResumeChoices,
  type RunEnd,
  type RunRecord,
  type RunUpdate,
  sizeAdvice,
  stepNonceOf,
  type StepRecord,
  unanchored,
  updatedGroups,
} from './run-record.ts'
import { alarmingOf, mayHaveEffect } from './unresolved.ts'
import {
  type Bug,
  type EndedStatus,
  isOpen,
  type OpenStatus,
  reasonTexts,
  type RollbackReason,
  type RunStatus,
  type TerminationReason,
} from './run-status.ts'
import { dueWork, parkedStep, suspendingBug } from './parked-work.ts'
import { publishedState } from './facts.ts'
import { startTagsOf } from './run-tags.ts'

/** A run's state in more detail. A `suspended` run has a bug and retries by itself. A parked one awaits an operator. */
export type Phase = RunStatus['state'] | 'suspended' | 'parked' | 'rollback-parked'
export type Failure = Pick<StepRecord, 'error' | 'stack' | 'cause'>

/** `atMs` is when the attempt began. */
export type AttemptFailure = Failure & { readonly atMs: number }

/** The fields on which no transition depends. */
type Notes = Pick<RunUpdate, 'input' | 'dispatch' | 'signals' | 'output' | 'effects'> & {
  readonly replay?: Pick<RunRecord['replay'], 'patches'>
}
type RollbackDetail = Pick<RunStatus, 'stack' | 'cause' | 'culprit'>
type Ending =
  | { readonly state: 'completed' | 'aborted'; readonly result?: string | undefined }
  | { readonly state: 'terminated'; readonly reason: TerminationReason; readonly error: string }
type StepNotes =
  | 'overruns'
  | 'landmark'
  | 'error'
  | 'isOverdue'
  | 'failedAt'
  | 'progress'
  | 'draws'
  | 'drawn'
  | 'order'
  | 'result'
  | 'isAbandoned'
  | 'isBranch'
  | 'isUnused'
  | 'isDeclined'
  | 'isHandled'
  | 'isOvertaken'
  | 'sentId'
  | 'sent'
  | 'lateSignal'

export type StepTraits = Pick<
  StepRecord,
  | 'isBranch'
  | 'isInternal'
  | 'effect'
  | 'key'
  | 'isSql'
  | 'lock'
  | 'token'
  | 'drawn'
  | 'within'
  | 'isLate'
  | 'handles'
  | 'keyName'
  | 'role'
  | 'sent'
>

const maxResultsBytes = 32 * 1024 * 1024
const resultsTooLarge = `the step results of one run may total at most ${maxResultsBytes} bytes`
const maxTries = 5
const maxAccepted = 100
/** The most steps that one repair reopens, since its changes must fit into one commit. */
const maxReopened = 64
const maxTryErrorChars = 100
export const noAttempts = (): Attempts => ({ state: 'open', attempts: 0, failures: 0 })

export function phaseOf({ status }: RunRecord): Phase {
  const { state, parked } = status
  if (state === 'compensating' && parked !== undefined) return 'rollback-parked'
  if (state === 'running' && parked !== undefined) return 'parked'
  return suspendingBug(status) === undefined ? state : 'suspended'
}

/** Gives an open step and its compensation their attempts back, and makes them due now. */
export function resetFailures(step: StepRecord): void {
  for (const work of [step, step.undo])
    if (work?.state === 'open' && work.failures > 0)
      Object.assign(work, {
        failures: 0,
        dueMs: undefined,
        refusedSinceMs: undefined,
        isOverdue: undefined,
        isParked: undefined,
        retryAtMs: undefined,
      })
}

/** Changes one run's record. A parameter `work` is either the step itself or its compensation, `step.undo`. */
export class Lifecycle {
  /** True while an outcome is not stored yet. Usually it is saved together with the next step's start. */
  hasUnsavedChanges = false
  /** The bug that had suspended the run before this replay. */
  earlierBug: Bug | undefined
  readonly #history: History
  readonly #record: RunRecord
  readonly #world: Pick<World, 'clock'>

  constructor(history: History, world: Pick<World, 'clock'>) {
    this.#history = history
    this.#record = history.record
    this.#world = world
  }

  get phase(): Phase {
    return phaseOf(this.#record)
  }

  get #nowMs(): number {
    return this.#world.clock.wallMs()
  }

  /** A worker begins to call the function from its start. `keepMs` is the `keepFor` of that worker's definition. */
  replay(keepMs?: number): void {
    const record = this.#record
    const { steps } = record
    // Quirks keep the behaviour of the older release that stored the steps, so a run without steps needs none.
    if (steps.length === 0) record.quirks = undefined
    if (record.replay.checkedFrom === undefined || record.quirks?.matchesStepsByName)
      record.replay = { ...record.replay, checkedFrom: steps.length }
    record.retention = retentionUnder(record, keepMs)
    this.earlierBug = record.status.bug
    if (this.earlierBug !== undefined) this.#setTrouble({ bug: undefined })
  }

  /** Sets fields that do not affect the run's state. */
  note(update: Notes): void {
    Object.assign(this.#record, updatedGroups(this.#record, update))
  }

  /** The first worker gives the run its version. That is stored before any step runs. */
  adoptVersion(version: number): void {
    this.#record.code = { ...this.#record.code, version }
    this.hasUnsavedChanges = true
  }

  /** The function has called `setState`. An unchanged state keeps its anchor, if it has one. */
  publish(state: string | undefined, stateAt: number): void {
    const { output } = this.#record
    if (state === output.state && (output.stateAt ?? unanchored) !== unanchored) return
    this.hasUnsavedChanges ||= state !== output.state
    this.note({ output: { state, stateAt } })
  }

  /** The function has called `setTags`. Stores see a change by the identity of `tags`. */
  setTags(own: readonly string[]): void {
    const record = this.#record
    const atStart = startTagsOf(record)
    const tags = [...new Set([...atStart, ...own])]
    if (!isOpen(record.status) || JSON.stringify(tags) === JSON.stringify(record.tags ?? [])) return
    record.tags = tags.length === 0 ? undefined : tags
    this.note({ output: { ownTags: tags.length - atStart.length } })
    this.hasUnsavedChanges = true
  }

  passPointOfNoReturn(): void {
    const record = this.#record
    if (record.status.state !== 'running') return
    record.status = { ...record.status, isFinal: true }
    record.replay = { ...record.replay, finalAt: record.steps.length }
  }

  /** Begins the rollback of a running workflow. A later call does not change the reason. */
  rollBack(reason: keyof typeof reasonTexts): void
  rollBack(reason: 'failed', error: string, detail?: RollbackDetail): void
  rollBack(
    reason: RollbackReason,
    error: string = reasonTexts[reason as keyof typeof reasonTexts],
    detail?: RollbackDetail,
  ): void {
    const record = this.#record
    const { status } = record
    if (status.state !== 'running') return
    if (status.isFinal === true) record.replay = { ...record.replay, finalAt: record.replay.finalAt ?? 0 }
    record.status = {
      ...status,
      ...detail,
      state: 'compensating',
      reason,
      error,
      isFinal: false,
      parked: undefined,
    }
  }

  /** Stops the run until an operator acts. A later call does not change the reason. */
  park(reason = '', step?: StepRecord): void {
    if (this.#record.status.parked !== undefined) return
    const text = step === undefined ? reason : `${step.name}: ${reason}`
    this.#setTrouble({ parked: { text, step: step?.name } })
  }

  suspend(text: string, detail: Omit<Bug, 'text' | 'passes'>): void {
    this.#setTrouble({ bug: { text, passes: (this.earlierBug?.passes ?? 0) + 1, ...detail } })
  }

  /** The function has thrown, and not because of a bug. `culprit` names the step whose failure it passed on, if any. */
  failFunction({ error = '', stack, cause }: Failure, culprit?: string): void {
    const { isFinal, parked } = this.#record.status
    if (isFinal !== true) return this.rollBack('failed', error, { stack, cause, culprit })
    // The function may have put a step's failure into its own words.
    this.#setTrouble({
      stack,
      parked: parked ?? { text: error, step: culprit ?? this.#lastFailures()[0]?.name },
    })
  }

  #setTrouble(fields: Pick<OpenStatus, 'parked' | 'bug' | 'stack'>): void {
    const { status } = this.#record
    if (isOpen(status)) this.#record.status = { ...status, ...fields }
  }

  /** The function did not catch this step's failure. Returns true if the step is retried, which needs a new replay. */
  retryUncaught(culprit: string): boolean {
    const failed = this.#lastFailures(culprit).filter(({ retryAtMs }) => retryAtMs !== undefined)
    if (this.phase !== 'running' || !failed.some(({ name }) => name === culprit)) return false
    for (const step of failed) {
      this.#forgetOutcome(step)
      this.#change(step, { dueMs: step.retryAtMs, isOverdue: this.#record.status.isFinal || step.isOverdue })
    }
    return true
  }

  /** The failed steps that the function did not get past, from the culprit's failure on. */
  #lastFailures(culprit = ''): StepRecord[] {
    const { steps } = this.#record
    if (!isWorkflow(this.#record)) return []
    const first = this.#history.get(culprit)?.order ?? 0
    return steps.filter(({ kind, state, isLost, order, failedAt }) => {
      const endedBeforeCulprit = order !== undefined && order < first
      const hasLaterSteps = failedAt !== undefined && failedAt < steps.length
      return kind === 'step' && state === 'failed' && !isLost && !endedBeforeCulprit && !hasLaterSteps
    })
  }

  /** Returns what the run's end changes. The record stays open, since a cancellation may overtake that commit. */
  end(ending: Ending): RunEnd {
    const status = this.#endedStatus(ending)
    return { status, keepMs: keepMsAfter(this.#record, status) }
  }

  #endedStatus(ending: Ending): EndedStatus {
    const { status } = this.#record
    const hasUnresolved = alarmingOf(this.#record, ending.state).length > 0 || undefined
    const end = { endMs: this.#nowMs, hasUnresolved, parked: undefined }
    if (ending.state === 'completed')
      return {
        state: 'completed',
        result: ending.result,
        isFinal: status.isFinal,
        stack: status.stack,
        ...end,
      }
    if (ending.state === 'terminated' && isOpen(status)) return { ...status, ...ending, ...end }
    if (status.state === 'compensating') return { ...status, state: 'aborted', ...end }
    throw new Error(`a run that is ${status.state} cannot end as ${ending.state}`)
  }

  /** Adds a step that the function calls for the first time. */
  schedule(name: string, kind: StepRecord['kind'], traits: StepTraits, atMs = this.#nowMs): StepRecord {
    const queue = this.#record.kind === 'choreography' ? this.#record.dispatch.queue : undefined
    const index = this.#record.steps.length
    // After a resume, keys derive from the first nonce, since a first step may have run without a stored start.
    const nonce = this.#record.repair.resumed?.nonce ?? this.#record.identity.keyNonce
    const key = nonce && nonce + keySuffixOf({ name, keyName: traits.keyName })
    return this.#history.add({ name, kind, index, atMs, key, ...noAttempts(), queue, ...traits })
  }

  /** Counts one attempt, because the process that started the run may have run this step without storing that. */
  assumeAttempt(step: StepRecord): void {
    if (step.attempts === 0) this.#change(step, { attempts: 1, unended: 1, isUncertain: true })
  }

  /** The code has a compensation for this step. A deploy may have added it after the step ran. */
  declareCompensation(step: StepRecord): void {
    if (step.hasCompensation === true || step.child?.isJoined === true) return
    if (step.kind === 'child') this.#change(step, { hasCompensation: true })
    const mayRun = step.state === 'open' && this.#record.status.state === 'running'
    const isNeeded = step.kind === 'child' ? step.result !== undefined : mayRun || mayHaveEffect(step)
    if (step.undo === undefined && isNeeded) this.#change(step, { undo: noAttempts() })
  }

  /** The step turns out to need no compensation. */
  waiveCompensation(step: StepRecord): void {
    const hasUndoneItself = step.child !== undefined && step.result === undefined
    this.#change(step, { undo: hasUndoneItself ? { ...noAttempts(), state: 'done' } : undefined })
  }

  startTimer(step: StepRecord, forMs: number | undefined): void {
    if (forMs === undefined || step.dueMs !== undefined) return
    this.#change(step, { dueMs: step.atMs + forMs })
    this.hasUnsavedChanges = true
  }

  /** Counts a new attempt. Returns a function that takes this back, in case the attempt must not run after all. */
  startAttempt(step: StepRecord, work: Attempts, isAtomic = false): () => void {
    const record = this.#record
    const { attempts, unended, isUncertain, tries } = step
    if (work === step) {
      if (tries) step.tries = [...tries, { atMs: this.#nowMs }].slice(-maxTries)
      step.isUncertain = !isAtomic
    } else if (work.attempts === 0 && step.isBranch !== true && record.quirks?.sharesUndoKeys !== true) {
      // Compensations get their own keys from a new nonce. One that has begun keeps its key: it may have taken effect.
      const { nonce, keyNonce = nonce, stepNonce } = record.identity
      if (stepNonce === undefined)
        record.identity = { ...record.identity, stepNonce: nonce, nonce: `undo-${keyNonce}` }
    }
    work.attempts += 1
    work.isParked &&= undefined
    this.#change(step, { unended: (work.unended ?? 0) + 1, dueMs: undefined }, work)
    return () => {
      this.#change(step, {
        attempts,
        unended,
        isUncertain,
        tries,
        undo: attempts === 0 ? undefined : step.undo,
      })
    }
  }

  /** Records a fact that leaves the step's state as it is. */
  noteStep(step: StepRecord, fields: Pick<StepRecord, StepNotes>, work?: Attempts): void {
    this.#change(step, fields, work)
  }

  /**
   * The running attempt has stored progress, so it neither hangs nor keeps killing its process. Both counts begin
   * again. Returns true if that changes the record.
   */
  noteProgress(step: StepRecord, work: Attempts): boolean {
    // `unended` includes this attempt. One more is kept, which says that an earlier one was interrupted.
    const unended = Math.min(work.unended ?? 1, 2)
    if (work.overruns === undefined && work.unended === unended) return false
    this.#change(step, { overruns: undefined, unended }, work)
    return true
  }

  /** Notes that no attempt is in flight any more. `unended` counts attempts that began and reported no outcome. */
  endAttempt(step: StepRecord, work: Attempts, isRepeatable = false): void {
    if (work.unended === undefined) return
    // A success settles an interrupted attempt too, since both have one idempotency key.
    if (isRepeatable && work.unended > 1 && step.state !== 'done') step.isAbandoned = true
    this.#change(step, { unended: undefined }, work)
    this.hasUnsavedChanges = true
  }

  /** Applies what `decideAfterFailure` has decided. */
  failAttempt(step: StepRecord, work: Attempts, failure: AttemptFailure, decision: FailureDecision): void {
    const { error, stack, cause, atMs } = failure
    const { action, retryAtMs } = decision
    this.#change(step, { refusedSinceMs: decision.refusedSinceMs, error, stack }, work)
    if (action === 'check-commit') return
    const attempt = { atMs, endMs: this.#nowMs, error: error?.slice(0, maxTryErrorChars) }
    if (work === step) step.tries = [...(step.tries ?? []).slice(0, -1), attempt]
    work.failures += 1
    work.uncounted = decision.uncounted || undefined
    if (decision.isOverdue) work.isOverdue = true
    if (decision.isExhausted) this.#record.repair = { ...this.#record.repair, hasExhaustedStep: true }
    if (action === 'retry' || action === 'retry-slowly') work.dueMs = retryAtMs
    // Other compensations may still go on, so `Compensations` parks the run once none can.
    const parksAlone = action === 'park' && work !== step && isWorkflow(this.#record)
    if (parksAlone) this.#change(step, { isOverdue: true, isParked: true }, work)
    else if (action === 'park') this.park(error, step)
    if (action !== 'fail' && action !== 'fail-if-caught') return
    if (decision.isCertain) step.isUncertain = false
    if (decision.hadNoEffect) step.undo = undefined
    this.#change(step, { isDeclined: decision.isDeclined || undefined, retryAtMs })
    this.fail(step, { cause })
  }

  /**
   * Marks the work as done. Returns a function that takes this back, in case the store refuses the commit. A result
   * that exceeds the run's size limit is kept, since the step has happened, but it parks the run.
   */
  complete(step: StepRecord, result?: string, work: Attempts = step): () => void {
    const { unended } = work
    const { state, parked } = this.#record.status
    const bytes = Buffer.byteLength(result ?? '')
    const isOverfull = bytes > 0 && this.#history.resultBytes + bytes > maxResultsBytes
    const parks = isOverfull && state === 'running' && parked === undefined
    if (parks)
      this.#setTrouble({
        parked: { text: `${resultsTooLarge}; ${sizeAdvice(this.#record)}`, isOverfull: true },
      })
    this.#history.resultBytes += bytes
    this.#change(step, { state: 'done', unended: undefined, progress: undefined, dueMs: undefined }, work)
    if (work === step) this.#change(step, { result, endMs: this.#nowMs, isUncertain: undefined })
    this.hasUnsavedChanges = true
    return () => {
      if (parks) this.#setTrouble({ parked: undefined })
      this.#history.resultBytes -= bytes
      this.#change(step, { state: 'open', unended }, work)
      if (work === step) this.#change(step, { result: undefined, endMs: undefined, isUncertain: false })
    }
  }

  fail(step: StepRecord, failure: Failure): void {
    this.#change(step, { ...failure, state: 'failed', endMs: this.#nowMs })
    this.hasUnsavedChanges = true
  }

  /** The step has exceeded a limit of Althing, or misused its API. That parks a running workflow. */
  refuse(step: StepRecord, failure: Failure): void {
    if (this.#record.status.state !== 'running') return this.fail(step, failure)
    this.#change(step, failure)
    this.park(failure.error, step)
  }

  loseRace(step: StepRecord): void {
    if (step.state === 'done' && step.isUnused !== true) this.#change(step, { isUnused: true })
    if (step.state !== 'open') return
    this.#change(step, { isLost: true, dueMs: undefined, undo: step.attempts === 0 ? undefined : step.undo })
    this.fail(step, { error: 'it lost a race' })
  }

  /** Whether this wait's message can be taken back: its only effect was that sleeps and waits lost a race to it. */
  mayWaitAgain(wait: StepRecord): boolean {
    if (this.#record.status.state !== 'running' || wait.state !== 'done' || wait.token !== undefined)
      return false
    return this.#endedAfter(wait).every(({ kind, isLost, isUnused, order }) =>
      isLost ? kind === 'sleep' || kind === 'wait' : order === undefined && !isUnused,
    )
  }

  /** Reopens the wait, and the losers of its race, as if its message had never come. Timers keep their due times. */
  waitAgain(wait: StepRecord): void {
    // A handler has no open wait. Its step keeps its place, and a replay passes over it.
    if (wait.handles !== undefined)
      return this.#change(wait, { state: 'failed', isLost: true, result: undefined })
    for (const step of [wait, ...this.#endedAfter(wait).filter(({ isLost }) => isLost)]) {
      this.#change(step, { state: 'open' })
      for (const field of ['result', 'order', 'endMs', 'error', 'isLost'] as const) step[field] = undefined
    }
  }

  #endedAfter(wait: StepRecord): StepRecord[] {
    const waitOrder = wait.order
    if (waitOrder === undefined) return []
    return this.#record.steps.filter(
      ({ state, order }) => state !== 'open' && (order === undefined || order > waitOrder),
    )
  }

  linkChild(step: StepRecord, path: string, mail: string): void {
    step.attempts += 1
    this.#change(step, { child: { path, mail, state: 'new' }, undo: noAttempts() })
  }

  /** Updates the state of a step's child, unless that child has ended. */
  moveChild(step: StepRecord, to: Pick<Child, 'state' | 'rollsBack'>): void {
    if (step.child && step.child.state !== 'ended') this.#change(step, { child: { ...step.child, ...to } })
  }

  /** The step takes the outcome of an ended run that something else had started under the child's id. */
  joinChild(step: StepRecord): void {
    const child = step.child && ({ ...step.child, state: 'ended', rollsBack: true, isJoined: true } as const)
    this.#change(step, { child, undo: undefined })
  }

  /** The child was rolled back, or could not start. */
  failChild(step: StepRecord, failure: Failure): void {
    this.#change(step, { undo: undefined, child: step.child?.state === 'new' ? undefined : step.child })
    this.fail(step, failure)
  }

  /** An operator retries all failing work now. A failed child starts over, unless a resume passes its `choices`. */
  retry(choices?: ResumeChoices): void {
    const record = this.#record
    if (choices !== undefined) record.repair = { ...record.repair, choices }
    const parked = parkedStep(record)
    if (parked !== undefined && dueWork(record, parked)?.state === 'failed') {
      const { child } = parked
      for (const step of new Set([parked, ...this.#lastFailures(parked.name).slice(0, maxReopened)]))
        this.#reopen(step)
      if (choices && child) this.linkChild(parked, child.path, child.mail)
    }
    // Thousands of failing steps would not fit in one commit, so the save says `isRetried` instead of naming them.
    record.steps.forEach(resetFailures)
    this.#unpark()
  }

  /**
   * An operator marks a step as done, or without one, skips the run's bug. Returns false if there is nothing to skip,
   * and `interrupt` if an attempt of the step may still be running.
   */
  skip(result: string, step = parkedStep(this.#record)): boolean | 'interrupt' {
    const work = step && dueWork(this.#record, step)
    if (step === undefined) {
      if (!this.#skipBug()) return false
      this.#setTrouble({ bug: undefined })
    } else {
      if (work === undefined || (work.state !== 'open' && step !== parkedStep(this.#record))) return false
      if (work.state === 'failed') this.#reopen(step)
      if (work === step) this.moveChild(step, { state: 'ended' })
      this.#change(step, { state: 'done', ...(work === step && { result, endMs: this.#nowMs }) }, work)
    }
    this.#unpark()
    return work?.unended === undefined ? true : 'interrupt'
  }

  /** Answers the expired `token` for which the run is suspended. Returns false if the run has gone past it. */
  answerLate(token: string, result: string): boolean {
    const { status, steps } = this.#record
    const wait = this.#history.get(status.bug?.expiredWait ?? '')
    if (status.state !== 'running' || wait?.token !== token || wait.failedAt !== steps.length) return false
    this.#reopen(wait)
    this.#change(wait, { state: 'done', result, endMs: this.#nowMs })
    this.#setTrouble({ bug: undefined })
    return true
  }

  /** An operator lets the run go on with the changed facts that suspend it. Returns false if there are none. */
  accept(): boolean {
    const record = this.#record
    const changed = record.status.bug?.changedFacts
    if (changed === undefined) return false
    const added = changed.filter(([subject]) => !subject.endsWith(publishedState))
    // The next replay publishes its own state, which is a fact from then on.
    if (added.length < changed.length) this.note({ output: { stateAt: unanchored } })
    const accepted = [...new Map([...(record.code.accepted ?? []), ...added])]
    record.code = { ...record.code, accepted: accepted.slice(-maxAccepted) }
    this.#setTrouble({ bug: undefined })
    this.note({ dispatch: { timerMs: undefined } })
    return true
  }

  /** Removes the cause of the bug that suspends the run. Returns false if only a change of the code can do that. */
  #skipBug(): boolean {
    const record = this.#record
    const { state, bug } = record.status
    const wait = this.#history.get(bug?.signalWait ?? '')
    if (bug?.refusedSignal !== undefined) this.note({ signals: { dropped: bug.refusedSignal } })
    else if (wait !== undefined && this.mayWaitAgain(wait)) this.waitAgain(wait)
    else if (bug?.isOfInput === true) this.note({ input: { isUnchecked: true, isRaw: undefined } })
    else if (bug?.isMismatch === true && state === 'running')
      record.replay = {
        ...record.replay,
        checkedFrom: record.steps.length,
        expected: undefined,
        cleanups: undefined,
      }
    else return false
    return true
  }

  #unpark(): void {
    this.#setTrouble({ parked: undefined })
    // The run's timer may have fired while it was parked.
    this.note({ dispatch: { timerMs: undefined } })
  }

  /** Reopens a step whose failure ended the function. Later steps, as in a `finally`, need not be reached again. */
  #reopen(step: StepRecord): void {
    const record = this.#record
    record.replay = { ...record.replay, expected: expectedRange(record) }
    if (step.child) this.note({ effects: { discarded: discardedOf(remnantsOf(record, [step])) } })
    this.#forgetOutcome(step)
    this.#change(step, { atMs: this.#nowMs, failures: 0 })
    for (const field of ['dueMs', 'error', 'child', 'retryAtMs', 'isOverdue'] as const)
      step[field] = undefined
    if (record.replay.checkedFrom !== undefined && record.steps.at(-1) !== step)
      record.replay = { ...record.replay, checkedFrom: record.steps.length }
  }

  #forgetOutcome(step: StepRecord): void {
    const record = this.#record
    this.#change(step, { state: 'open', endMs: undefined, cause: undefined })
    // A SQL step needs a new key, since its failure has fenced off the old one in the application's database.
    if (step.isSql === true) step.key = `${stepNonceOf(record)}-${step.attempts}${keySuffixOf(step)}`
    // A step that has decided a race keeps its position, so that a replay delivers it before the losers.
    const stepOrder = step.order
    const hasLosers =
      stepOrder !== undefined &&
      record.steps.some(({ isLost, order }) => isLost && order !== undefined && order > stepOrder)
    if (!hasLosers) step.order = undefined
  }

  #change(step: StepRecord, fields: Partial<StepRecord>, work: Attempts = step): void {
    Object.assign(work, fields)
    this.#history.touch(step)
  }
}
