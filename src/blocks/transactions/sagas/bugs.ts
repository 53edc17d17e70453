import { isAlthingError } from '../../../core/contracts/errors.ts'
import { wishOf } from '../../queues/job-errors.ts'

/** Where a saga's function is when it throws. `replaying`: an earlier pass got further with the same results. */
export type Stage = 'before-steps' | 'first-pass' | 'replaying' | 'resumed'

/** By name: errors of another realm count, and a user's named subclasses do not. */
const languageErrors: readonly unknown[] = [
  'TypeError',
  'ReferenceError',
  'RangeError',
  'SyntaxError',
  'URIError',
]

/** Whether an error of a saga's function is a programming error. Any other is a decision to undo the saga. */
export function isBug(error: unknown, stage: Stage): boolean {
  if (stage === 'before-steps' || wishOf(error).reason === 'rejected') return false
  if (stage === 'replaying') return true
  if (isAlthingError(error)) return stage === 'resumed' && error.code === 'invalid-argument'
  return languageErrors.includes((error as Partial<Error> | undefined)?.name)
}
