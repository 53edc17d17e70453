import type { Clock } from '../../core/contracts/world.ts'
import { explainViolation } from '../checkers/explain-violation.ts'
import { checkLinearizability } from '../checkers/linearizability.ts'
import type { AnySequentialModel } from '../checkers/sequential-model.ts'
import type { Operation } from '../history/operation.ts'
import { InvariantViolation } from './violation.ts'

const name = 'linearizable'

export interface HistoryLimits {
  /** The clock that measures the time limit. */
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** The time limit for checking one history, in milliseconds. Beyond it, the result is unknown. */
  readonly timeLimitMs: number
}

export interface HistoryJudgement {
  readonly violation: InvariantViolation | undefined
  /** True if the check reached its limit before deciding. */
  readonly isUnknown: boolean
}

/** Checks that the history observed by clients is linearizable, without relying on any server state. */
export function checkLinearizableHistory(
  model: AnySequentialModel,
  operations: readonly Operation[],
  limits: HistoryLimits,
): HistoryJudgement {
  const result = checkLinearizability(model, operations, limits)
  if (result.violation === undefined) return { violation: undefined, isUnknown: result.verdict === 'unknown' }
  const { text } = explainViolation(model, result.violation, { clock: limits.clock, timeLimitMs: 5_000 })
  const violation = new InvariantViolation(name, `${model.name}: ${result.violation.message}`, text)
  return { violation, isUnknown: false }
}
