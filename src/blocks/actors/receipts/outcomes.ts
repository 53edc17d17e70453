// Records the outcome of an actor call that committed nothing: an error, a cancellation or a result. It is kept among
// the receipts, under the call's serial number. So the caller's own resend finds it, but the user's retry does not,
// even with the same key.
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { Request } from '../actor-parts.ts'
import { type Answer, answerOf, type Size, type Write } from '../storage/write.ts'
import { errorJson, errorOfWire, messageJson } from '../wire.ts'
import { erasedResult } from './receipts.ts'
import { toldNothing } from './tell-results.ts'

const erasedMessage = 'this call has run before, and its result was erased with the actor; use a new key'
const thrownMark = '!'

export function outcomeName(request: Request): string {
  return `=${request.serial()}`
}

/** Remembers an outcome on this host. Adding it to `write` makes it known to the next owner too. */
export function recordOutcome(write: Write, room: Size, { request, isThrown, value }: Answer): void {
  let text: string
  try {
    text = isThrown ? thrownMark + errorJson(value) : messageJson('the result', value)
  } catch (error) {
    text = thrownMark + errorJson(error)
  }
  write.actor.partition.receipts.set(outcomeName(request), text)
  if (write.bytes + Buffer.byteLength(text) < room.receiptBytes / 2)
    write.addReceipt(outcomeName(request), text)
}

/** The answer to a repeat, from its receipt or its outcome. */
export function recordedAnswer(request: Request, text: string): Answer {
  if (text === erasedResult) return answerOf(request, true, new AlthingError('not-found', erasedMessage))
  if (text === toldNothing) return answerOf(request, false, undefined, '')
  if (text.startsWith(thrownMark)) return answerOf(request, true, errorOfWire(parseExactJson(text.slice(1))))
  return answerOf(request, false, text === '' ? undefined : parseExactJson(text), text)
}
