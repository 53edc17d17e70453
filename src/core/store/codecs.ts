import { bytesFromText, textFromBytes } from '../base/bytes.ts'
import { parseExactJson } from '../base/exact-json.ts'
import { invalidArgument } from '../contracts/errors.ts'
import { storedJson } from '../contracts/values.ts'

/** Turns values into bytes and back. */
export interface Codec<Value> {
  encode(value: Value): Uint8Array
  /** Throws on bytes that are no value of the type. */
  decode(bytes: Uint8Array): Value
}

/** JSON. A whole number beyond 2^53 is a `bigint`, so ids keep all their digits. What JSON would lose is refused: a `Map`, `NaN`. */
export const jsonCodec: Codec<unknown> = {
  encode: (value) => {
    const text = storedJson('value', value)
    if (text === '') throw invalidArgument('value', value, 'a JSON value')
    return bytesFromText(text)
  },
  decode: (bytes) => parseExactJson(textFromBytes(bytes), 'store'),
}

/**
 * The default: {@link jsonCodec}, but bytes that are no JSON are read as text. So a program also reads what others wrote as plain text
 * (`althing put greeting hello`).
 */
export const plainCodec: Codec<unknown> = {
  encode: jsonCodec.encode,
  decode: (bytes) => {
    const text = textFromBytes(bytes)
    try {
      return parseExactJson(text, 'store')
    } catch {
      return text
    }
  },
}

export const textCodec: Codec<string> = {
  encode: (value: unknown) => {
    if (['number', 'bigint', 'boolean'].includes(typeof value)) return bytesFromText(String(value))
    if (typeof value !== 'string') throw invalidArgument('value', value, 'a text')
    // UTF-8 has no form for half a surrogate pair.
    if (/\p{Surrogate}/u.test(value)) throw invalidArgument('value', value, 'well-formed Unicode')
    return bytesFromText(value)
  },
  decode: textFromBytes,
}

export const bytesCodec: Codec<Uint8Array> = {
  encode: (value) => {
    if (!(value instanceof Uint8Array)) throw invalidArgument('value', value, 'a Uint8Array')
    return value
  },
  decode: (bytes) => bytes,
}
