// Inputs and results are stored as JSON text.
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { maxPayloadBytes } from '../../../core/messages/bounded-json.ts'

/** Of a signal, an update, a reply, the published state and a heartbeat. */
export const maxValueBytes = 64 * 1024
/** Of an input or a result. */
export const payloadBytesMax = maxPayloadBytes

export function valueIn(text: string | undefined): unknown {
  return text === undefined || text === '' ? undefined : parseExactJson(text)
}

/** An update, and so the result of the wait that took it, begins with the id of its reply. */
export function updateIdIn(text = ''): string | undefined {
  return /^\{"id":"([\da-f]{64})"/.exec(text)?.[1]
}

/** A large value is stored in parts. */
export function isLarge(text: string): boolean {
  return 3 * text.length > maxValueBytes && Buffer.byteLength(text) > maxValueBytes
}
