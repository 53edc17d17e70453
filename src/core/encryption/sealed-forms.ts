// The two stored forms of a sealed value. Each is a readable head, and then a box of `keyring.ts`, which authenticates
// that head. No JSON and no UTF-8 text starts like the first, and no JSON like the second.
//
//     bytes:  FF "SEAL" 01 | id's length (1) | id | summary's length (2) | summary | box
//     text:   $sealed:ID:  | box in base64
//
// An engine's plain keys hold only text, so they have the first form in base64.
import { asBuffer, bytesFromText } from '../base/bytes.ts'

const bytesMark = Buffer.from('\xffSEAL\x01', 'latin1')
const base64Mark = bytesMark.toString('base64')
const textMark = '$sealed:'

/** What sealing adds to bytes at most, apart from a summary. */
export const sealingBytes = 128
export const maxSummaryBytes = 0xffff

/** Exactly what sealing with this key adds to bytes without a summary: the head, and a box's salt, nonce and tag. */
export const sealingBytesOf = (keyId: string): number => bytesMark.length + 3 + keyId.length + 40

export interface SealedParts {
  readonly keyId: string
  readonly head: Uint8Array | string
  /** What operators see in place of the value. It may be empty. */
  readonly summary: Uint8Array
  readonly box: Uint8Array
}

export function isSealedBytes(value: Uint8Array): boolean {
  return value[0] === bytesMark[0] && bytesMark.equals(value.subarray(0, bytesMark.length))
}

export const isSealedText = (text: string): boolean => text.startsWith(textMark)

export const isSealedInPlainKey = (text: string): boolean => text.startsWith(base64Mark)

/** The value of a plain key as a store key holds it. */
export function bytesOfPlainKey(text: string): Uint8Array {
  return isSealedInPlainKey(text) ? Buffer.from(text, 'base64') : bytesFromText(text)
}

/** The id of the key that has sealed a stored value, or `undefined` if the value is plain. */
export function keyIdOf(stored: Uint8Array | string): string | undefined {
  if (typeof stored !== 'string') return isSealedBytes(stored) ? bytesParts(stored).keyId : undefined
  return isSealedText(stored) ? stored.slice(textMark.length, textHeadLength(stored) - 1) : undefined
}

export function bytesHead(keyId: string, summary: Uint8Array = new Uint8Array()): Buffer {
  const lengths = Buffer.of(summary.length >> 8, summary.length & 0xff)
  return Buffer.concat([bytesMark, Buffer.of(keyId.length), Buffer.from(keyId), lengths, summary])
}

export const textHead = (keyId: string): string => `${textMark}${keyId}:`

/** A damaged value gives parts that fail to authenticate. */
export function bytesParts(stored: Uint8Array): SealedParts {
  const idEnd = bytesMark.length + 1 + (stored[bytesMark.length] ?? 0)
  const headEnd = idEnd + 2 + (((stored[idEnd] ?? 0) << 8) | (stored[idEnd + 1] ?? 0))
  return {
    keyId: asBuffer(stored).toString('latin1', bytesMark.length + 1, idEnd),
    head: stored.subarray(0, headEnd),
    summary: stored.subarray(idEnd + 2, headEnd),
    box: stored.subarray(headEnd),
  }
}

export function textParts(stored: string): Omit<SealedParts, 'summary'> {
  const headEnd = textHeadLength(stored)
  return {
    keyId: stored.slice(textMark.length, headEnd - 1),
    head: stored.slice(0, headEnd),
    box: Buffer.from(stored.slice(headEnd), 'base64'),
  }
}

function textHeadLength(stored: string): number {
  return Math.max(stored.indexOf(':', textMark.length), textMark.length) + 1
}
