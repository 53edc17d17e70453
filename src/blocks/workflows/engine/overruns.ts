// On a serverless host, the end of a call of `work()` may cut a step off. Only a step that never fits parks its run.
import { AlthingError } from '../../../core/contracts/errors.ts'
import { maxOverruns, neverFits, type Shifts, type ShiftWork } from '../../../core/contracts/shifts.ts'
import { untilFired } from '../../../core/contracts/waiting.ts'
import { maxPriority } from '../../../core/messages/message.ts'
import { reject, withRetryHint } from '../../../core/retries/retry-errors.ts'
import type { AttemptMeter } from '../../../core/serverless/attempt-meter.ts'
import { limitError, passingLimit } from '../model/bugs.ts'
import type { RunRecord } from '../model/run-record.ts'
import type { Activity } from './activity.ts'
import type { Attempt } from './attempt.ts'
import type { Components } from './components.ts'

const adviceForModels =
  "raise the timeout of work() or workRoute, and your host's limit on a function's duration, or ask for a shorter reply"
/** The silent model may be slow instead of down, and then each request is paid for. So the delays double. */
const outageDelays = { firstMs: 300_000, maxMs: 6 * 3_600_000 }

export function shiftWorkOf(record: RunRecord, { step, work, options, isCompensation }: Activity): ShiftWork {
  return {
    queue: record.dispatch.queue,
    step: isCompensation ? `undo ${step.name}` : step.name,
    timeoutMs: options.timeoutMs,
    isHarmless:
      options.isAtomic === true ||
      step.effect === 'none' ||
      step.isInternal === true ||
      step.lock !== undefined,
    overruns: work.overruns,
    landmark: work.landmark,
  }
}

/** A step that was cut off starts only as a call opens. Behind a backlog, its run would come too late for every call. */
export function priorityAfterYield({ steps, dispatch: { priority } }: RunRecord): number | undefined {
  const wasCutOff = steps.some((step) =>
    [step, step.undo].some((work) => work?.state === 'open' && work.overruns),
  )
  return wasCutOff ? Math.min(maxPriority, (priority ?? 0) + 1) : priority
}

/** Stores the meter's verdict if the call ends before the attempt does. Call the result at the attempt's end. */
export function countOverruns(
  shifts: Shifts,
  { journal: { lifecycle, world }, scheduler, pass }: Pick<Components, 'journal' | 'scheduler' | 'pass'>,
  { step, work }: Activity,
  attempt: Attempt,
  meter: AttemptMeter,
): () => void {
  const count = async (): Promise<void> => {
    if (scheduler.taskOver.fired !== undefined) return
    if (meter.hasProgressed) lifecycle.noteProgress(step, work)
    const verdict = meter.cutOff()
    const mayFit = (verdict.overruns ?? 0) < maxOverruns
    if (mayFit) {
      lifecycle.noteStep(step, verdict, work)
      if (meter.isUnanswered && meter.hasHadWholeCall)
        pass.announceRetry(silence(shifts), world.clock.wallMs())
      return await scheduler.save()
    }
    if (meter.suggestsOutage) {
      // Each slow retry is a single request.
      lifecycle.noteStep(step, { overruns: maxOverruns - 1 }, work)
      const minDelayMs = Math.min(outageDelays.firstMs * 2 ** work.failures, outageDelays.maxMs)
      attempt.abandon(passingLimit(withRetryHint(silence(shifts), { reason: 'rejected', minDelayMs })))
    } else {
      // An operator's retry begins a new count.
      lifecycle.noteStep(step, { overruns: undefined }, work)
      const advice = meter.isGenerating || meter.isUnanswered ? adviceForModels : undefined
      attempt.abandon(limitError(reject(neverFits(`the step "${step.name}"`, shifts, advice))))
    }
    await untilFired(scheduler.taskOver.signal)
  }
  shifts.beforeHandOver.add(count)
  return () => {
    shifts.beforeHandOver.delete(count)
    meter.end()
  }
}

function silence({ lengthMs }: Shifts): Error {
  const what = `the model sent nothing within the ${Math.round(lengthMs)} ms of a call of work()`
  return new AlthingError('timeout', `${what}; unless its provider is down, ${adviceForModels}`)
}
