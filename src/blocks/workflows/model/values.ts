// Inputs and results are stored as JSON text.
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { maxPayloadBytes } from '../../../core/messages/bounded-json.ts'

/** The size limit of a signal, an update, a reply and a heartbeat. */
export const maxValueBytes = 64 * 1024
/** The published state stays in the run's record. Pages are never rewritten, so they would keep each of its versions. */
export const maxStateBytes = 256 * 1024
/** The size limit of an input or a result. */
export const payloadBytesMax = maxPayloadBytes

export function valueIn(text: string | undefined): unknown {
  return text === undefined || text === '' ? undefined : parseExactJson(text)
}

/** The id of an update's reply. It begins the update's JSON, and so the result of the wait that took the update. */
export function updateIdIn(text = ''): string | undefined {
  return /^\{"id":"([\da-f]{64})"/.exec(text)?.[1]
}

const oversizeStart = '{ "error":'

/** The state as it is stored. One that is too large gives way to an error. No plain value has that space. */
export function storableState(text: string): string {
  const bytes = Buffer.byteLength(text)
  if (bytes <= maxStateBytes) return text
  return `${oversizeStart}"the state has ${bytes} bytes as JSON, but may have at most ${maxStateBytes}; publish a summary, and store the rest elsewhere"}`
}

/** Why this stored state cannot be read, if it was too large. */
export function stateErrorIn(stored: string | undefined): string | undefined {
  return stored?.startsWith(oversizeStart) ? (valueIn(stored) as { error: string }).error : undefined
}

const sealedStart = '{ "bytes":'
const sealedEnd = '","encrypted":true}'

/**
 * The stored form of an encrypted value. It is JSON, in which SQL views see only the last of two fields with one name.
 * No plain value has that space.
 */
export function sealedValue(plain: string, sealed: string): string {
  return `${sealedStart}${Buffer.byteLength(plain)},"encrypted":"${sealed}${sealedEnd}`
}

export function sealedTextIn(stored: string): string | undefined {
  if (!stored.startsWith(sealedStart)) return undefined
  // A damaged value keeps the look of a sealed one, and fails to open.
  return `$sealed:${stored.slice(stored.indexOf('$') + '$sealed:'.length, -sealedEnd.length)}`
}

/** Whether a value must be stored in parts. A character has at most three bytes, so short texts need no count. */
export function isLarge(text: string): boolean {
  // The engine and the stores must agree on this, so an encrypted value counts with its plain size.
  if (text.startsWith(sealedStart)) return Number.parseInt(text.slice(sealedStart.length), 10) > maxValueBytes
  return 3 * text.length > maxValueBytes && Buffer.byteLength(text) > maxValueBytes
}
