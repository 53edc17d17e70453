// On a serverless host, the end of a call of `work()` may cut a step off. Only a step that never fits parks its run.
import { maxOverruns, neverFits, type Shifts, type ShiftWork } from '../../../core/contracts/shifts.ts'
import { untilFired } from '../../../core/contracts/waiting.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import type { AttemptMeter } from '../../../core/serverless/attempt-meter.ts'
import { limitError } from '../model/bugs.ts'
import type { RunRecord } from '../model/run-record.ts'
import type { Activity } from './activity.ts'
import type { Attempt } from './attempt.ts'
import type { Components } from './components.ts'

const adviceForModels =
  "raise the timeout of work() or workRoute, and your host's limit on a function's duration, or ask for a shorter reply"

export function shiftWorkOf(record: RunRecord, { step, work, options, isCompensation }: Activity): ShiftWork {
  return {
    queue: record.dispatch.queue,
    step: isCompensation ? `undo ${step.name}` : step.name,
    timeoutMs: options.timeoutMs,
    overruns: work.overruns,
    landmark: work.landmark,
  }
}

/** Stores the meter's verdict if the call ends before the attempt does. Call the result at the attempt's end. */
export function countOverruns(
  shifts: Shifts,
  { journal: { lifecycle }, scheduler }: Pick<Components, 'journal' | 'scheduler'>,
  { step, work }: Activity,
  attempt: Attempt,
  meter: AttemptMeter,
): () => void {
  const count = async (): Promise<void> => {
    if (scheduler.taskOver.fired !== undefined) return
    if (meter.hasProgressed) lifecycle.noteProgress(step, work)
    const verdict = meter.cutOff()
    const mayFit = (verdict.overruns ?? 0) < maxOverruns
    // An operator's retry begins a new count.
    lifecycle.noteStep(step, mayFit ? verdict : { overruns: undefined }, work)
    if (mayFit) return await scheduler.save()
    const advice = meter.isGenerating ? adviceForModels : undefined
    attempt.abandon(limitError(reject(neverFits(`the step "${step.name}"`, shifts, advice))))
    await untilFired(scheduler.taskOver.signal)
  }
  shifts.beforeHandOver.add(count)
  return () => {
    shifts.beforeHandOver.delete(count)
    meter.end()
  }
}
