import { assert } from '../base/assert.ts'
import { asBuffer, type ByteString } from '../base/bytes.ts'
import { pooledCopy } from '../base/pooled-bytes.ts'
import { AlthingError } from './errors.ts'

/** An array of up to so many bytes lies within V8's own heap: a memory block of its own would cost more than the copy. */
const maxCopiedInLoop = 64

/**
 * How a reader returns values. Copies are independent of the input. Views are faster and smaller, but keep
 * the whole input in memory, so they suit data loaded once at startup. Pooled copies suit disk-backed stores,
 * which hold values only briefly.
 */
export type ValuesAre = 'copies' | 'views' | 'pooled'

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/**
 * Writes numbers, texts and bytes in a compact form, in a buffer that grows. Unsigned integers take 7 bits a byte, lowest first (LEB128); all that has a
 * length stands after its length.
 */
export class BinaryWriter {
  #buffer: Buffer
  #length = 0

  /** `bytesExpected` saves growing; more is possible. */
  constructor(bytesExpected = 256) {
    this.#buffer = Buffer.allocUnsafe(bytesExpected)
  }

  get length(): number {
    return this.#length
  }

  byte(value: number): void {
    this.#reserve(1)
    this.#buffer[this.#length++] = value
  }

  /** An integer from 0 to 2^53-1. */
  uint(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, 'not an unsigned integer', { value })
    this.#reserve(8)
    let rest = value
    while (rest >= 0x80) {
      this.#buffer[this.#length++] = (rest % 0x80) | 0x80
      rest = Math.floor(rest / 0x80)
    }
    this.#buffer[this.#length++] = rest
  }

  /** An integer of 0 or more, in the same form. */
  bigUint(value: bigint): void {
    assert(value >= 0n, 'not an unsigned integer', { value })
    let rest = value
    for (; rest > 0x7fn; rest >>= 7n) this.byte(Number(rest & 0x7fn) | 0x80)
    this.byte(Number(rest))
  }

  byteString(value: ByteString): void {
    this.uint(value.length)
    this.#reserve(value.length)
    if (value.length > maxCopiedInLoop) {
      this.#length += this.#buffer.write(value, this.#length, 'latin1')
      return
    }
    const buffer = this.#buffer
    const start = this.#length
    for (let i = 0; i < value.length; i++) buffer[start + i] = value.charCodeAt(i)
    this.#length = start + value.length
  }

  text(value: string): void {
    const bytes = Buffer.byteLength(value)
    this.uint(bytes)
    this.#reserve(bytes)
    this.#length += this.#buffer.write(value, this.#length, 'utf8')
  }

  bytes(value: Uint8Array): void {
    this.uint(value.length)
    this.raw(value)
  }

  /** Without a length. */
  raw(value: Uint8Array): void {
    this.#reserve(value.length)
    this.#buffer.set(value, this.#length)
    this.#length += value.length
  }

  /** Leaves room for a length of four bytes, and returns its place for {@link BinaryWriter.endFrame}. */
  beginFrame(): number {
    this.#reserve(4)
    this.#length += 4
    return this.#length - 4
  }

  /** Fills in the length of what was written since, in little endian. */
  endFrame(place: number): void {
    this.#buffer.writeUInt32LE(this.#length - place - 4, place)
  }

  /** What was written; the writer must not be used any more. */
  finish(): Uint8Array {
    return this.#buffer.subarray(0, this.#length)
  }

  /** What was written, in an array of its own and without spare room: for what a user keeps. */
  copy(): Uint8Array {
    return new Uint8Array(this.finish())
  }

  #reserve(bytes: number): void {
    const needed = this.#length + bytes
    if (needed <= this.#buffer.length) return
    const larger = Buffer.allocUnsafe(Math.max(needed, 2 * this.#buffer.length))
    this.#buffer.copy(larger, 0, 0, this.#length)
    this.#buffer = larger
  }
}

/**
 * Reads what {@link BinaryWriter} wrote. Anything else throws `corrupt`, with the offset. Nothing is allocated by a length before as many bytes have been
 * seen to be there.
 */
export class BinaryReader {
  readonly #buffer: Buffer
  readonly #what: string
  readonly #values: ValuesAre
  #start = 0
  #at = 0
  #end: number

  /** `what` names the input in errors. */
  constructor(bytes: Uint8Array, what: string, values: ValuesAre = 'copies') {
    this.#buffer = asBuffer(bytes)
    this.#what = what
    this.#values = values
    this.#end = bytes.length
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#end
  }

  /** From here on the input is what stands from `start` to `end`. */
  narrow(start: number, end: number): void {
    this.#start = start
    this.#at = start
    this.#end = end
  }

  byte(): number {
    if (this.#at >= this.#end) throw this.corrupt('is truncated')
    return this.#buffer[this.#at++] as number
  }

  uint(): number {
    let value = 0
    let factor = 1
    for (let i = 0; i < 8; i++) {
      const byte = this.byte()
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return this.#checkedUint(value, byte, i)
      factor *= 0x80
    }
    throw this.corrupt('has an integer that is too long')
  }

  /** An integer of at most `maxBits` bits. */
  bigUint(maxBits: number): bigint {
    let value = 0n
    for (let shift = 0; shift < maxBits; shift += 7) {
      const byte = this.byte()
      value |= BigInt(byte & 0x7f) << BigInt(shift)
      if (byte >= 0x80) continue
      if (byte === 0 && shift > 0) throw this.corrupt('has an integer that is longer than needed')
      if (value >> BigInt(maxBits) !== 0n) break
      return value
    }
    throw this.corrupt('has an integer that is too large')
  }

  /** A number of things that each take `bytesEach` or more bytes, all still to come. */
  count(bytesEach = 1): number {
    const count = this.uint()
    if (count * bytesEach > this.#end - this.#at) throw this.corrupt('is truncated')
    return count
  }

  byteString(): ByteString {
    const length = this.count()
    const start = this.#at
    this.#at += length
    return this.#buffer.toString('latin1', start, this.#at)
  }

  text(): string {
    const length = this.count()
    const start = this.#at
    this.#at += length
    try {
      return utf8.decode(this.#buffer.subarray(start, this.#at))
    } catch {
      throw this.corrupt('has a text that is not UTF-8')
    }
  }

  /** A view of the input, not a copy. */
  bytes(): Uint8Array {
    const length = this.count()
    const start = this.#at
    this.#at += length
    return new Uint8Array(this.#buffer.buffer, this.#buffer.byteOffset + start, length)
  }

  /** Passes over what {@link BinaryReader.bytes} would give. */
  skipBytes(): void {
    const length = this.count()
    this.#at += length
  }

  /** Bytes that the store keeps; see {@link ValuesAre}. */
  value(): Uint8Array {
    if (this.#values === 'views') return this.bytes()
    const length = this.count()
    const start = this.#at
    this.#at += length
    if (length > maxCopiedInLoop) {
      const from = this.#buffer.byteOffset + start
      if (this.#values === 'pooled') return pooledCopy(new Uint8Array(this.#buffer.buffer, from, length))
      return new Uint8Array(this.#buffer.buffer.slice(from, from + length) as ArrayBuffer)
    }
    const copy = new Uint8Array(length)
    for (let i = 0; i < length; i++) copy[i] = this.#buffer[start + i] as number
    return copy
  }

  /** A view of all that is left. */
  rest(): Uint8Array {
    const start = this.#at
    this.#at = this.#end
    return new Uint8Array(this.#buffer.buffer, this.#buffer.byteOffset + start, this.#end - start)
  }

  end(): void {
    if (this.#at !== this.#end) throw this.corrupt('has trailing bytes')
  }

  corrupt(why: string): AlthingError {
    const place = `at byte ${this.#at - this.#start} of ${this.#end - this.#start}`
    return new AlthingError('corrupt', `${this.#what} ${why} (${place})`)
  }

  /** One number has one form: a needless zero at the end is refused, and so is a number that is not exact. */
  #checkedUint(value: number, lastByte: number, index: number): number {
    if (lastByte === 0 && index > 0) throw this.corrupt('has an integer that is longer than needed')
    if (!Number.isSafeInteger(value)) throw this.corrupt('has an integer that is too large')
    return value
  }
}

export function writeList<T>(
  writer: BinaryWriter,
  list: readonly T[],
  write: (writer: BinaryWriter, each: T) => void,
): void {
  writer.uint(list.length)
  for (const each of list) write(writer, each)
}

export function readList<T>(reader: BinaryReader, read: (reader: BinaryReader) => T): T[] {
  const list: T[] = []
  for (let left = reader.count(); left > 0; left--) list.push(read(reader))
  return list
}

export function writeNumbers(writer: BinaryWriter, numbers: readonly number[]): void {
  writer.uint(numbers.length)
  for (const each of numbers) writer.uint(each)
}

export function readNumbers(reader: BinaryReader): number[] {
  return readList(reader, () => reader.uint())
}

export function writeFlag(writer: BinaryWriter, flag: boolean): void {
  writer.byte(flag ? 1 : 0)
}

export function readFlag(reader: BinaryReader): boolean {
  const flag = reader.byte()
  if (flag > 1) throw reader.corrupt('has a flag that is neither 0 nor 1')
  return flag === 1
}
