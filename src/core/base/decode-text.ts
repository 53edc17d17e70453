/** Bytes read as text. */
export interface DecodedText {
  /** Without its byte-order mark. U+FFFD stands for what is wrong. */
  readonly text: string
  readonly encoding: 'UTF-8' | 'UTF-16'
  /** Offset of the first byte that is no text in that encoding (a zero is none either); absent: all of them are. */
  readonly wrongAt?: number
}

/**
 * Reads text as editors, spreadsheets and shells save it: UTF-8, and UTF-16 with a byte-order mark or where the bytes leave no doubt. Code pages such as Windows-1252 cannot be told from
 * each other, so they are not guessed: they are wrong UTF-8.
 */
export function decodeText(bytes: Uint8Array): DecodedText {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const mark = buffer.toString('latin1', 0, 3)
  if (mark === '\xef\xbb\xbf') return fromUtf8(buffer, 3)
  if (mark.startsWith('\xff\xfe')) return fromUtf16(buffer, 2, false)
  if (mark.startsWith('\xfe\xff')) return fromUtf16(buffer, 2, true)
  const utf8 = fromUtf8(buffer, 0)
  return (buffer.includes(0) ? unmarkedUtf16(buffer, utf8) : undefined) ?? utf8
}

function fromUtf8(buffer: Buffer, start: number): DecodedText {
  const text = buffer.toString('utf8', start)
  const wrongAt = firstWrongByte(buffer, start, text)
  return { text, encoding: 'UTF-8', wrongAt }
}

function firstWrongByte(buffer: Buffer, start: number, text: string): number | undefined {
  let offset = start
  let from = 0
  for (const { index } of text.matchAll(/[\0\uFFFD]/g)) {
    offset += Buffer.byteLength(text.slice(from, index))
    // A replacement character may also stand in the text itself.
    if (buffer.toString('latin1', offset, offset + 3) !== '\xef\xbf\xbd') return offset
    from = index
  }
  return undefined
}

function fromUtf16(buffer: Buffer, start: number, isBigEndian: boolean): DecodedText {
  // A copy, since the bytes are swapped in place.
  const units = Buffer.from(buffer.subarray(start, buffer.length - ((buffer.length - start) % 2)))
  const text = (isBigEndian ? units.swap16() : units).toString('utf16le')
  const lone = text.search(/[\0\p{Surrogate}]/u)
  const end = start + units.length
  const wrongAt = lone >= 0 ? start + 2 * lone : end < buffer.length ? end : undefined
  return { text: text.replace(/\p{Surrogate}/gu, '\uFFFD'), encoding: 'UTF-16', wrongAt }
}

/** Text begins with a Latin character, of which one byte is zero. Names with zero bytes between them (`find -print0`) are UTF-8 too, but then the zeros do not alternate. */
function unmarkedUtf16(buffer: Buffer, utf8: DecodedText): DecodedText | undefined {
  const isBigEndian = buffer[0] === 0
  if (buffer[isBigEndian ? 1 : 0] === 0 || buffer[isBigEndian ? 0 : 1] !== 0) return undefined
  const decoded = fromUtf16(buffer, 0, isBigEndian)
  const isText = decoded.wrongAt === undefined && !/[\x01-\x08\x0e-\x1f\uFFFE\uFFFF]/.test(decoded.text)
  const isCertain = utf8.text.includes('\uFFFD') || !/[^\0-\xff]/.test(decoded.text)
  return isText && isCertain ? decoded : undefined
}
