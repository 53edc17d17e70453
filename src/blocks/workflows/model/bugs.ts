import type { ValueDialect } from '../../../core/contracts/values.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { reject, retryHintOf } from '../../../core/retries/retry-errors.ts'
import { jsonText } from './json-text.ts'
import { payloadBytesMax } from './values.ts'

/** The situation in which a workflow's function has thrown. */
export interface ThrowSite {
  /** True if an earlier task got further with the same results. */
  readonly isReplaying: boolean
  /** True if the error passes on a verdict: a deliberate, final outcome such as the failure of a step. */
  readonly followsVerdict: boolean
}

/** Between the replays of a run that a bug has suspended. */
export const bugBackoff = { minMs: 1_000, maxMs: 60_000 }

/** Programming errors are matched by name, so that those of another realm count, and users' named subclasses do not. */
const mistakeNames = /^(Type|Reference|Range|Syntax|URI|Assertion|\$?Zod|Vali)Error$/

/** Whether an error of the function suspends the run. Only a verdict rolls it back, since other errors may be bugs. */
export function isBug(error: unknown, { isReplaying, followsVerdict }: ThrowSite): boolean {
  if (retryHintOf(error).reason === 'rejected') return false
  return isReplaying || !followsVerdict || isMistake(error)
}

/** Whether an error is certainly a programming mistake, and not a decision of the code. */
export function isMistake(error: unknown): boolean {
  if (isLimitError(error)) return true
  // The function has awaited the loser of a race.
  if (isAlthingError(error, 'aborted') && error.details?.['step'] !== undefined) return true
  // Althing has refused a call. Failed steps have other codes.
  if (isAlthingError(error))
    return error.outcome === 'none' && ['invalid-argument', 'too-large'].includes(error.code)
  return mistakeNames.test(String((error as Partial<Error> | undefined)?.name))
}

/** A set, because the marked errors may be the user's own objects, which we must not change. */
const limitErrors = new WeakSet<object>()

/** Marks an error as an exceeded limit or a misuse of Althing. Such an error parks the run instead of failing it. */
export function limitError(error: unknown): Error {
  limitErrors.add(error as Error)
  return error as Error
}

export function isLimitError(error: unknown): boolean {
  return limitErrors.has(error as object)
}

const passingLimits = new WeakSet<object>()

/** Like {@link limitError}, for a limit that an outage may explain. The parked run goes on being retried, slowly. */
export function passingLimit(error: Error): Error {
  passingLimits.add(error)
  return limitError(error)
}

export function isPassingLimit(error: unknown): boolean {
  return passingLimits.has(error as object)
}

/** Serializes a step's value before anything has committed. A failure is final, since another attempt cannot help. */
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
