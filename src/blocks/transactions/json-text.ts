import { textFromBytes } from '../../core/base/bytes.ts'
import { boundedJson, boundedResult } from '../../core/messages/bounded-json.ts'

/** What a user's function has returned, as it is stored. Throws `invalid-argument` or `too-large`. */
export function jsonText(field: string, value: unknown, bytesMax?: number): string {
  return textFromBytes(boundedResult(field, value, bytesMax))
}

/** The same for an argument. */
export function inputText(field: string, value: unknown, bytesMax?: number): string {
  return textFromBytes(boundedJson(field, value, bytesMax))
}
