import { isResponse } from '../../../core/base/any-realm.ts'
import { textFromBytes } from '../../../core/base/bytes.ts'
import { type ValueDialect, valueDialects } from '../../../core/contracts/values.ts'
import { boundedJson, boundedResult } from '../../../core/messages/bounded-json.ts'

/** Serializes what a user's function has returned. Throws `invalid-argument` or `too-large`. */
export function jsonText(
  field: string,
  value: unknown,
  maxBytes?: number,
  dialect: ValueDialect = valueDialects.internal,
): string {
  // A fetch `Response` would serialize as `{}`, and so fail the usual check of `ok`.
  const kept = isResponse(value) ? { ok: value.ok, status: value.status } : value
  return textFromBytes(boundedResult(field, kept, maxBytes, dialect))
}

/** Serializes a value that the user passes in, such as an input. Throws like `jsonText`. */
export function inputText(
  field: string,
  value: unknown,
  maxBytes?: number,
  dialect: ValueDialect = valueDialects.internal,
): string {
  return textFromBytes(boundedJson(field, value, maxBytes, dialect))
}
