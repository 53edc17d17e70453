/**
 * Bytes held in a string, one character per byte (latin1). Such strings compare in bytewise order under `<`, so they
 * serve as keys of ordered maps without decoding.
 */
export type ByteString = string

/** V8 keeps arrays up to this size in its heap. Native code must move them out, which costs more than a loop. */
const maxInHeapBytes = 64
const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const notAscii = /[^\u0000-\u007f]/

/** UTF-8 encodes `text`. An ASCII text is its own encoding, and is returned as it is. */
export function byteStringFromText(text: string): ByteString {
  return notAscii.test(text) ? byteStringFromBytes(encoder.encode(text)) : text
}

/** Scratch arrays by length. Allocating one for each text would cost more than the decoding. */
const codesOfLength: (number[] | undefined)[] = Array.from({ length: maxInHeapBytes + 1 })

/** Decodes UTF-8. Throws a `TypeError` when the bytes are not valid UTF-8. */
export function textFromByteString(bytes: ByteString): string {
  return notAscii.test(bytes) ? decoder.decode(bytesFromByteString(bytes)) : bytes
}

export function byteStringFromBytes(bytes: Uint8Array): ByteString {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1')
}

export function bytesFromByteString(bytes: ByteString): Uint8Array {
  return Buffer.from(bytes, 'latin1')
}

export function bytesFromText(text: string): Uint8Array {
  if (typeof text !== 'string' || text.length > maxInHeapBytes) return encoder.encode(text)
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    if (code >= 0x80) return encoder.encode(text)
    bytes[i] = code
  }
  return bytes
}

/** Decodes UTF-8. Throws a `TypeError` when the bytes are not valid UTF-8. */
export function textFromBytes(bytes: Uint8Array): string {
  if (!(bytes instanceof Uint8Array) || bytes.length > maxInHeapBytes) return decoder.decode(bytes)
  const codes = (codesOfLength[bytes.length] ??= Array.from(bytes))
  for (let i = 0; i < bytes.length; i++) {
    const code = bytes[i] as number
    if (code >= 0x80) return decoder.decode(bytes)
    codes[i] = code
  }
  return String.fromCharCode(...codes)
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.byteLength === b.byteLength && compareBytes(a, b) === 0
}

export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shared = Math.min(a.length, b.length)
  if (shared > maxInHeapBytes) return Buffer.compare(a, b)
  for (let i = 0; i < shared; i++) if (a[i] !== b[i]) return Math.sign((a[i] as number) - (b[i] as number))
  return Math.sign(a.length - b.length)
}

/**
 * Returns the smallest key greater than all keys that start with `prefix`. If the prefix is empty or all 0xff, it
 * returns `undefined`, which means the end of the key space.
 */
export function prefixEnd(prefix: ByteString): ByteString | undefined {
  for (let last = prefix.length - 1; last >= 0; last--) {
    const code = prefix.charCodeAt(last)
    if (code < 0xff) return prefix.slice(0, last) + String.fromCharCode(code + 1)
  }
  return undefined
}

/** A key range with an explicit end. */
export interface KeySpan {
  readonly key: ByteString
  readonly end: ByteString
}

/** All keys that start with `prefix`, which is not empty and has a byte below 0xff. */
export function prefixRange(prefix: ByteString): KeySpan {
  return { key: prefix, end: prefixEnd(prefix) as ByteString }
}

/** Returns a `Buffer` view of the same memory. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
