import type { ValueDialect } from '../../../core/contracts/values.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { reject, retryHintOf } from '../../../core/retries/retry-errors.ts'
import { jsonText } from './json-text.ts'
import { payloadBytesMax } from './values.ts'

/** Where a saga's function is when it throws. */
export interface ThrowSite {
  /** An earlier task got further with the same results. */
  readonly isReplaying: boolean
  /** The error passes a verdict on, such as the failure of a step. */
  readonly followsVerdict: boolean
}

/** By name: errors of another realm count, and a user's named subclasses do not. */
const mistakes = /^(Type|Reference|Range|Syntax|URI|Assertion|\$?Zod|Vali)Error$/

/** Whether an error of a saga's function parks the run. Only a verdict undoes it, since any other error may be a bug. */
export function isBug(error: unknown, { isReplaying, followsVerdict }: ThrowSite): boolean {
  if (retryHintOf(error).reason === 'rejected') return false
  return isReplaying || !followsVerdict || isMistake(error)
}

/** Whether an error is certainly no decision of the code. */
export function isMistake(error: unknown): boolean {
  if (isLimitError(error)) return true
  // The function has awaited the loser of a race.
  if (isAlthingError(error, 'aborted') && error.details?.['step'] !== undefined) return true
  // Althing has refused a call. Failed steps have other codes.
  if (isAlthingError(error))
    return error.outcome === 'none' && ['invalid-argument', 'too-large'].includes(error.code)
  return mistakes.test(String((error as Partial<Error> | undefined)?.name))
}

const limitErrors = new WeakSet<object>()

/** Marks an error as a limit or misuse of Althing. It parks the workflow where another would fail the step or the run. */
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
  maxBytes = payloadBytesMax,
  dialect?: ValueDialect,
): string {
  try {
    return jsonText(field, value, maxBytes, dialect)
  } catch (error) {
    throw reject(limitError(error))
  }
}
