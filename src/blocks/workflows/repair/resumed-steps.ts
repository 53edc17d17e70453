// Decides which steps of an ended run a resume repeats (docs/design/workflow-repair.md#resume-repeats-what-failed).
// No I/O.
import { noAttempts } from '../model/lifecycle.ts'
import {
  compensateLosers,
  expectedRange,
  type ResumeChoices,
  runCleanups,
  type RunRecord,
  stepKeyOf,
  type StepRecord,
} from '../model/run-record.ts'
import type { StoredError } from '../../../core/retries/stored-error.ts'
import { mayHaveEffect } from '../model/unresolved.ts'
import { updateIdIn } from '../model/values.ts'

/** What happens to a step. `retry` continues it under its key. `redo` uses a new key, since its effect is gone. */
type Fate = 'keep' | 'retry' | 'redo'

export interface ResumedSteps extends Pick<RunRecord['replay'], 'expected' | 'cleanups'> {
  readonly steps: StepRecord[]
  /** The steps for which the operator must choose between `repeat` and `keep`. Until then they are kept. */
  readonly undecided: readonly string[]
  /** True if some steps can be reached only after a repeated one, or not at all. */
  readonly hasGaps: boolean
  /** Why the run cannot be resumed. */
  readonly obstacle: string | undefined
}

const maxCleanups = 50

export function resumedSteps(record: RunRecord, nowMs: number, choices: ResumeChoices): ResumedSteps {
  const repeat = new Set(choices.repeat)
  const keep = new Set(choices.keep)
  const undecided: string[] = []
  const isRepeated = ({ name }: StepRecord, isInDoubt: boolean): boolean => {
    if (repeat.has(name) || keep.has(name) || !isInDoubt) return repeat.has(name)
    if (!repeat.has('*') && !keep.has('*')) undecided.push(name)
    return repeat.has('*')
  }
  const { failures, suspect } = failuresToRepeat(record, keep, isRepeated)
  const firstFailure = [...failures].reduce((min, { order = min }) => Math.min(min, order), Infinity)
  const fateOf = (step: StepRecord): Fate => {
    // A race that a failure has ended is run again. A step without an `order` counts as the last to end.
    const isUndecided = (step.order ?? Infinity) > firstFailure
    const isLoser = step.isLost === true || (step.isUnused === true && step.state === 'done')
    // A handler's message stays at its place, since no wait could take it again.
    if (step.handles !== undefined) return 'keep'
    if (step.role === 'cleanup' && step.undo?.state === 'done') return 'redo'
    if (isLoser ? !isUndecided : hasFailed(step) && !failures.has(step)) return 'keep'
    if (isVoid(step) || (endsRace(step) && isUndecided)) return 'redo'
    return step.state === 'done' ? 'keep' : 'retry'
  }
  // A finished step may have built on any outcome that came before it, and that will now be another.
  const afterFailure = [...failures].reduce((min, step) => Math.min(min, firstAfter(record, step)), Infinity)
  // A cleanup may have undone any step, also an earlier one.
  const hasCleanedUp = record.steps.some(({ role, undo }) => role === 'cleanup' && undo?.state === 'done')
  let firstRedone = hasCleanedUp ? -1 : Infinity
  const steps = record.steps.map((step) => {
    const { index, order = Infinity, isUnused } = step
    const isWork = isFinishedWork(step)
    let fate = fateOf(step)
    if (
      fate === 'keep' &&
      isWork &&
      !isUnused &&
      isRepeated(step, index >= afterFailure || order > firstRedone)
    )
      fate = 'redo'
    if (fate === 'redo' && isWork) firstRedone = Math.min(firstRedone, order)
    return resumedStep({ ...step, key: stepKeyOf(record, step) }, fate, nowMs)
  })
  const redone = steps.find(({ state, order }) => state === 'open' && order !== undefined)
  const hasGaps = redone !== undefined || afterFailure < Infinity || steps.some(endsRace)
  // A failure that is retried no longer counts as having changed the function's course.
  const course = {
    ...record,
    steps: record.steps.map((step) => (failures.has(step) ? { ...step, failedAt: undefined } : step)),
  }
  const [from, end] = expectedRange(course) ?? [record.replay.checkedFrom ?? steps.length, steps.length]
  const afterCulprit = suspect && failures.has(suspect) ? firstAfter(record, suspect) : Infinity
  const cleanups = steps
    .filter(({ name, index }) => index >= afterCulprit || record.replay.cleanups?.includes(name))
    .filter(({ kind, state, isInternal }) => state === 'done' && kind !== 'sleep' && !isInternal)
    .slice(0, maxCleanups)
    .map(({ name }) => name)
  const obstacle = obstacleIn(steps, redone)
  return { expected: [from, Math.min(end, afterFailure)], cleanups, steps, undecided, hasGaps, obstacle }
}

