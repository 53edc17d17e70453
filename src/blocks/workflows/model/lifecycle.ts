// Every change of a workflow's record. Each method is an event. This module does no I/O: `Journal` stores the result.
//
//   workflow    suspended <-> running -> completed          step, or its     open -> done
//                  parked <-> running -> compensating       compensation     open -> open, with a due time
//         rollback-parked <-> compensating -> aborted                        open -> failed (never a compensation)
import type { World } from '../../../core/contracts/world.ts'
import type { FailureDecision } from './after-failure.ts'
import type { History } from './history.ts'
import { keepMsAfter, retentionUnder } from './retention.ts'
import {
  type Attempts,
  type Child,
  type EndReason,
  expectedRange,
  hasEnded,
  isWorkflow,
  type RunEnd,
  type RunRecord,
  stepNonceOf,
  type StepRecord,
} from './run-record.ts'
import { alarmingOf, mayHaveEffect } from './unresolved.ts'

/** A `suspended` workflow has a bug, and retries by itself. A parked one waits for an operator. */
export type Phase = RunRecord['state'] | 'suspended' | 'parked' | 'rollback-parked'
export type Failure = Pick<StepRecord, 'error' | 'stack' | 'cause'>

/** `atMs` is when the attempt began. */
export type AttemptFailure = Failure & { readonly atMs: number }

/** Fields on which no transition depends. */
type Notes =
  | 'isInputUnchecked'
  | 'isInputRaw'
  | 'droppedSignal'
  | 'hasOutput'
  | 'outputName'
  | 'isSharedByStep'
  | 'patches'
  | 'locks'
  | 'takenSignals'
  | 'unresolved'
  | 'reported'
  | 'trace'
type Routing = 'queue' | 'job' | 'worker' | 'timer' | 'timerMs' | 'turn'
type StepNotes =
  | 'overruns'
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
  | 'lateSignal'

export type StepTraits = Pick<
  StepRecord,
  'isBranch' | 'isInternal' | 'effect' | 'isSql' | 'lock' | 'token' | 'drawn' | 'within' | 'isLate'
>

const reasonTexts = {
  cancelled: 'it was cancelled',
  'parent-cancelled': 'its parent cancelled it',
  'timed-out': 'its time was up',
}
const maxResultsBytes = 32 * 1024 * 1024
const resultsTooLarge = `the step results of one run may total at most ${maxResultsBytes} bytes; use continueAsNew or child workflows`
const maxTries = 5
/** Of one repair, whose changes must fit into one commit. */
const maxReopened = 64
const tryErrorChars = 100
export const noAttempts = (): Attempts => ({ state: 'open', attempts: 0, failures: 0 })

export function phaseOf({ state, parked, bug }: RunRecord): Phase {
  if (state === 'compensating' && parked !== undefined) return 'rollback-parked'
  if (state !== 'running') return state
  return parked !== undefined ? 'parked' : bug !== undefined ? 'suspended' : 'running'
}

/** It is open, or its failure has ended the function past the point of no return. */
export function parkedStep(record: RunRecord): StepRecord | undefined {
  if (record.parked === undefined) return overdueStep(record)
  return parkedCandidates(record).find(({ name }) => name === record.parkedAt)
}

export function parkedCandidates(record: RunRecord): StepRecord[] {
  return record.steps.filter((step) => (dueWork(record, step)?.state ?? 'done') !== 'done')
}

/** Why an operator should look at the run. Only `record.parked` also stops it. */
export function parkedReason(record: RunRecord): string | undefined {
  const reason = record.parked ?? (record.state === 'running' ? record.bug?.text : undefined)
  const step = reason === undefined ? overdueStep(record) : undefined
  return step === undefined ? reason : `${step.name}: ${dueWork(record, step)?.error}`
}

function overdueStep(record: RunRecord): StepRecord | undefined {
  const isOverdue = (work?: Attempts): boolean => work?.isOverdue === true && work.state === 'open'
  if (hasEnded(record)) return undefined
  return record.steps.find(
    (step) => (isOverdue(step) || isOverdue(step.undo)) && isOverdue(dueWork(record, step)),
  )
}

