import { bytesFromText } from '../base/bytes.ts'
import { refusal } from '../contracts/errors.ts'
import { resultJson, type ValueDialect } from '../contracts/values.ts'
import { dataText } from './message.ts'

/** Of an input or result of a step, a workflow or an actor's call. Each of them can keep what another hands it. */
export const maxPayloadBytes = 16 * 1024 * 1024

/** Leaves room for the record around it in a value of any engine. */
const bytesMaxDefault = 512 * 1024

/** A user's value as JSON; no bytes for `undefined`. Throws `invalid-argument` or `too-large`. */
export function boundedJson(
  field: string,
  value: unknown,
  maxBytes = bytesMaxDefault,
  dialect?: ValueDialect,
): Uint8Array {
  return bounded(field, dataText(value, field, dialect), maxBytes)
}

/** The same for what a handler has returned. */
export function boundedResult(
  field: string,
  value: unknown,
  maxBytes = bytesMaxDefault,
  dialect?: ValueDialect,
): Uint8Array {
  return bounded(field, resultJson(field, value, dialect), maxBytes)
}

/** Throws `too-large`. */
export function bounded(field: string, text: string, maxBytes: number): Uint8Array {
  const bytes = bytesFromText(text)
  if (bytes.length <= maxBytes) return bytes
  const message = `${field} has ${bytes.length} bytes as JSON, but may have at most ${maxBytes}; store it elsewhere and pass its name`
  throw refusal('too-large', message, { field, limit: maxBytes })
}
