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

  #firstFrom(key: ByteString, difference: 0 | 1): number {
    let low = 0
    for (let high = this.count; low < high; ) {
      const middle = (low + high) >>> 1
      if (this.#compare(middle, key) >= difference) high = middle
      else low = middle + 1
    }
    return low
  }

  #compare(index: number, key: ByteString): number {
    const { record } = this
    const start = this.#offset(index)
    const length = this.#offset(index + 1) - start
    for (let i = 0, shared = Math.min(length, key.length); i < shared; i++) {
      const difference = (record[start + i] as number) - key.charCodeAt(i)
      if (difference !== 0) return difference
    }
    return length - key.length
  }

  #offset(index: number): number {
    return this.record.readUInt32LE(4 * index)
  }
}
