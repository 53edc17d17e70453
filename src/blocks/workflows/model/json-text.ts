import { isResponse } from '../../../core/base/any-realm.ts'
import { keeps } from '../../../core/contracts/compatibility.ts'
import { type DateSetting, dialectOf } from '../../../core/contracts/values.ts'
import { textFromBytes } from '../../../core/base/bytes.ts'
import { boundedJson, boundedResult } from '../../../core/messages/bounded-json.ts'

/** What a user's function has returned, as it is stored. Throws `invalid-argument` or `too-large`. */
export function jsonText(world: DateSetting, field: string, value: unknown, bytesMax?: number): string {
  // As `{}`, a successful response would fail the usual check of `ok`.
  const kept =
    isResponse(value) && !keeps(world, 'step-response') ? { ok: value.ok, status: value.status } : value
  return textFromBytes(boundedResult(field, kept, bytesMax, dialectOf(world)))
}

/** The same for an argument. */
export function inputText(world: DateSetting, field: string, value: unknown, bytesMax?: number): string {
  return textFromBytes(boundedJson(field, value, bytesMax, dialectOf(world)))
}