/** The step, or its compensation if that is what the workflow needs now. */
function dueWork({ state, steps }: RunRecord, step: StepRecord): Attempts | undefined {
  const isUndoing = step.isUnused && steps.some((each) => each.isInternal === true && each.state === 'open')
  return state !== 'running' ? step.undo : (isUndoing && step.undo) || step
}

export function resetFailures(step: StepRecord): void {
  for (const work of [step, step.undo])
    if (work?.state === 'open' && work.failures > 0)
      Object.assign(work, {
        failures: 0,
        dueMs: undefined,
        refusedSinceMs: undefined,
        isOverdue: undefined,
        retryAtMs: undefined,
      })
}

/** A parameter `work` is either the step or its `undo`. */
export class Lifecycle {
  /** An outcome is not stored yet. Usually it shares the write of the next start. */
  hasNews = false
  /** What had suspended the workflow before this replay. */
  earlierBug: RunRecord['bug']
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

  /** A worker whose definition has this `keepFor` calls the function from its start. */
  replay(keepMs?: number): void {
    const record = this.#record
    const { steps } = record
    if (steps.length === 0) record.quirks = undefined
    if (record.checkedFrom === undefined || record.quirks?.matchesStepsByName)
      record.checkedFrom = steps.length
    Object.assign(record, retentionUnder(record, keepMs))
    this.earlierBug = record.bug
    record.bug = undefined
  }

