import { bytesFromText } from '../base/bytes.ts'
import { refusal } from '../contracts/errors.ts'
import { resultJson, type ValueDialect } from '../contracts/values.ts'
import { dataText } from './message.ts'

/** The size limit of an input or result. Steps, workflows and actors share it, so each accepts the others' values. */
export const maxPayloadBytes = 16 * 1024 * 1024

/** The default limit. It leaves room for the surrounding record in a value of any engine. */
const bytesMaxDefault = 512 * 1024

/** Encodes a user's value as JSON, or as no bytes for `undefined`. Throws `invalid-argument` or `too-large`. */
export function boundedJson(
  field: string,
  value: unknown,
  maxBytes = bytesMaxDefault,
  dialect?: ValueDialect,
): Uint8Array {
  return bounded(field, dataText(value, field, dialect), maxBytes)
}

/** Like {@link boundedJson}, by the more lenient rules for a handler's result. */
export function boundedResult(
  field: string,
  value: unknown,
  maxBytes = bytesMaxDefault,
  dialect?: ValueDialect,
): Uint8Array {
  return bounded(field, resultJson(field, value, dialect), maxBytes)
}

/** Encodes a text. Throws `too-large` above `maxBytes`. */
export function bounded(field: string, text: string, maxBytes: number): Uint8Array {
  const bytes = bytesFromText(text)
  if (bytes.length <= maxBytes) return bytes
  const message = `${field} has ${bytes.length} bytes as JSON, but may have at most ${maxBytes}; store it elsewhere and pass its name`
  throw refusal('too-large', message, { field, limit: maxBytes })
}
