// Reports the errors of a run's user code: as text for the run's record, and as lines in the log.
import { stackOf } from '../../../core/base/error-text.ts'
import { failureText } from '../../../core/base/failure-text.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import { firstFailureHint } from '../../../core/retries/retry-policy.ts'
import type { FailureDecision, FailureFacts } from '../model/after-failure.ts'
import { logFieldsOf, type StepRecord } from '../model/run-record.ts'
import type { Journal } from './journal.ts'

const maxErrorChars = 300
const maxStackChars = 2_000

export class FailureLog {
  readonly #journal: Journal
  readonly #isSilent: boolean

  constructor(journal: Journal, isSilent: boolean) {
    this.#journal = journal
    this.#isSilent = isSilent
  }

  describe(error: unknown): { readonly error: string; readonly stack: string | undefined } {
    return {
      error: failureText(error).slice(0, maxErrorChars),
      stack: stackOf(error, this.#journal.world)?.slice(0, maxStackChars),
    }
  }

  log(level: 'warn' | 'error', message: string, error: unknown, fields: object = {}): void {
    const { world, path } = this.#journal
    if (!this.#isSilent) logUserError(world, level, message, error, { ...logFieldsOf(path), ...fields })
  }

  /** Parks the run at a step that has hit a limit of Althing, or has misused it. In a rollback, the step fails. */
  parkAt(step: StepRecord, error: unknown): void {
    this.#journal.lifecycle.refuse(step, this.describe(error))
    const message = 'a workflow is parked; fix the cause, then retry, skip or cancel it'
    if (step.state === 'open') this.log('error', message, error, { step: step.name })
  }

  /** Call it once the decision has been applied. */
  logAttempt(error: unknown, facts: FailureFacts, { report }: FailureDecision): void {
    const { run, step, work, isCompensation } = facts
    const isOrdinaryStep = run.isWorkflow && !run.isFinal && !isCompensation
    const hint = isOrdinaryStep && report === 'retrying' && firstFailureHint(work.attempts)
    const message = isCompensation ? 'a workflow compensation failed' : 'a workflow step failed'
    // If the function does not catch a failed step, the run logs that as an error.
    const mayBeCaught = work.state === 'failed' && run.isWorkflow
    const level = report === 'retrying' || mayBeCaught ? 'warn' : 'error'
    const showsAsParked = report === 'exhausted' && work.isOverdue && !work.isParked
    const parked = showsAsParked && { hint: 'the run shows as parked, and is retried until this succeeds' }
    this.log(level, message, error, { step: step.name, attempt: work.attempts, ...hint, ...parked })
  }
}
