import { maxOverruns, neverFits, type Shifts } from '../../../core/contracts/shifts.ts'
import { untilFired } from '../../../core/contracts/waiting.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import type { Attempts, StepRecord } from '../model/run-record.ts'
import type { Attempt } from './attempt.ts'
import type { Components } from './components.ts'
import { limitError } from '../model/bugs.ts'

/**
 * On a serverless platform, counts how often this step outlasts a whole call of `work()`, and parks the run if the
 * step never fits into one. Returns a function that stops counting.
 */
export function countOverruns(
  shifts: Shifts,
  { journal: { world, lifecycle }, scheduler }: Pick<Components, 'journal' | 'scheduler'>,
  attempt: Attempt,
  step: StepRecord,
  work: Attempts,
): () => void {
  const sinceMs = world.clock.monotonicMs()
  const count = async (): Promise<void> => {
    if (!shifts.hasHadWholeCall(sinceMs) || scheduler.taskOver.fired !== undefined) return
    const overruns = (work.overruns ?? 0) + 1
    // An operator's retry begins a new count.
    lifecycle.noteStep(step, { overruns: overruns < maxOverruns ? overruns : undefined }, work)
    if (overruns < maxOverruns) return await scheduler.save()
    attempt.abandon(limitError(reject(neverFits(`the step "${step.name}"`, shifts))))
    await untilFired(scheduler.taskOver.signal)
  }
  shifts.beforeHandOver.add(count)
  return () => void shifts.beforeHandOver.delete(count)
}
