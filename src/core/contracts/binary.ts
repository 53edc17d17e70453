import { assert } from '../base/assert.ts'
import { asBuffer, type ByteString } from '../base/bytes.ts'
import { pooledCopy } from '../base/pooled-bytes.ts'
import { AlthingError } from './errors.ts'

/** V8 keeps arrays up to this size in its own heap, so a loop copies them faster than a native call. */
const maxCopiedInLoop = 64

/**
 * How a reader returns values. Copies are independent of the input. Views are faster and smaller, but keep
 * the whole input in memory, so they suit data loaded once at startup. Pooled copies suit disk-backed stores,
 * which hold values only briefly.
 */
export type ValuesAre = 'copies' | 'views' | 'pooled'

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Writes values into a growing buffer. Integers are varints (LEB128); strings and bytes follow their length. */
export class BinaryWriter {
  #buffer: Buffer
  #length = 0

  /** `bytesExpected` is the initial capacity. */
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

  /** Writes an integer from 0 to 2^53-1. */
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

  /** Writes a non-negative integer of any size. */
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

  /** Writes bytes without their length. */
  raw(value: Uint8Array): void {
    this.#reserve(value.length)
    this.#buffer.set(value, this.#length)
    this.#length += value.length
  }

  /** Reserves four bytes for a length, and returns their offset for {@link BinaryWriter.endFrame}. */
  beginFrame(): number {
    this.#reserve(4)
    this.#length += 4
    return this.#length - 4
  }

  /** Fills in the length of everything written since `beginFrame`, in little endian. */
  endFrame(place: number): void {
    this.#buffer.writeUInt32LE(this.#length - place - 4, place)
  }

  /** Returns a view of the written bytes. The writer must not be used afterwards. */
  finish(): Uint8Array {
    return this.#buffer.subarray(0, this.#length)
  }

  /** Returns a copy of the written bytes without spare capacity, for a value that a user keeps. */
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

/** Reads what {@link BinaryWriter} wrote, or throws `corrupt`. It checks each length before it allocates. */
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

  /** Restricts the reader to the bytes from `start` to `end`. */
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

  /** Reads the length of a list, and checks that the input has room for that many items of `bytesEach`. */
  count(bytesEach = 1): number {
    const count = this.uint()
    if (count * bytesEach > this.#end - this.#at) throw this.corrupt('is truncated')
    return count
  }

  byteString(): ByteString {
    const start = this.skipBytes()
    return this.#buffer.toString('latin1', start, this.#at)
  }

  text(): string {
    const start = this.skipBytes()
    try {
      return utf8.decode(this.#buffer.subarray(start, this.#at))
    } catch {
      throw this.corrupt('has a text that is not UTF-8')
    }
  }

  /** A view of the input, not a copy. */
  bytes(): Uint8Array {
    const start = this.skipBytes()
    return new Uint8Array(this.#buffer.buffer, this.#buffer.byteOffset + start, this.#at - start)
  }

  /** Skips the bytes that {@link BinaryReader.bytes} would return. Returns the offset at which they start. */
  skipBytes(): number {
    const length = this.count()
    this.#at += length
    return this.#at - length
  }

  /** Reads bytes that the store will keep; see {@link ValuesAre}. */
  value(): Uint8Array {
    if (this.#values === 'views') return this.bytes()
    const start = this.skipBytes()
    const length = this.#at - start
    if (length > maxCopiedInLoop) {
      const from = this.#buffer.byteOffset + start
      if (this.#values === 'pooled') return pooledCopy(new Uint8Array(this.#buffer.buffer, from, length))
      return new Uint8Array(this.#buffer.buffer.slice(from, from + length) as ArrayBuffer)
    }
    const copy = new Uint8Array(length)
    for (let i = 0; i < length; i++) copy[i] = this.#buffer[start + i] as number
    return copy
  }

  /** Returns a view of the remaining bytes. */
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

  /** Each number has one encoding, so trailing zero bytes and unsafe integers are refused. */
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

export function readList<T>(reader: BinaryReader, read: (reader: BinaryReader) => T, bytesEach = 1): T[] {
  const list: T[] = []
  for (let left = reader.count(bytesEach); left > 0; left--) list.push(read(reader))
  return list
}

export function writeNumbers(writer: BinaryWriter, numbers: readonly number[]): void {
  writeList(writer, numbers, (_, each) => writer.uint(each))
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
