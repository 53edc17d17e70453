import type { ByteString } from '../../core/base/bytes.ts'
import { checksumBytes } from './key-records.ts'

/**
 * A sorted list of keys at the start of a record, which is searched without decoding it.
 *
 *     offset of each key, and of the end (4 bytes each, little endian) | keys
 */
export class KeyList {
  readonly record: Buffer
  readonly count: number

  /** Encodes keys into a new record, with `moreBytes` of room for the caller from {@link end} on. */
  static of(keys: readonly ByteString[], moreBytes = 0): KeyList {
    const text = keys.join('')
    let at = 4 * (keys.length + 1)
    const bytes = at + text.length + moreBytes + checksumBytes
    // A section stays in memory, so it must not pin a slab of Node's buffer pool.
    const record = moreBytes === 0 ? Buffer.allocUnsafe(bytes) : Buffer.allocUnsafeSlow(bytes)
    record.write(text, at, 'latin1')
    for (let i = 0; i <= keys.length; i++) {
      record.writeUInt32LE(at, 4 * i)
      at += keys[i]?.length ?? 0
    }
    return new KeyList(record)
  }

  constructor(record: Buffer) {
    this.record = record
    // The first key begins right after the offsets, of which there is one more than keys.
    this.count = this.#offset(0) / 4 - 1
  }

  get end(): number {
    return this.#offset(this.count)
  }

  at(index: number): ByteString {
    return this.record.toString('latin1', this.#offset(index), this.#offset(index + 1))
  }

  /** Decodes all keys. It is faster than {@link at}, but each key keeps the text of all of them in memory. */
  all(): ByteString[] {
    const text = this.record.toString('latin1', 0, this.end)
    const keys: ByteString[] = []
    for (let i = 0; i < this.count; i++) keys.push(text.slice(this.#offset(i), this.#offset(i + 1)))
    return keys
  }

  /** The number of keys that are smaller than `key`. */
  rank(key: ByteString): number {
    return this.#firstFrom(key, 0)
  }

  /** The index of the last key that is not greater than `key`, or 0 if there is none. */
  floor(key: ByteString): number {
    return Math.max(0, this.#firstFrom(key, 1) - 1)
  }

  /** Finds the first key that is at least `key` (0) or above it (1). Skips the prefix that both bounds share. */
  #firstFrom(key: ByteString, minDifference: 0 | 1): number {
    const { record } = this
    let low = 0
    for (let high = this.count, lowShared = 0, highShared = 0; low < high;) {
      const middle = (low + high) >>> 1
      const start = this.#offset(middle)
      const length = this.#offset(middle + 1) - start
      const end = Math.min(length, key.length)
      let i = Math.min(lowShared, highShared)
      while (i < end && record[start + i] === key.charCodeAt(i)) i++
      const difference = i < end ? (record[start + i] as number) - key.charCodeAt(i) : length - key.length
      if (difference >= minDifference) {
        high = middle
        highShared = i
      } else {
        low = middle + 1
        lowShared = i
      }
    }
    return low
  }

  #offset(index: number): number {
    return wordAt(this.record, 4 * index) | (wordAt(this.record, 4 * index + 2) << 16)
  }
}

/** `readUInt16LE` without its bounds checks. */
export function wordAt(bytes: Buffer, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8)
}
