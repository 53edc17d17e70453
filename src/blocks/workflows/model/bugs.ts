import type { ValueDialect } from '../../../core/contracts/values.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { reject, wishOf } from '../../../core/retries/retry-errors.ts'
import { jsonText } from './json-text.ts'
import { payloadBytesMax } from './values.ts'

/** Where a saga's function is when it throws. `replaying`: an earlier task got further with the same results. */
export type ThrowSite = 'first-task' | 'replaying' | 'resumed'

/** By name: errors of another realm count, and a user's named subclasses do not. */
const languageErrors: readonly unknown[] = [
  'TypeError',
  'ReferenceError',
  'RangeError',
  'SyntaxError',
  'URIError',
]

/** Whether an error of a saga's function is a programming error. Any other is a decision to undo the workflow. */
export function isBug(error: unknown, site: ThrowSite): boolean {
  if (wishOf(error).reason === 'rejected') return false
  if (site === 'replaying') return true
  if (isAlthingError(error, 'invalid-argument') && site === 'resumed') return true
  // The function has awaited the loser of a race.
  if (isAlthingError(error, 'aborted') && error.details?.['step'] !== undefined) return true
  // Althing has refused a call. Failed steps have other codes.
  if (isAlthingError(error))
    return error.outcome === 'none' && ['invalid-argument', 'too-large'].includes(error.code)
  return languageErrors.includes((error as Partial<Error> | undefined)?.name)
}

const limitErrors = new WeakSet<object>()

/** Marks an error inside a step as a limit or misuse of Althing. It parks the workflow where another would fail the step. */
export function limitError(error: unknown): Error {
  limitErrors.add(error as Error)
  return error as Error
}

export function isLimitError(error: unknown): boolean {
  return limitErrors.has(error as object)
}

/** For a value of which nothing has committed yet. Another attempt could not help. */
export function textWithin(
  field: string,
  value: unknown,
  bytesMax = payloadBytesMax,
  dialect?: ValueDialect,
): string {
  try {
    return jsonText(field, value, bytesMax, dialect)
  } catch (error) {
    throw reject(limitError(error))
  }
}
