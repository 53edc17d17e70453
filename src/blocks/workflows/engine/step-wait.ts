import type { WorkWait } from '../../../core/admission/work-wait.ts'
import { isWorkflow } from '../model/run-record.ts'
import type { Attempt } from './attempt.ts'
import type { Execution } from './execution.ts'
import { shareKeyOf } from './key-shares.ts'

/** What a budget needs to know of an attempt of a step. */
export function stepWait(execution: Execution, attempt: Attempt, maxAttempts?: number): WorkWait {
  const { record, journal } = execution
  return {
    key: shareKeyOf(record, true),
    priority: record.priority,
    sinceMs: (record.run ?? record).atMs,
    mayRequeue: isWorkflow(record) && maxAttempts !== 1,
    begin(onDrain) {
      const restart = attempt.stopTimeouts()
      const end = journal.job.slots?.lend(execution, () => execution.yields() && onDrain())
      return async (signal) => {
        await end?.(signal)
        restart()
      }
    },
  }
}
