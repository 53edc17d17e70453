import { currentOperation } from '../../../core/contracts/tracing.ts'
import { countWork } from '../../../core/contracts/work-meter.ts'
import { placeOf, type RunRecord } from '../model/run-record.ts'

/** Adds the run's name and id to the current span, so that a search by id finds it. */
export function traceWorkflow(path: string): void {
  const operation = currentOperation()
  if (operation === undefined) return
  const { name, id } = placeOf(path)
  operation.set({ 'althing.workflow.name': name, 'althing.workflow.id': id })
}

/** Records in a task's span what the run waits for until its next task. */
export function traceSuspension({ steps }: RunRecord): void {
  const operation = currentOperation()
  const step = operation && steps.findLast(({ state }) => state === 'open')
  if (step === undefined || (step.kind === 'step' && step.dueMs === undefined)) return
  operation?.set({ 'althing.workflow.waits_in': step.kind, 'althing.workflow.waits_for': step.name })
}

export function countWorkflow(path: string, { status, timing, identity: { period } }: RunRecord): void {
  const { state, endMs = timing.startMs } = status
  // A delay is no part of the run's duration.
  const fromMs = timing.dueMs ?? (period?.number === 1 ? period.atMs : timing.startMs)
  countWork('workflow', placeOf(path).name, Math.max(0, endMs - fromMs), state !== 'completed')
}
