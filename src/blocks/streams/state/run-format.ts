// The format of a run: an immutable, sorted file of a stream job's state, like an SSTable. Sizes are in bytes.
//
//     run      blocks, then the footer: first key and position of each block, and a Bloom filter; with a checksum
//     block    entries, checksum (4)
//     entry    size of the key (2), of the value (4; 0: the key was deleted), expiry (6; 0: never), key, value
import { crc32 } from 'node:zlib'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { hashOfAscii, hashOfKey } from './bloom-filter.ts'

export const entryHeadBytes = 12
export const checksumBytes = 4

/** A checkpoint's reference to a run. */
export interface RunInfo {
  readonly name: string
  readonly entries: number
  /** Where the footer begins. */
  readonly blocksBytes: number
  readonly bytes: number
}

export interface Footer {
  readonly firstKeys: readonly string[]
  /** The start of each block, and then the end of the last. */
  readonly positions: readonly number[]
  readonly lastKey: string
  readonly filter: Uint8Array
}

/** Returns a copy of the bytes, followed by their checksum. */
export function withChecksum(bytes: Uint8Array): Buffer {
  const checked = Buffer.allocUnsafe(bytes.byteLength + checksumBytes)
  checked.set(bytes)
  checked.writeUInt32LE(crc32(bytes), bytes.byteLength)
  return checked
}

/** The part of `bytes` from `from` to `to`, without its checksum. Throws `corrupt`. */
export function checkedPart(bytes: Uint8Array, from: number, to: number, run: string): Buffer {
  const whole = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const end = to - checksumBytes
  if (to <= whole.length && end >= from && whole.readUInt32LE(end) === crc32(whole.subarray(from, end)))
    return whole.subarray(from, end)
  const message = `the state file ${run} has a checksum mismatch; start a new job from a savepoint`
  throw new AlthingError('corrupt', message)
}

/** Reads 16 bits, little endian. It skips `Buffer`'s bounds checks, since the block has passed its checksum. */
function twoBytes(block: Uint8Array, at: number): number {
  return (block[at] as number) | ((block[at + 1] as number) << 8)
}

/** Steps through the entries of a block. */
export class BlockReader {
  readonly #block: Buffer
  #at = 0
  #valueAt = 0
  #end = 0

  constructor(block: Buffer) {
    this.#block = block
  }

  /** Moves to the next entry, or at the first call to the first. Returns false at the end. */
  next(): boolean {
    const block = this.#block
    this.#at = this.#end
    if (this.#at >= block.length) return false
    this.#valueAt = this.#at + entryHeadBytes + twoBytes(block, this.#at)
    this.#end = this.#valueAt + twoBytes(block, this.#at + 2) + 0x1_0000 * twoBytes(block, this.#at + 4)
    return true
  }

  /** Moves forward to the entry with this key. */
  seek(text: string): boolean {
    const block = this.#block
    // Convert the key to one character for each UTF-8 byte.
    const key = /^[\0-\x7f]*$/.test(text) ? text : Buffer.from(text).toString('latin1')
    while (this.next()) {
      const keyAt = this.#at + entryHeadBytes
      if (this.#valueAt - keyAt !== key.length) continue
      // Compare from the end, where neighbouring keys differ.
      let i = key.length - 1
      while (i >= 0 && block[keyAt + i] === key.charCodeAt(i)) i--
      if (i < 0) return true
    }
    return false
  }

  /** Compares the current keys in the order of JavaScript strings. */
  compare(other: BlockReader): number {
    const mine = this.#block
    const theirs = other.#block
    let i = this.#at + entryHeadBytes
    let j = other.#at + entryHeadBytes
    for (; i < this.#valueAt && j < other.#valueAt; i++, j++) {
      const a = mine[i] as number
      const b = theirs[j] as number
      if (a === b) continue
      // UTF-8 sorts differently from UTF-16 only from U+E000 on, whose first byte is 0xee.
      if (a < 0xee || b < 0xee) return a - b
      return this.key < other.key ? -1 : 1
    }
    return this.#valueAt - i - (other.#valueAt - j)
  }

  get hash(): number {
    return hashOfAscii(this.#block, this.#at + entryHeadBytes, this.#valueAt) ?? hashOfKey(this.key)
  }

  get key(): string {
    return this.#block.toString('utf8', this.#at + entryHeadBytes, this.#valueAt)
  }

  get expiresMs(): number {
    const block = this.#block
    const at = this.#at
    return (
      twoBytes(block, at + 6) + 0x1_0000 * (twoBytes(block, at + 8) + 0x1_0000 * twoBytes(block, at + 10))
    )
  }

  get isDeleted(): boolean {
    return this.#end === this.#valueAt
  }

  get value(): Uint8Array {
    return this.#block.subarray(this.#valueAt, this.#end)
  }

  get entryBytes(): number {
    return this.#end - this.#at
  }

  copyEntry(to: Buffer, at: number): void {
    const block = this.#block
    // For a short entry, a loop is faster than a call into Node.js.
    if (this.entryBytes > 64) block.copy(to, at, this.#at, this.#end)
    else for (let from = this.#at, i = at; from < this.#end;) to[i++] = block[from++] as number
  }
}
