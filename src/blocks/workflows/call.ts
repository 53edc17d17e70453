import type { StepRecord } from './saga-record.ts'

/** One call of `step`, `sleep`, `waitFor` or the like, until the function has its outcome. */
export interface Call {
  readonly step: StepRecord
  /** Ends its wait or its attempt, when it has lost a race. */
  stop?: (() => void) | undefined
  /** Gives the function the outcome of the step, which is done or has failed. Only the first call counts. */
  finish(): void
}
