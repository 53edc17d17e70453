// Jute, ZooKeeper's encoding: big-endian numbers, and a length before each text, buffer, list and frame (-1: null).
import { AlthingError } from '../../core/contracts/errors.ts'

/** How one type is read and written. Reading throws `corrupt`. */
export interface Jute<T> {
  read(reader: JuteReader): T
  write(writer: JuteWriter, value: T): void
}

export type JuteValue<Type> = Type extends Jute<infer T> ? T : never

export function malformed(what: string): AlthingError {
  return new AlthingError('corrupt', `a ZooKeeper message ${what}`, { outcome: 'none' })
}

export class JuteReader {
  readonly bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.bytes = bytes
  }

  get remaining(): number {
    return this.bytes.length - this.#at
  }

  /** Advances by `count` bytes, and returns the offset where they begin. */
  take(count: number): number {
    if (count < 0 || count > this.remaining)
      throw malformed(`is truncated: a field needs ${count} bytes, but only ${this.remaining} remain`)
    this.#at += count
    return this.#at - count
  }
}

/** Collects frames in one buffer, for one write to a socket. */
export class JuteWriter {
  bytes = Buffer.alloc(0)
  #length = 0
  #frameAt = 0

  get length(): number {
    return this.#length
  }

  /** Adds `count` bytes, which the caller must fill, and returns where they begin. May replace `bytes`. */
  add(count: number): number {
    const at = this.#length
    if (at + count > this.bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(256, at + count + 128, 2 * at))
      if (at > 0) this.bytes.copy(larger, 0, 0, at)
      this.bytes = larger
    }
    this.#length += count
    return at
  }

  put<T>(type: Jute<T>, value: T): this {
    type.write(this, value)
    return this
  }

  beginFrame(): this {
    this.#frameAt = this.add(4)
    return this
  }

  endFrame(): this {
    this.bytes.writeInt32BE(this.#length - this.#frameAt - 4, this.#frameAt)
    return this
  }

  /** Returns the bytes that were written, and starts a new buffer. */
  finish(): Buffer {
    const written = this.bytes.subarray(0, this.#length)
    this.bytes = noBytes
    this.#length = 0
    return written
  }
}

const noBytes = Buffer.alloc(0)

export const int: Jute<number> = {
  read: (reader) => reader.bytes.readInt32BE(reader.take(4)),
  write(writer, value) {
    const at = writer.add(4)
    writer.bytes.writeInt32BE(value | 0, at)
  },
}

/** A 64-bit zxid or time, exact up to 2^53. A value beyond the range is written as the largest one. */
export const long: Jute<number> = {
  read: (reader) => int.read(reader) * 2 ** 32 + (int.read(reader) >>> 0),
  write(writer, value) {
    const isHighest = value >= 2 ** 63
    int.write(writer, isHighest ? 2 ** 31 - 1 : Math.floor(value / 2 ** 32))
    int.write(writer, isHighest ? -1 : value)
  },
}

/** The id of a session: all 64 bits count. */
export const bigLong: Jute<bigint> = {
  read: (reader) => reader.bytes.readBigInt64BE(reader.take(8)),
  write(writer, value) {
    const at = writer.add(8)
    writer.bytes.writeBigInt64BE(value, at)
  },
}

export const bool: Jute<boolean> = {
  read: (reader) => reader.bytes[reader.take(1)] !== 0,
  write(writer, value) {
    const at = writer.add(1)
    writer.bytes[at] = value ? 1 : 0
  },
}

/** The bytes that are read share the memory of their frame. */
export const buffer: Jute<Uint8Array | null> = {
  read(reader) {
    const length = int.read(reader)
    if (length === -1) return null
    const at = reader.take(length)
    return reader.bytes.subarray(at, at + length)
  },
  write(writer, value) {
    int.write(writer, value?.length ?? -1)
    if (value === null) return
    const at = writer.add(value.length)
    writer.bytes.set(value, at)
  },
}

/** A null text reads as an empty one. Bytes that are not UTF-8 read as U+FFFD, which no path may hold. */
export const text: Jute<string> = {
  read(reader) {
    const length = int.read(reader)
    if (length === -1) return ''
    const at = reader.take(length)
    return reader.bytes.toString('utf8', at, at + length)
  },
  write(writer, value) {
    const length = Buffer.byteLength(value)
    int.write(writer, length)
    const at = writer.add(length)
    writer.bytes.write(value, at)
  },
}

/** A null list reads as an empty one. */
export function vector<T>(item: Jute<T>): Jute<readonly T[]> {
  return {
    read(reader) {
      const count = int.read(reader)
      if (count < -1 || count > reader.remaining)
        throw malformed(`is malformed: it declares an invalid list length of ${count}`)
      const items: T[] = []
      while (items.length < count) items.push(item.read(reader))
      return items
    },
    write(writer, items) {
      int.write(writer, items.length)
      for (const value of items) item.write(writer, value)
    },
  }
}

/** A last field that some ZooKeeper clients do not send. */
export function trailing<T>(type: Jute<T>): Jute<T | undefined> {
  return {
    read: (reader) => (reader.remaining > 0 ? type.read(reader) : undefined),
    write(writer, value) {
      if (value !== undefined) type.write(writer, value)
    },
  }
}

/** A record with the given fields, in their order. */
export function record<Fields extends Record<string, Jute<unknown>>>(
  fields: Fields,
): Jute<{ readonly [Name in keyof Fields]: JuteValue<Fields[Name]> }> {
  const parts = Object.entries(fields).map(([name, type]) => ({ name, type }))
  return {
    read(reader) {
      const value: Record<string, unknown> = {}
      for (const { name, type } of parts) value[name] = type.read(reader)
      return value as never
    },
    write(writer, value) {
      for (const { name, type } of parts) type.write(writer, value[name])
    },
  }
}

/** Splits a stream of bytes into frames. It never holds more memory than the bytes that have arrived. */
export class FrameSplitter {
  #chunks: Buffer[] = []
  #at = 0
  #length = 0

  /** The number of bytes that have arrived and were not returned yet. */
  get length(): number {
    return this.#length
  }

  push(chunk: Buffer): void {
    if (chunk.length === 0) return
    this.#chunks.push(chunk)
    this.#length += chunk.length
  }

  /** Returns the next four bytes as a number, if they have arrived. */
  peek(): number | undefined {
    return this.#length < 4 ? undefined : this.#joined(4).readInt32BE(this.#at)
  }

  /** Returns the next frame without its length, if it is complete. Throws `corrupt` if it exceeds `maxBytes`. */
  next(maxBytes: number): Buffer | undefined {
    const length = this.peek()
    if (length === undefined) return undefined
    if (length < 0 || length > maxBytes)
      throw malformed(`declares a length of ${length} bytes, but may have at most ${maxBytes}`)
    if (this.#length < 4 + length) return undefined
    const bytes = this.#joined(4 + length)
    const frame = bytes.subarray(this.#at + 4, this.#at + 4 + length)
    this.#at += 4 + length
    this.#length -= 4 + length
    if (this.#at === bytes.length) {
      this.#chunks.shift()
      this.#at = 0
    }
    return frame
  }

  /** Returns the first chunk, after merging the others into it if it lacks the next `count` bytes. */
  #joined(count: number): Buffer {
    const first = this.#chunks[0] as Buffer
    if (first.length - this.#at >= count) return first
    const all = Buffer.concat([first.subarray(this.#at), ...this.#chunks.slice(1)])
    this.#chunks = [all]
    this.#at = 0
    return all
  }
}
