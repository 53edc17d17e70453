// A user's key is text, and is stored as UTF-8.
import { isUtf8 } from 'node:buffer'
import {
  type ByteString,
  byteStringFromText,
  bytesFromByteString,
  textFromByteString,
} from '../base/bytes.ts'
import { invalidArgument } from '../contracts/errors.ts'
import type { KeyRange } from '../contracts/store.ts'

const loneSurrogate = /\p{Surrogate}/u
const notAscii = /\P{ASCII}/u
const notByte = /[\u0100-\uffff]/
const escapeBase = 0xdc00

/** Throws `invalid-argument`. */
export function keyFrom(key: string): ByteString {
  if (typeof key !== 'string') throw invalidArgument('key', key, 'a string')
  // UTF-8 has no form for half a surrogate pair: two such keys would become one.
  if (loneSurrogate.test(key)) throw invalidArgument('key', key, 'well-formed Unicode (no lone surrogates)')
  return byteStringFromText(key)
}

/** A key that is not UTF-8 has its bytes above 0x7f as U+DC80..U+DCFF, like Python's `surrogateescape`. No text has that name. */
export function textOfKey(key: ByteString): string {
  try {
    return textFromByteString(key)
  } catch {
    return key.replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(escapeBase + byte.charCodeAt(0)))
  }
}

/** For reads and deletes: also takes the names that {@link textOfKey} gives. */
export function storedKeyFrom(key: string): ByteString {
  if (typeof key !== 'string') return keyFrom(key)
  if (!notAscii.test(key)) return key
  const bytes = key.replace(/[\udc80-\udcff]/gu, (sign) =>
    String.fromCharCode(sign.charCodeAt(0) - escapeBase),
  )
  return bytes !== key && !notByte.test(bytes) && textOfKey(bytes) === key ? bytes : keyFrom(key)
}

/**
 * A comparison or operation that a user wrote by hand, with its text keys encoded. Programs pass byte strings here too. These stay: they are
 * UTF-8 already, or binary, which shows in a control character or a trailing 0xff.
 */
export function withEncodedKeys<Part extends KeyRange>(part: Part): Part {
  // The store refuses what is malformed.
  if (typeof part?.key !== 'string') return part
  const { key, end } = part
  const isText = isTextKey(key)
  if (typeof end !== 'string') return isText ? { ...part, key: keyFrom(key) } : part
  if (!isText && !notByte.test(end)) return part
  const encoded = isText ? keyFrom(key) : key
  return { ...part, key: encoded, end: end === `${key}\xff` ? `${encoded}\xff` : keyFrom(end) }
}

function isTextKey(key: string): boolean {
  if (!notAscii.test(key)) return false
  return notByte.test(key) || !(/\p{Control}|\xff$/u.test(key) || isUtf8(bytesFromByteString(key)))
}
