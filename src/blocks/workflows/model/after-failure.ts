// Decides what follows a failed attempt of a step or of its compensation: retry at a time, park the run, or fail.
// This module is pure. `Activity` gathers the facts, and `Lifecycle.failAttempt` writes the decision to the record.
//
// "Work" is the step or its compensation, whichever has failed. A parked run has stopped until an operator acts.
// Overdue work is still retried, but its run shows as parked.
import { type BackoffRange, backoffMs } from '../../../core/base/backoff.ts'
import type { RetryHint } from '../../../core/retries/retry-errors.ts'
import { decideRetry, patientRetries } from '../../../core/retries/retry-policy.ts'
import { type Attempts, isWorkflow, type RunRecord, type StepRecord } from './run-record.ts'

export interface RetryOptions {
  /** The maximum number of attempts. */
  readonly attempts?: number
  /** True if `attempts` is only our default. Beyond it, the step becomes overdue instead of failing. */
  readonly isOpenEnded?: boolean
  readonly backoff?: BackoffRange | undefined
  /** Set for a step that polls, as for a lock. Its failures only mean "not yet", for up to this long. */
  readonly waitMs?: number
  /** A failure is final once the step is this old, or would be after the delay that the error asks for. */
  readonly retryForMs?: number | undefined
}

export interface FailureFacts {
  /** `isWorkflow` is false for commit protocols. `isFinal` is true past the point of no return. */
  readonly run: Readonly<Record<'isWorkflow' | 'isRunning' | 'isParked' | 'isFinal', boolean>>
  readonly step: Readonly<StepRecord>
  readonly work: Readonly<Attempts>
  readonly isCompensation: boolean
  readonly options: RetryOptions
  /** The definition's limit of attempts for work that must succeed, if it sets one. */
  readonly parkAfter: number | undefined
  readonly hint: RetryHint
  /** True unless the user's code has refused explicitly. An HTTP status says nothing of the step's earlier calls. */
  readonly isHintInferred: boolean
  /** True if a status such as 400 blames the request. The service may be wrong about that. */
  readonly isBadRequest: boolean
  /** True if the run is older than `longRunMs`. */
  readonly isOldRun: boolean
  /** True if the attempt has exceeded a limit of Althing, such as the size of a result. */
  readonly isLimitError: boolean
  /** True if an outage may explain that, so that a later attempt may stay within the limit. */
  readonly isPassingLimit?: boolean
  /** For a SQL step: whether one of its attempts can still commit. */
  readonly lateCommit: 'unchecked' | 'impossible' | 'unknown' | undefined
  readonly nowMs: number
  /** A random number in [0, 1), which spreads the retries. */
  readonly jitter: number
}

export interface FailureDecision extends Pick<Attempts, 'uncounted' | 'refusedSinceMs'> {
  /** `check-commit`: find out whether a SQL step has committed, then ask again. `drop`: leave the step open. */
  readonly action: 'retry' | 'retry-slowly' | 'check-commit' | 'park' | 'drop' | 'fail' | 'fail-if-caught'
  /** When the next attempt starts. For a failed step, that happens only if the function does not catch the error. */
  readonly retryAtMs: number | undefined
  readonly isOverdue: boolean
  /** The step has failed for lack of attempts, and not because it was refused. */
  readonly isExhausted: boolean
  /** The step's own code has rejected it. */
  readonly isDeclined: boolean
  /** The step was refused at its first attempt, so it needs no compensation. */
  readonly hadNoEffect: boolean
  /** No attempt has taken effect, and none can any more. */
  readonly isCertain: boolean
  /** What the log should say. `waiting`: a resilience policy has refused a call of the step. */
  readonly report: 'nothing' | 'waiting' | 'retrying' | 'failed' | 'exhausted'
}

type Situation = ReturnType<typeof situationOf>

interface Row {
  readonly when: (situation: Situation) => boolean
  readonly action: FailureDecision['action']
  readonly at?: (retry: Situation['retry']) => number | undefined
}

/** The first row whose condition holds decides. `situationOf` defines the conditions. */
export const failureTable: readonly Row[] = [
  { when: (s) => s.mayRetry && s.isCatchableRefusal, action: 'fail-if-caught', at: (r) => r.backoffEndMs },
  { when: (s) => s.mayRetry, action: 'retry', at: (r) => r.backoffEndMs },
  // From here on, the work is out of attempts or was rejected.
  { when: (s) => s.mayStillCommit, action: 'check-commit' },
  { when: (s) => s.mustNotFail && s.mayRecover, action: 'retry-slowly', at: (r) => r.slowRetryAtMs },
  { when: (s) => s.mustNotFail && s.isNeededByRun, action: 'park' },
  { when: (s) => s.mustNotFail, action: 'drop' },
  { when: () => true, action: 'fail', at: (r) => r.uncaughtRetryAtMs },
]