/** Chooses the failed steps that run again. `suspect` is the one that most likely ended the run. */
function failuresToRepeat(
  record: RunRecord,
  keep: ReadonlySet<string>,
  isRepeated: (step: StepRecord, isInDoubt: boolean) => boolean,
): { failures: Set<StepRecord>; suspect: StepRecord | undefined } {
  const failed = record.steps.filter(hasFailed)
  const culprit = culpritOf(record)
  // The function has thrown an error of its own, or only after further steps. Any caught failure may be the reason.
  const isUnclear = record.status.cause !== undefined && (culprit === undefined || wentOn(record, culprit))
  const suspect = culprit ?? (isUnclear ? failed.at(-1) : undefined)
  // A failure that the function caught and went past stays, as when a declined card has led to an invoice.
  const isFatal = (step: StepRecord): boolean =>
    step === suspect || (step.failedAt ?? -1) === suspect?.failedAt || !wentOn(record, step)
  const failures = new Set(
    failed.filter((step) =>
      isFatal(step) ? !keep.has(step.name) : isRepeated(step, isUnclear && step.kind !== 'wait'),
    ),
  )
  return { failures, suspect }
}

function resumedStep(step: StepRecord, fate: Fate, nowMs: number): StepRecord {
  const { name, kind, index, isSql, isInternal, effect, lock, token, child, result, state } = step
  // An open step has an order if an earlier resume has kept its place.
  const order = state === 'failed' ? undefined : step.order
  const fresh = {
    name,
    kind,
    index,
    order,
    isSql,
    isInternal,
    effect,
    lock,
    token,
    role: step.role,
    keyName: step.keyName,
    atMs: nowMs,
    ...noAttempts(),
  }
  if (fate === 'redo')
    return { ...fresh, replaces: child?.mail, draws: state === 'done' ? step.draws : undefined }
  if (fate === 'keep' && child === undefined) return step
  const { key, attempts, tries, progress, unended, isUncertain, isAbandoned, hasCompensation, replaces } =
    step
  const again = {
    ...fresh,
    sent: step.sent,
    key,
    attempts,
    tries,
    progress,
    unended,
    isUncertain,
    isAbandoned,
    hasCompensation,
    replaces,
  }
  if (child === undefined) {
    const times = state === 'open' && kind !== 'step' && { atMs: step.atMs, dueMs: step.dueMs }
    return { ...again, ...times, result, undo: step.undo }
  }
  if (fate === 'retry' && result === undefined)
    return { ...again, undo: noAttempts(), child: { path: child.path, mail: child.mail, state: 'new' } }
  // The child may have completed although its parent no longer waited for it.
  const ended = fate === 'keep' ? step : ({ ...again, state: 'done', result, endMs: nowMs } as const)
  const undo = hasCompensation === true || result === undefined ? step.undo : undefined
  return { ...ended, undo, child: { ...child, state: 'ended' } }
}

/** Whether the step has done something that an operator could want to repeat. */
function isFinishedWork({ kind, state, result, isInternal, lock, role, handles }: StepRecord): boolean {
  // The sender of an update has its reply, and will not send it again.
  const isUpdate = kind === 'wait' && updateIdIn(result) !== undefined
  const isBookkeeping = isInternal || lock || role || handles
  return state === 'done' && kind !== 'sleep' && !isUpdate && !isBookkeeping
}

function hasFailed({ state, isLost }: StepRecord): boolean {
  return state === 'failed' && isLost !== true
}

/** True for an internal step that has run compensations: after a race, or at the function's end. */
function endsRace({ isInternal, name }: StepRecord): boolean {
  return isInternal === true && (name.startsWith(compensateLosers) || name === runCleanups)
}

/** Whether the step's effect is gone: it was compensated, released its lock, or is a SQL step that was fenced off. */
function isVoid({ kind, state, result, undo, isSql, lock }: StepRecord): boolean {
  if (undo?.state === 'done') return kind !== 'child' || result !== undefined
  return lock !== undefined || (isSql === true && state === 'failed')
}

/** The step whose failure the function has thrown, as it was or as the cause of another error. */
function culpritOf({ steps, status }: RunRecord): StepRecord | undefined {
  const failed = steps.filter(hasFailed)
  let culprit = failed.find(({ name }) => name === status.culprit)
  for (let link = status.cause; link !== undefined; link = link['cause'] as StoredError | undefined) {
    const named = (link['details'] as StoredError | undefined)?.['step']
    culprit ??= failed.find(({ name }) => name === named)
  }
  return culprit
}

function wentOn(record: RunRecord, failed: StepRecord): boolean {
  return firstAfter(record, failed) < Infinity
}

/**
 * The index of the first step that began after the function got this failure. Older steps lack `failedAt`: times
 * decide.
 */
function firstAfter({ steps }: RunRecord, { index, order, failedAt, endMs = 0 }: StepRecord): number {
  const later = order === undefined ? [] : steps.slice(failedAt ?? index + 1)
  return (
    later.find((step) => !endsRace(step) && (failedAt !== undefined || step.atMs >= endMs))?.index ?? Infinity
  )
}

function obstacleIn(steps: readonly StepRecord[], redone: StepRecord | undefined): string | undefined {
  for (const step of steps) {
    if (step.undo?.state !== 'open') continue
    if (step.undo.attempts > 0) return `the compensation of step "${step.name}" was interrupted`
    // If the repeated step failed, the function would not reach this compensation.
    if (redone !== undefined && step.index > redone.index && (mayHaveEffect(step) || step.state === 'done'))
      return `step "${redone.name}" no longer holds, but the later step "${step.name}" was not compensated`
  }
  return undefined
}
