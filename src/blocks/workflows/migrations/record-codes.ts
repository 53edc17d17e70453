// In the keys, a run has no codes, only certain texts. Every release reads them so, including 0.7.
// This is the one module that knows the texts: it turns them into codes, and back.
import { nameOfSegment } from '../../../core/block/names.ts'
import { parkedCandidates } from '../model/lifecycle.ts'
import type { FlatRun } from '../model/flat-run.ts'
import type { StepRecord } from '../model/run-record.ts'
import type { CancelReason, RollbackReason } from '../model/run-status.ts'

export const reasonTexts = {
  cancelled: 'it was cancelled',
  'parent-cancelled': 'its parent cancelled it',
  'timed-out': 'its time was up',
} as const satisfies Partial<Record<RollbackReason, string>>

const parentTerminatedText = 'its parent was terminated'

/** Stands in `parked`. A run without this text counts as due. */
const delayedText = 'it is delayed, and a worker of Althing 0.6 or later starts it when it is due'

const reasons = new Map(
  Object.entries(reasonTexts).map(([code, text]) => [text as string, code as RollbackReason]),
)

const isDelayed = ({ state, dueMs }: FlatRun): boolean => dueMs !== undefined && state === 'running'

export function cancelReasonIn(text: string): CancelReason {
  return reasons.get(text) === 'parent-cancelled' ? 'parent-cancelled' : 'cancelled'
}

/** Adds the codes in place. Those that name a step need that step in the record. */
export function withCodes<Run extends FlatRun>(record: Run): Run {
  // Without that text, an operator has had an older release retry the run.
  if (isDelayed(record))
    Object.assign(record, record.parked === delayedText ? { parked: undefined } : { dueMs: undefined })
  const { state, error, cause, parked, bug, locks, steps } = record
  if (state === 'terminated')
    record.reason = error === parentTerminatedText ? 'parent-terminated' : 'terminated'
  // An error of the user's has a `cause`, whatever its message.
  else if (state === 'compensating' || state === 'aborted')
    record.reason = (cause === undefined && reasons.get(error ?? '')) || 'failed'
  if (error !== undefined)
    record.culprit = namedIn(
      error,
      steps.filter(({ state, isLost }) => state === 'failed' && isLost !== true),
    )
  if (parked !== undefined) record.parkedAt = namedIn(parked, parkedCandidates(state, steps))
  if (bug !== undefined && /^(duration|timeout|waitTimeout) is -/.test(bug.text))
    record.bug = { ...bug, isPastWait: true }
  if (locks !== undefined) for (const step of steps) step.lock ??= olderLockOf(step, locks)
  return record
}

function namedIn(text: string, steps: readonly StepRecord[]): string | undefined {
  return steps.findLast(({ name }) => text.startsWith(`${name}: `))?.name
}

/** Older releases mark the step of a lock only by its name. */
function olderLockOf({ name }: StepRecord, locks: readonly string[]): StepRecord['lock'] {
  if (!name.startsWith('lock ')) return undefined
  const names = [name, name.replace(/#\d+$/, '')]
  const key = locks.find((each) =>
    names.includes(`lock ${nameOfSegment(each.slice(each.lastIndexOf('/') + 1))}`),
  )
  return key === undefined ? undefined : { key }
}

/** Removes the codes in place. */
export function withoutCodes<Run extends FlatRun>(record: Run): Run {
  if (isDelayed(record)) return Object.assign(record, { parked: delayedText })
  const { reason, culprit, parkedAt, bug } = record
  if ((reason ?? culprit ?? parkedAt ?? bug) === undefined) return record
  const texts: Partial<Record<string, string>> = { ...reasonTexts, 'parent-terminated': parentTerminatedText }
  const error = texts[reason ?? ''] ?? record.error
  const codes = { reason: undefined, culprit: undefined, parkedAt: undefined }
  return Object.assign(record, codes, { error, bug: bug && { ...bug, isPastWait: undefined } })
}

export function stepWithoutCodes(step: StepRecord): StepRecord {
  return step.lock === undefined || step.lock.waitMs !== undefined ? step : { ...step, lock: undefined }
}