  note(fields: Partial<Pick<RunRecord, Notes | Routing>>): void {
    Object.assign(this.#record, fields)
  }

  publish(state: string | undefined): void {
    this.hasNews ||= state !== this.#record.shared
    this.#record.shared = state
  }

  passPointOfNoReturn(): void {
    Object.assign(this.#record, { isFinal: true, finalAt: this.#record.steps.length })
  }

  /** The first reason stays. */
  rollBack(reason: keyof typeof reasonTexts): void
  rollBack(reason: 'failed', error: string): void
  rollBack(reason: EndReason, error = reasonTexts[reason as keyof typeof reasonTexts]): void {
    if (this.#record.state !== 'running') return
    if (this.#record.isFinal === true) this.#record.finalAt ??= 0
    Object.assign(this.#record, { state: 'compensating', reason, error, isFinal: false, parked: undefined })
  }

  /** The first reason stays. */
  park(reason = '', step?: StepRecord): void {
    if (this.#record.parked !== undefined) return
    this.#record.parked = step === undefined ? reason : `${step.name}: ${reason}`
    this.#record.parkedAt = step?.name
  }

  suspend(text: string, detail: Omit<NonNullable<RunRecord['bug']>, 'text' | 'passes'>): void {
    this.#record.bug = { text, passes: (this.earlierBug?.passes ?? 0) + 1, ...detail }
  }

  /** The function of a running workflow has thrown, and not because of a bug. It may have passed on a step's failure. */
  failFunction({ error = '', stack, cause }: Failure, culprit?: string): void {
    const record = this.#record
    record.stack = stack
    if (record.isFinal === true && record.parked === undefined) {
      // The function may have put the failure into its own words.
      const parkedAt = culprit ?? this.#lastFailures()[0]?.name
      Object.assign(record, { parked: error, parkedAt })
    }
    if (record.isFinal === true) return
    Object.assign(record, { cause, culprit })
    this.rollBack('failed', error)
  }

  /** The function has not caught this failure. True: the step is retried, and the function must be replayed. */
  retryUncaught(culprit: string): boolean {
    const failed = this.#lastFailures(culprit).filter(({ retryAtMs }) => retryAtMs !== undefined)
    if (this.phase !== 'running' || !failed.some(({ name }) => name === culprit)) return false
    for (const step of failed) {
      this.#forgetOutcome(step)
      this.#change(step, { dueMs: step.retryAtMs, isOverdue: this.#record.isFinal || step.isOverdue })
    }
    return true
  }

  /** The failed steps after which no step has begun, from the culprit's outcome on. */
  #lastFailures(culprit = ''): StepRecord[] {
    const { steps } = this.#record
    if (!isWorkflow(this.#record)) return []
    const first = this.#history.get(culprit)?.order ?? 0
    return steps.filter(
      ({ kind, state, isLost, order = Infinity, failedAt = Infinity }) =>
        kind === 'step' && state === 'failed' && !isLost && order >= first && failedAt >= steps.length,
    )
  }

  /** What the end of the run changes. The record stays open, since a cancellation may overtake that commit. */
  end(end: Pick<RunRecord, 'state' | 'result' | 'error' | 'reason'>): RunEnd {
    const { error, reason } = this.#record
    const hasUnresolved = alarmingOf(this.#record, end.state).length > 0 || undefined
    const why = { error, reason: end.state === 'terminated' ? end.state : reason }
    const ended = { ...why, ...end, hasUnresolved, endMs: this.#nowMs, job: undefined, parked: undefined }
    return { ...ended, keepMs: keepMsAfter(this.#record, ended) }
  }

  schedule(name: string, kind: StepRecord['kind'], traits: StepTraits, atMs = this.#nowMs): StepRecord {
    const queue = this.#record.kind === 'choreography' ? this.#record.queue : undefined
    const index = this.#record.steps.length
    // A first step may have run before a resume, without a stored start.
    const nonce = this.#record.resumed?.nonce ?? this.#record.keyNonce
    const key = nonce && `${nonce}.${encodeURIComponent(name)}`
    return this.#history.add({ name, kind, index, atMs, key, ...noAttempts(), queue, ...traits })
  }

  /** The process that started the workflow may have run this step without storing its start. */
  assumeAttempt(step: StepRecord): void {
    if (step.attempts === 0) this.#change(step, { attempts: 1, unended: 1, isUncertain: true })
  }

  /** The code gives the step a compensation. A deploy may have added it after the step ran. */
  declareCompensation(step: StepRecord): void {
    if (step.hasCompensation === true || step.child?.isJoined === true) return
    if (step.kind === 'child') this.#change(step, { hasCompensation: true })
    const mayRun = step.state === 'open' && this.#record.state === 'running'
    const isNeeded = step.kind === 'child' ? step.result !== undefined : mayRun || mayHaveEffect(step)
    if (step.undo === undefined && isNeeded) this.#change(step, { undo: noAttempts() })
  }

  /** There turns out to be nothing to undo. */
  waiveCompensation(step: StepRecord): void {
    const hasUndoneItself = step.child !== undefined && step.result === undefined
    this.#change(step, { undo: hasUndoneItself ? { ...noAttempts(), state: 'done' } : undefined })
  }

  startTimer(step: StepRecord, forMs: number | undefined): void {
    if (forMs === undefined || step.dueMs !== undefined) return
    this.#change(step, { dueMs: step.atMs + forMs })
    this.hasNews = true
  }

  /** Returns what withdraws the attempt, if it must not run after all. */
  startAttempt(step: StepRecord, work: Attempts, isAtomic = false): () => void {
    const record = this.#record
    const { attempts, unended, isUncertain, tries } = step
    if (work === step && tries) step.tries = [...tries, { atMs: this.#nowMs }].slice(-maxTries)
    if (work === step) step.isUncertain = !isAtomic
    // Compensations get their own keys, from a new nonce. One that has begun keeps its key: it may have got through.
    else if (work.attempts === 0 && step.isBranch !== true && record.quirks?.sharesUndoKeys !== true) {
      record.stepNonce ??= record.nonce
      record.nonce = `undo-${record.stepNonce}`
    }
    work.attempts += 1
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

  endAttempt(step: StepRecord, work: Attempts, isRepeatable = false): void {
    if (work.unended === undefined) return
    // A success settles an interrupted attempt too, since both have one idempotency key.
    if (isRepeatable && work.unended > 1 && step.state !== 'done') step.isAbandoned = true
    this.#change(step, { unended: undefined }, work)
    this.hasNews = true
  }

  /** Applies what `decideAfterFailure` has decided. */
  failAttempt(step: StepRecord, work: Attempts, failure: AttemptFailure, decision: FailureDecision): void {
    const { error, stack, cause, atMs } = failure
    const { action, retryAtMs } = decision
    this.#change(step, { refusedSinceMs: decision.refusedSinceMs, error, stack }, work)
    if (action === 'check-commit') return
    const tried = { atMs, endMs: this.#nowMs, error: error?.slice(0, tryErrorChars) }
    if (work === step) step.tries = [...(step.tries ?? []).slice(0, -1), tried]
    work.failures += 1
    work.uncounted = decision.uncounted || undefined
    if (decision.isOverdue) work.isOverdue = true
    if (decision.isExhausted) this.#record.hasExhaustedStep = true
    if (action === 'retry' || action === 'retry-slowly') work.dueMs = retryAtMs
    if (action === 'park') this.park(error, step)
    if (action !== 'fail' && action !== 'fail-if-caught') return
    if (decision.isCertain) step.isUncertain = false
    if (decision.hadNoEffect) step.undo = undefined
    this.#change(step, { isDeclined: decision.isDeclined || undefined, retryAtMs })
    this.fail(step, { cause })
  }

  /** A result beyond the limit is kept, since the step has happened. Returns what takes back a refused commit. */
  complete(step: StepRecord, result?: string, work: Attempts = step): () => void {
    const { unended } = work
    const { parked } = this.#record
    const bytes = Buffer.byteLength(result ?? '')
    const parks = this.#record.state === 'running' && parked === undefined && this.#exceedsResults(result)
    if (parks) Object.assign(this.#record, { parked: resultsTooLarge, parkedAt: undefined, isOverfull: true })
    this.#history.resultBytes += bytes
    this.#change(step, { state: 'done', unended: undefined, progress: undefined, dueMs: undefined }, work)
    if (work === step) this.#change(step, { result, endMs: this.#nowMs, isUncertain: undefined })
    this.hasNews = true
    return () => {
      if (parks) this.#record.parked = this.#record.isOverfull = undefined
      this.#history.resultBytes -= bytes
      this.#change(step, { state: 'open', unended }, work)
      if (work === step) this.#change(step, { result: undefined, endMs: undefined, isUncertain: false })
    }
  }

  fail(step: StepRecord, failure: Failure): void {
    this.#change(step, { ...failure, state: 'failed', endMs: this.#nowMs })
    this.hasNews = true
  }

  /** The step has hit a limit of Althing, or has misused it. */
  refuse(step: StepRecord, failure: Failure): void {
    if (this.#record.state !== 'running') return this.fail(step, failure)
    this.#change(step, failure)
    this.park(failure.error, step)
  }

  loseRace(step: StepRecord): void {
    if (step.state === 'done' && step.isUnused !== true) this.#change(step, { isUnused: true })
    if (step.state !== 'open') return
    this.#change(step, { isLost: true, dueMs: undefined, undo: step.attempts === 0 ? undefined : step.undo })
    this.fail(step, { error: 'it lost a race' })
  }

  /** Whether nothing has come of this wait's message, except that sleeps and waits have lost a race to it. */
  mayWaitAgain(wait: StepRecord): boolean {
    if (this.#record.state !== 'running' || wait.state !== 'done' || wait.token !== undefined) return false
    return this.#endedAfter(wait).every(({ kind, isLost, isUnused, order }) =>
      isLost ? kind === 'sleep' || kind === 'wait' : order === undefined && !isUnused,
    )
  }

  /** Goes on as if the wait's message had never come. Timers keep their ends. */
  waitAgain(wait: StepRecord): void {
    for (const step of [wait, ...this.#endedAfter(wait).filter(({ isLost }) => isLost)]) {
      this.#change(step, { state: 'open' })
      for (const field of ['result', 'order', 'endMs', 'error', 'isLost'] as const) step[field] = undefined
    }
  }

  #endedAfter(wait: StepRecord): StepRecord[] {
    const first = wait.order ?? Infinity
    return this.#record.steps.filter(({ state, order = Infinity }) => state !== 'open' && order > first)
  }

  linkChild(step: StepRecord, path: string, mail: string): void {
    step.attempts += 1
    this.#change(step, { child: { path, mail, state: 'new' }, undo: noAttempts() })
  }

  /** A child that has ended stays so. */
  moveChild(step: StepRecord, to: Pick<Child, 'state' | 'rollsBack'>): void {
    if (step.child && step.child.state !== 'ended') this.#change(step, { child: { ...step.child, ...to } })
  }

  /** The run that had the child's id has ended. */
  joinChild(step: StepRecord): void {
    const child = step.child && ({ ...step.child, state: 'ended', rollsBack: true, isJoined: true } as const)
    this.#change(step, { child, undo: undefined })
  }

  /** The child was rolled back, or could not start. */
  failChild(step: StepRecord, failure: Failure): void {
    this.#change(step, { undo: undefined, child: step.child?.state === 'new' ? undefined : step.child })
    this.fail(step, failure)
  }

  /** An operator has all failing work tried again now. A failed child starts afresh, unless a resume passes its `choices`. */
  retry(choices?: RunRecord['choices']): void {
    const record = this.#record
    record.choices = choices ?? record.choices
    const parked = parkedStep(record)
    if (parked !== undefined && dueWork(record, parked)?.state === 'failed') {
      const { child } = parked
      for (const step of new Set([parked, ...this.#lastFailures(parked.name).slice(0, maxReopened)]))
        this.#reopen(step)
      if (choices && child) this.linkChild(parked, child.path, child.mail)
    }
    // Thousands of failing steps would not fit in one commit, so the save says `isRetried` instead of naming them.
    record.steps.forEach(resetFailures)
    this.#resume()
  }

  /** An operator marks a step as done, drops a signal, or accepts a mismatch or a refused input. `interrupt`: an attempt of it may be running. */
  skip(result: string, step = parkedStep(this.#record)): boolean | 'interrupt' {
    const record = this.#record
    const work = step && dueWork(record, step)
    const wait = this.#history.get(record.bug?.signalWait ?? '')
    if (step === undefined && record.bug?.refusedSignal !== undefined)
      Object.assign(record, { droppedSignal: record.bug.refusedSignal, bug: undefined })
    else if (step === undefined && wait !== undefined && this.mayWaitAgain(wait)) {
      this.waitAgain(wait)
      record.bug = undefined
    } else if (step === undefined && record.bug?.isOfInput === true)
      Object.assign(record, { isInputUnchecked: true, isInputRaw: undefined, bug: undefined })
    else if (step === undefined) {
      if (record.bug?.isMismatch !== true || record.state !== 'running') return false
      Object.assign(record, { checkedFrom: record.steps.length, bug: undefined })
      record.expected = record.cleanups = undefined
    } else {
      if (work === undefined || (work.state !== 'open' && step !== parkedStep(record))) return false
      if (work.state === 'failed') this.#reopen(step)
      if (work === step) this.moveChild(step, { state: 'ended' })
      this.#change(step, { state: 'done', ...(work === step && { result, endMs: this.#nowMs }) }, work)
    }
    this.#resume()
    return work?.unended === undefined || 'interrupt'
  }

  /** Its timer may have fired while it was parked. */
  #resume(): void {
    this.#record.parked = this.#record.timerMs = undefined
  }

  /** Its failure has ended the function. Steps that came after it, as in a `finally`, need not be reached again. */
  #reopen(step: StepRecord): void {
    const record = this.#record
    record.expected = expectedRange(record)
    this.#forgetOutcome(step)
    this.#change(step, { atMs: this.#nowMs, failures: 0 })
    for (const field of ['dueMs', 'error', 'child', 'retryAtMs', 'isOverdue'] as const)
      step[field] = undefined
    if (record.checkedFrom !== undefined && record.steps.at(-1) !== step)
      record.checkedFrom = record.steps.length
  }

  #forgetOutcome(step: StepRecord): void {
    const record = this.#record
    this.#change(step, { state: 'open', endMs: undefined, cause: undefined })
    // Its failure has shut its key out of the application's database.
    if (step.isSql === true)
      step.key = `${stepNonceOf(record)}-${step.attempts}.${encodeURIComponent(step.name)}`
    // If it has decided a race, it must come before the losers again.
    const hasLosers = record.steps.some(
      ({ isLost, order = -1 }) => isLost && order > (step.order ?? Infinity),
    )
    if (!hasLosers) step.order = undefined
  }

  #exceedsResults(result = ''): boolean {
    return result !== '' && this.#history.resultBytes + Buffer.byteLength(result) > maxResultsBytes
  }

  #change(step: StepRecord, fields: Partial<StepRecord>, work: Attempts = step): void {
    Object.assign(work, fields)
    this.#history.touch(step)
  }
}
