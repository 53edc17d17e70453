// Finds the work that holds a run up. A parked run has stopped until an operator acts. Overdue work has failed often
// and is still retried, but its run also shows as parked.
import { type Attempts, hasEnded, type RunRecord, type StepRecord } from './run-record.ts'
import type { Bug, RunStatus } from './run-status.ts'

type RunSteps = { readonly status: Pick<RunStatus, 'state'>; readonly steps: readonly StepRecord[] }

/** The step that holds the run up. It is open, or its failure has ended the function past the point of no return. */
export function parkedStep(record: RunRecord): StepRecord | undefined {
  const { state, parked } = record.status
  if (parked === undefined) return overdueSteps(record)[0]
  return parkedCandidates(state, record.steps).find(({ name }) => name === parked.step)
}

/** The steps at which a run in this state can be parked. */
export function parkedCandidates(state: RunStatus['state'], steps: readonly StepRecord[]): StepRecord[] {
  return steps.filter((step) => (dueWork({ status: { state }, steps }, step)?.state ?? 'done') !== 'done')
}

/** Why an operator should look at the run. Only `status.parked` also stops the run. */
export function parkedReason(record: RunRecord): string | undefined {
  const reason = record.status.parked?.text ?? suspendingBug(record.status)?.text
  const step = reason === undefined ? overdueSteps(record)[0] : undefined
  return step === undefined ? reason : `${step.name}: ${dueWork(record, step)?.error}`
}

/** The bug that keeps the run from going on. Most bugs do not stop a rollback. */
export function suspendingBug({ state, bug }: RunStatus): Bug | undefined {
  const stopsRollback = state === 'compensating' && bug?.changedFacts !== undefined
  return state === 'running' || stopsRollback ? bug : undefined
}

/** Whether this compensation has stopped for good. An older release that retries it changes only the other fields. */
export function awaitsOperator(undo: Attempts | undefined): boolean {
  return (
    undo?.state === 'open' && undo.isParked === true && undo.isOverdue === true && undo.dueMs === undefined
  )
}

/** The steps with overdue work, in the order in which the run has come to them. */
export function overdueSteps(record: RunRecord): StepRecord[] {
  const isOverdue = (work?: Attempts): boolean => work?.isOverdue === true && work.state === 'open'
  if (hasEnded(record)) return []
  const steps = record.steps.filter(
    (step) => (isOverdue(step) || isOverdue(step.undo)) && isOverdue(dueWork(record, step)),
  )
  return record.status.state === 'running' ? steps : steps.reverse()
}

/** The step, or its compensation if the run is rolling back or is undoing the losers of a race. */
export function dueWork({ status, steps }: RunSteps, step: StepRecord): Attempts | undefined {
  if (status.state !== 'running') return step.undo
  const isUndoingLoser =
    step.isUnused && steps.some(({ isInternal, state }) => isInternal && state === 'open')
  return (isUndoingLoser && step.undo) || step
}