export const defaultParkAfter = 25
export const longRunMs = 86_400_000
/** For work that must succeed. It has more attempts, and short delays let it park within minutes. */
export const shortBackoff = { minMs: 200, maxMs: 30_000 }
const overdueBackoff = { minMs: 300_000, maxMs: 300_000 }
/** A step that outlasts an outage continues within minutes of its end. */
const openEndedBackoff = { ...patientRetries.backoff, maxMs: overdueBackoff.maxMs }

export function runFacts(record: RunRecord): FailureFacts['run'] {
  return {
    isWorkflow: isWorkflow(record),
    isRunning: record.status.state === 'running',
    isParked: record.status.parked !== undefined,
    isFinal: record.status.isFinal === true,
  }
}

export function decideAfterFailure(facts: FailureFacts): FailureDecision {
  const situation = situationOf(facts)
  const { action, at } = failureTable.find((row) => row.when(situation)) as Row
  const { hadNoEffect, isRejected, retry } = situation
  const decision = {
    action,
    retryAtMs: at?.(retry),
    uncounted: retry.uncounted,
    refusedSinceMs: retry.refusedSinceMs,
    hadNoEffect,
    isOverdue: action === 'retry-slowly' || situation.isPastDefaultLimit,
    isExhausted: action === 'fail' && !isRejected && !facts.hint.isDoubtful,
    isDeclined: isRejected && !facts.isHintInferred,
    isCertain: hadNoEffect || facts.lateCommit === 'impossible',
  }
  const report = reportOf(decision, facts, situation)
  return { ...decision, report, isOverdue: decision.isOverdue || situation.parksIfUncaught }
}

function reportOf(
  { action, isOverdue, isDeclined, hadNoEffect }: Omit<FailureDecision, 'report'>,
  { step, work, options, hint }: FailureFacts,
  { isOutOfTime }: Situation,
): FailureDecision['report'] {
  const endsFailed = action === 'fail' || action === 'fail-if-caught' || step.state === 'failed'
  const isStopped = action === 'park' || action === 'drop'
  // A refusal by the step's own code is no error, and neither is a poll that says "not yet".
  const isPlainRefusal = endsFailed && !isOverdue && !isStopped && (isDeclined || hadNoEffect)
  if (isPlainRefusal || options.waitMs !== undefined) return 'nothing'
  if (hint.refusedSinceMs !== undefined && !isOutOfTime) return 'waiting'
  if (isStopped || (isOverdue && work.isOverdue !== true)) return 'exhausted'
  return action === 'fail' ? 'failed' : 'retrying'
}

function situationOf(facts: FailureFacts) {
  const { run, step, work, isCompensation, hint, isLimitError, lateCommit } = facts
  const limits = limitsOf(facts)
  const needsRepair = hint.needsRepair === true
  const isRejected = hint.reason === 'rejected' && lateCommit !== 'unknown'
  const isExplicitRefusal = (isRejected || hint.isDoubtful === true) && !facts.isHintInferred
  // Only a first attempt proves this: an earlier one may have got through.
  const hadNoEffect = isExplicitRefusal && !isLimitError && step.attempts === 1 && step.isBranch !== true
  const isUserStep = step.isBranch !== true && step.isInternal !== true && step.lock === undefined
  const isCatchable = isUserStep && run.isWorkflow && !run.isParked
  // Past the point of no return, the function gets one chance to catch a rejection or the end of a chosen limit.
  const hasChosenLimit = !limits.isOpenEnded && step.retryAtMs === undefined && !needsRepair
  const mayFailWhenFinal = isCatchable && (isRejected || hasChosenLimit)
  const mustSucceed =
    isCompensation || (run.isFinal && !mayFailWhenFinal) || isLimitError || lateCommit === 'unknown'
  const hasNoLimit = limits.isOpenEnded && !mustSucceed && !needsRepair
  const ownMaxAttempts = hasNoLimit ? Infinity : limits.attempts
  const maxAttempts = mustSucceed ? (facts.parkAfter ?? defaultParkAfter) : ownMaxAttempts
  const retry = nextRetry(facts, limits, maxAttempts, isRejected)
  const mayRetry = retry.backoffEndMs !== undefined
  const isTransient = isLimitError
    ? facts.isPassingLimit === true
    : (!isRejected || facts.isBadRequest) && (mustSucceed || limits.attempts > 1)
  // A bug or bad data may be the cause, which must not undo days of work, or stop a run that has to complete.
  const outlastsBadRequest = run.isFinal ? facts.parkAfter === undefined : facts.isOldRun && hasNoLimit
  const parksIfUncaught =
    facts.isBadRequest && outlastsBadRequest && isRejected && isCatchable && !isCompensation && run.isRunning
  return {
    retry: parksIfUncaught ? { ...retry, uncaughtRetryAtMs: retry.slowRetryAtMs } : retry,
    parksIfUncaught,
    mayRetry,
    isRejected,
    hadNoEffect,
    isOutOfTime: limits.isOutOfTime,
    /** The refusal may be a proxy's, so it must not end the run. But the function may expect it. */
    isCatchableRefusal: hint.isDoubtful === true && isCatchable && !isCompensation && !lateCommit,
    /** A SQL step must not fail before its earlier attempts are fenced off. */
    mayStillCommit: lateCommit === 'unchecked' && !mustSucceed && !hadNoEffect,
    /** A cause such as an expired API key hits every run, and must not roll them all back. */
    mustNotFail: mustSucceed || (needsRepair && run.isRunning),
    /** The cause may pass by itself, and the user has not asked to stop at `parkAfter`. */
    mayRecover: isTransient && run.isWorkflow && facts.parkAfter === undefined,
    /** A rollback needs its compensations, but drops the steps that are still open. */
    isNeededByRun: isCompensation || run.isRunning,
    isPastDefaultLimit: mayRetry && hasNoLimit && work.failures + 1 - retry.uncounted >= limits.attempts,
  }
}

