import { isResponse } from '../../../core/base/any-realm.ts'
import { textFromBytes } from '../../../core/base/bytes.ts'
import { type ValueDialect, valueDialects } from '../../../core/contracts/values.ts'
import { boundedJson, boundedResult } from '../../../core/messages/bounded-json.ts'

/** What a user's function has returned, as it is stored. Throws `invalid-argument` or `too-large`. */
export function jsonText(
  field: string,
  value: unknown,
  maxBytes?: number,
  dialect: ValueDialect = valueDialects.internal,
): string {
  // As `{}`, a successful response would fail the usual check of `ok`.
  const kept = isResponse(value) ? { ok: value.ok, status: value.status } : value
  return textFromBytes(boundedResult(field, kept, maxBytes, dialect))
}

/** The same for an argument. */
export function inputText(
  field: string,
  value: unknown,
  maxBytes?: number,
  dialect: ValueDialect = valueDialects.internal,
): string {
  return textFromBytes(boundedJson(field, value, maxBytes, dialect))
}
