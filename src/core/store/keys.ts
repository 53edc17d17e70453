// Converts between users' keys, which are text, and the UTF-8 byte strings that the store keeps.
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

/** Encodes a user's key. Throws `invalid-argument`. */
export function keyFrom(key: string): ByteString {
  if (typeof key !== 'string') throw invalidArgument('key', key, 'a string')
  // UTF-8 has no form for half a surrogate pair: two such keys would become one.
  if (loneSurrogate.test(key)) throw invalidArgument('key', key, 'well-formed Unicode (no lone surrogates)')
  return byteStringFromText(key)
}

/** Decodes a key. If it is not UTF-8, high bytes become U+DC80..U+DCFF, like Python's `surrogateescape`. */
export function textOfKey(key: ByteString): string {
  try {
    return textFromByteString(key)
  } catch {
    return key.replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(escapeBase + byte.charCodeAt(0)))
  }
}

/** Like {@link keyFrom}, for reads and deletes. It also accepts the escaped names from {@link textOfKey}. */
export function storedKeyFrom(key: string): ByteString {
  if (typeof key !== 'string') return keyFrom(key)
  if (!notAscii.test(key)) return key
  const bytes = key.replace(/[\udc80-\udcff]/gu, (sign) =>
    String.fromCharCode(sign.charCodeAt(0) - escapeBase),
  )
  return bytes !== key && !notByte.test(bytes) && textOfKey(bytes) === key ? bytes : keyFrom(key)
}

/**
 * Encodes the text keys of a comparison or operation that a user wrote by hand. Byte strings stay as they are: they
 * are valid UTF-8 already, or binary, which shows in a control character or a trailing 0xff.
 */
export function withEncodedKeys<Part extends KeyRange>(part: Part): Part {
  // The store refuses a malformed part.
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
