import { bytesFromText, textFromBytes } from '../base/bytes.ts'
import { parseExactJson } from '../base/exact-json.ts'
import { invalidArgument } from '../contracts/errors.ts'
import { storedJson, valueDialects } from '../contracts/values.ts'

/** Encodes values as bytes, and decodes them again. */
export interface Codec<Value> {
  /** Encodes a value for storage. */
  encode(value: Value): Uint8Array
  /** Decodes a stored value, and throws if the bytes are invalid. */
  decode(bytes: Uint8Array): Value
}

/**
 * Encodes values as JSON. A `Date`, `Buffer`, `Map`, `Set` or `bigint` keeps its type. Values that would lose
 * a part, such as `NaN`, are rejected.
 */
export const jsonCodec: Codec<unknown> = {
  encode: encodeJson,
  decode: (bytes) => parseExactJson(textFromBytes(bytes), 'store'),
}

/** The default codec: like {@link jsonCodec}, but reads invalid JSON as a string, as `althing put` may write. */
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

function encodeJson(value: unknown): Uint8Array {
  const text = storedJson('value', value, valueDialects.store)
  if (text === '') throw invalidArgument('value', value, 'a JSON value')
  return bytesFromText(text)
}

/** Encodes strings as UTF-8. */
export const textCodec: Codec<string> = {
  encode: (value: unknown) => {
    if (['number', 'bigint', 'boolean'].includes(typeof value)) return bytesFromText(String(value))
    if (typeof value !== 'string') throw invalidArgument('value', value, 'a string')
    // UTF-8 has no form for half a surrogate pair.
    if (/\p{Surrogate}/u.test(value)) throw invalidArgument('value', value, 'well-formed Unicode')
    return bytesFromText(value)
  },
  decode: textFromBytes,
}

/** Stores bytes unchanged. */
export const bytesCodec: Codec<Uint8Array> = {
  encode: (value) => {
    if (!(value instanceof Uint8Array)) throw invalidArgument('value', value, 'a Uint8Array')
    return value
  },
  decode: (bytes) => bytes,
}
