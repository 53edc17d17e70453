import { bytesToHex, hexToBytes } from '@noble/hashes/utils.js'

type Encoding = 'utf8' | 'latin1' | 'hex'

/** The part of Node.js's `Buffer` that the lab needs in a browser. The package `buffer` is many times as large. */
class Bytes extends Uint8Array {
  write(text: string, offset: number, encoding: Encoding): number {
    const bytes = encode(text, encoding)
    this.set(bytes, offset)
    return bytes.length
  }

  copy(target: Uint8Array, offset: number, start: number, end: number): void {
    target.set(this.subarray(start, end), offset)
  }

  override toString(encoding: Encoding = 'utf8', start = 0, end = this.length): string {
    if (encoding === 'hex') return bytesToHex(this.subarray(start, end))
    if (encoding === 'utf8') return new TextDecoder().decode(this.subarray(start, end))
    let text = ''
    for (let at = start; at < end; at++) text += String.fromCharCode(this[at] as number)
    return text
  }

  readUInt16BE(offset = 0): number {
    return this.#view.getUint16(offset)
  }

  readUInt32LE(offset = 0): number {
    return this.#view.getUint32(offset, true)
  }

  readUIntLE(offset: number, length: number): number {
    return this.subarray(offset, offset + length).reduceRight((sum, byte) => 256 * sum + byte, 0)
  }

  readBigUInt64BE(offset = 0): bigint {
    return this.#view.getBigUint64(offset)
  }

  writeUInt32LE(value: number, offset = 0): number {
    this.#view.setUint32(offset, value, true)
    return offset + 4
  }

  writeDoubleLE(value: number, offset = 0): number {
    this.#view.setFloat64(offset, value, true)
    return offset + 8
  }

  get #view(): DataView {
    return new DataView(this.buffer, this.byteOffset, this.byteLength)
  }
}

export const Buffer = {
  alloc: (length: number): Bytes => new Bytes(length),
  allocUnsafe: (length: number): Bytes => new Bytes(length),
  isBuffer: (value: unknown): value is Bytes => value instanceof Bytes,
  byteLength: (text: string): number => encode(text, 'utf8').length,

  /** Shares the memory of an `ArrayBuffer`, and copies anything else. */
  from(source: string | Uint8Array | ArrayBuffer, detail?: Encoding | number, length?: number): Bytes {
    if (typeof source === 'string') return new Bytes(encode(source, (detail ?? 'utf8') as Encoding))
    return ArrayBuffer.isView(source) ? new Bytes(source) : new Bytes(source, detail as number, length)
  },

  concat: (parts: readonly Uint8Array[]): Bytes => new Bytes(parts.flatMap((part) => [...part])),

  compare(a: Uint8Array, b: Uint8Array): number {
    for (let at = 0; at < a.length && at < b.length; at++)
      if (a[at] !== b[at]) return Math.sign((a[at] as number) - (b[at] as number))
    return Math.sign(a.length - b.length)
  },
}

function encode(text: string, encoding: Encoding): Uint8Array {
  if (encoding === 'utf8') return new TextEncoder().encode(text)
  if (encoding === 'hex') return hexToBytes(text)
  const bytes = new Uint8Array(text.length)
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at)
  return bytes
}
