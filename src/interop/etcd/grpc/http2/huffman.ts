// Decodes the Huffman code with which HTTP/2 clients compress header texts.
import { Http2Error } from './frames.ts'

const ascii = (text: string): Buffer => Buffer.from(text, 'latin1')
const hex = (digits: string): Buffer => Buffer.from(digits, 'hex')

// The bytes of HPACK's Huffman code (RFC 7541, appendix B), by the length of their codes. The code is canonical: its
// codes count upwards in this order. The last one, 30 ones, stands for the end and may not appear.
const bytesByBits: Readonly<Record<number, Buffer>> = {
  5: ascii('012aceiost'),
  6: ascii(' %-./3456789=A_bdfghlmnpru'),
  7: ascii(':BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz'),
  8: ascii('&*,;XZ'),
  10: ascii('!"()?'),
  11: ascii("'+|"),
  12: ascii('#>'),
  13: ascii('\0$@[]~'),
  14: ascii('^}'),
  15: ascii('<`{'),
  19: hex('5cc3d0'),
  20: hex('808283a2b8c2e0e2'),
  21: hex('99a1a7acb0b1b3d1d8d9e3e5e6'),
  22: hex('8184858688929a9ca0a3a4a9aaadb2b5b9babbbdbec4c6e4e8e9'),
  23: hex('0187898a8b8c8d8f93959697989b9d9ea5a6a8aeafb4b6b7bcbfc5e7ef'),
  24: hex('098e9091949fabced7e1eced'),
  25: hex('c7cfeaeb'),
  26: hex('c0c1c8c9cacdd2d5dadbeef0f2f3ff'),
  27: hex('cbccd3d4d6dddedff1f4f5f6f7f8fafbfcfdfe'),
  28: hex('020304050607080b0c0e0f1011121314151718191a1b1c1d1e1f7fdcf9'),
  30: hex('0a0d16'),
}
const minBits = 5
const maxBits = 30
const codeCounts = Uint8Array.from({ length: maxBits + 1 }, (_, bits) => bytesByBits[bits]?.length ?? 0)

/** Decodes bit by bit. Each decoded byte becomes one character. Throws an `Http2Error`. */
export function fromHuffman(bytes: Buffer, start: number, end: number): string {
  const text = Buffer.allocUnsafe(Math.ceil((8 * (end - start)) / minBits))
  let length = 0
  let bits = 0
  // The bits read so far, as an offset from the first code of their length.
  let offset = 0
  for (let at = 8 * start; at < 8 * end; at++) {
    offset = 2 * offset + (((bytes[at >> 3] as number) >> (7 - (at & 7))) & 1)
    const count = codeCounts[++bits] as number
    if (offset < count) {
      text[length++] = bytesByBits[bits]?.[offset] as number
      bits = 0
      offset = 0
    } else if (bits === maxBits)
      throw new Http2Error('compression', 'a Huffman-coded header contains the EOS symbol')
    else offset -= count
  }
  const padding = (1 << bits) - 1
  if (bits > 7 || ((bytes[end - 1] ?? 0) & padding) !== padding)
    throw new Http2Error('compression', 'a Huffman-coded header has invalid padding')
  return text.toString('latin1', 0, length)
}
