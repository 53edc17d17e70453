import { isUtf8 } from 'node:buffer'
import { asBuffer } from './bytes.ts'

/** U+FFFD in each encoding, in hexadecimal. */
const replacementBytes = { 'utf-8': 'efbfbd', 'utf-16le': 'fdff', 'utf-16be': 'fffd' }
type Encoding = keyof typeof replacementBytes

export interface DecodedText {
  /** The text without its byte-order mark. U+FFFD replaces invalid bytes. */
  readonly text: string
  readonly encoding: 'UTF-8' | 'UTF-16'
  /** The offset of the first invalid character or NUL. Absent if there is none. */
  readonly wrongAt?: number
}

/** Decodes a file as UTF-8 or UTF-16. Code pages such as Windows-1252 cannot be told apart, so they are invalid. */
export function decodeText(bytes: Uint8Array): DecodedText {
  const encoding = encodingOf(bytes)
  const text = new TextDecoder(encoding, { ignoreBOM: true }).decode(bytes)
  const wrongAt = firstWrongByte(bytes, text, encoding)
  return { text: text.replace(/^\uFEFF/, ''), encoding: encoding === 'utf-8' ? 'UTF-8' : 'UTF-16', wrongAt }
}

function encodingOf(bytes: Uint8Array): Encoding {
  const [first, second] = bytes
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  if (first === 0xfe && second === 0xff) return 'utf-16be'
  // UTF-16 without a mark begins with a Latin letter and its zero byte. But so may the output of `find -print0`.
  if ((first === 0) === (second === 0)) return 'utf-8'
  const wide = first === 0 ? 'utf-16be' : 'utf-16le'
  const text = new TextDecoder(wide).decode(bytes)
  const isText =
    firstWrongByte(bytes, text, wide) === undefined && !/[\x01-\x08\x0e-\x1f\uFFFE\uFFFF]/.test(text)
  return isText && (!isUtf8(bytes) || !/[^\0-\xff]/.test(text)) ? wide : 'utf-8'
}

function firstWrongByte(bytes: Uint8Array, text: string, encoding: Encoding): number | undefined {
  let offset = 0
  let from = 0
  for (const { index } of text.matchAll(/[\0\uFFFD]/g)) {
    offset += Buffer.byteLength(text.slice(from, index), encoding === 'utf-8' ? 'utf8' : 'utf16le')
    // The text itself may contain a replacement character.
    const found = asBuffer(bytes).toString('hex', offset, offset + 3)
    if (!found.startsWith(replacementBytes[encoding])) return offset
    from = index
  }
  return undefined
}