/** Applies the defaults and the time limits to the step's options. */
function limitsOf({ run, step, work, isCompensation, options, hint, nowMs }: FailureFacts) {
  const { waitMs, retryForMs = Infinity } = options
  const ageMs = nowMs - step.atMs
  const isOutOfTime = ageMs + (hint.delayMs ?? hint.minDelayMs ?? 0) >= retryForMs
  const isWaitOver = waitMs !== undefined && ageMs >= waitMs
  const isLastAttempt = isOutOfTime || isWaitOver
  const isOpenEnded = options.isOpenEnded === true && !isLastAttempt
  const isOrdinaryStep = run.isWorkflow && !run.isFinal && !isCompensation
  const isLongPoll = waitMs !== undefined && work.isOverdue === true
  const defaultBackoff = isOrdinaryStep ? patientRetries.backoff : shortBackoff
  let backoff = options.backoff ?? defaultBackoff
  if (isOpenEnded && backoff === patientRetries.backoff) backoff = openEndedBackoff
  else if (isLongPoll) backoff = shortBackoff
  const attempts = isLastAttempt ? 1 : (options.attempts ?? Infinity)
  return { attempts, backoff, isOpenEnded, isOutOfTime }
}

/** Counts this failure, and computes each time that a row of the table may choose. */
function nextRetry(
  { run, step, work, hint, parkAfter, nowMs, jitter }: FailureFacts,
  { backoff, isOutOfTime }: ReturnType<typeof limitsOf>,
  maxAttempts: number,
  isRejected: boolean,
) {
  const random = { float: () => jitter }
  const countedBefore = work.failures === 0 ? 0 : work.failures - (work.uncounted ?? 0)
  const refusedSinceMs = hint.refusedSinceMs ?? work.refusedSinceMs
  const timelyHint = { ...hint, isUncounted: hint.isUncounted === true && !isOutOfTime }
  // A participant may not postpone a commit for ever, since the others hold locks.
  const isUncounted = timelyHint.isUncounted && step.isBranch !== true
  const { attempts: counted, delayMs } = decideRetry(
    { attempts: maxAttempts, backoff },
    countedBefore,
    { ...hint, isUncounted, reason: isRejected ? 'rejected' : undefined },
    { jitter: random, doublings: refusedSinceMs === undefined ? work.failures : countedBefore },
  )
  const slowDelayMs = Math.max(hint.delayMs ?? hint.minDelayMs ?? 0, backoffMs(random, overdueBackoff, 0))
  // Past the point of no return, a failure that the function does not catch makes the step work that must succeed.
  const uncaughtDelayMs =
    decideRetry({ attempts: parkAfter ?? defaultParkAfter, backoff }, countedBefore, timelyHint).delayMs ??
    (parkAfter === undefined ? slowDelayMs : undefined)
  const after = (ms: number | undefined): number | undefined => (ms === undefined ? undefined : nowMs + ms)
  return {
    uncounted: work.failures + 1 - counted,
    refusedSinceMs,
    backoffEndMs: after(delayMs),
    slowRetryAtMs: after(slowDelayMs),
    uncaughtRetryAtMs: run.isFinal && !isRejected ? after(uncaughtDelayMs) : undefined,
  }
}
