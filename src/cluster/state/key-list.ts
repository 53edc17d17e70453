import type { ByteString } from '../../core/base/bytes.ts'
import { checksumBytes } from './key-records.ts'

/**
 * Sorted keys at the start of a record, searched without decoding them.
 *
 *     offset of each key, and of the end (4 bytes each, little endian) | keys
 */
export class KeyList {
  readonly record: Buffer
  readonly count: number

  /** In a new record, which has `moreBytes` to fill from {@link end} on. */
  static of(keys: readonly ByteString[], moreBytes = 0): KeyList {
    const text = keys.join('')
    let at = 4 * (keys.length + 1)
    const bytes = at + text.length + moreBytes + checksumBytes
    // A section stays in memory, and must not keep a pool of buffers there.
    const record = moreBytes === 0 ? Buffer.allocUnsafe(bytes) : Buffer.allocUnsafeSlow(bytes)
    record.write(text, at, 'latin1')
    for (let i = 0; i <= keys.length; at += keys[i++]?.length ?? 0) record.writeUInt32LE(at, 4 * i)
    return new KeyList(record)
  }

  constructor(record: Buffer) {
    this.record = record
    this.count = this.#offset(0) / 4 - 1
  }

  get end(): number {
    return this.#offset(this.count)
  }

  at(index: number): ByteString {
    return this.record.toString('latin1', this.#offset(index), this.#offset(index + 1))
  }

  /** Faster than {@link at}, but each key keeps all of them in memory. */
  all(): ByteString[] {
    const text = this.record.toString('latin1', 0, this.end)
    const keys: ByteString[] = []
    for (let i = 0; i < this.count; i++) keys.push(text.slice(this.#offset(i), this.#offset(i + 1)))
    return keys
  }

  /** The number of smaller keys. */
  rank(key: ByteString): number {
    return this.#firstFrom(key, 0)
  }

  /** The index of the last key that is not greater, or else 0. */
  floor(key: ByteString): number {
    return Math.max(0, this.#firstFrom(key, 1) - 1)
  }

  /** Neighbours share long prefixes. The bytes that `key` shares with both bounds are not compared again. */
  #firstFrom(key: ByteString, minDifference: 0 | 1): number {
    const { record } = this
    let low = 0
    for (let high = this.count, lowShared = 0, highShared = 0; low < high; ) {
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

/** `readUInt16LE` without its checks. */
export function wordAt(bytes: Buffer, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8)
}
