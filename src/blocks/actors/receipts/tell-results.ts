// A tell with an idempotency key leaves a receipt like a call, so that a tell and a call with one key count once. A
// space after the JSON marks a tell's receipt. Senders drop repeated tells, so a tell that finds such a receipt has a
// key that has expired, and must run.
import { exactJson } from '../../../core/base/exact-json.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { valueDialects } from '../../../core/contracts/values.ts'
import { maxPayloadBytes } from '../../../core/messages/bounded-json.ts'

/** The result of a tell whose method returned `undefined`. */
export const toldNothing = 'null  '

const notKept = 'a tell with this key has run, and its result could not be stored; use a new key'

export function isOfTell(text: string): boolean {
  return text.endsWith(' ')
}

/** Serializes a tell's result. Usually nobody reads it, so no value fails the tell or causes a warning. */
export function tellResult(value: unknown): string {
  try {
    const json = exactJson(value, valueDialects.internal)
    if (Buffer.byteLength(json) <= maxPayloadBytes) return json === '' ? toldNothing : `${json} `
  } catch {
    // The value has a cycle, or a getter that throws.
  }
  return `!${JSON.stringify({ althing: new AlthingError('not-found', notKept).toJSON() })} `
}
