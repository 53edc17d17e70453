/**
 * A run is a sorted list of entries that never changes.
 *
 *     run      blocks, then the footer: first key and position of each block, and a Bloom filter; with a checksum
 *     block    entries, checksum (4)
 *     entry    bytes of the key (2), of the value (4; 0: the key was deleted), expiry (6; 0: never), key, value
 */
import { crc32 } from 'node:zlib'
import { AlthingError } from '../../../core/contracts/errors.ts'

export const entryHeadBytes = 12
export const checksumBytes = 4

/** What a checkpoint says of a run. */
export interface RunInfo {
  readonly name: string
  readonly entries: number
  /** Where the footer begins. */
  readonly blocksBytes: number
  readonly bytes: number
}

export interface Footer {
  readonly firstKeys: readonly string[]
  /** One more than there are blocks. */
  readonly positions: readonly number[]
  readonly lastKey: string
  readonly filter: Uint8Array
}

/** A copy. */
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
  throw new AlthingError(
    'corrupt',
    `the state file ${run} fails its checksum; start a new job from a savepoint`,
  )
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

  /** Goes to the next entry, the first at the first call. */
  next(): boolean {
    const block = this.#block
    this.#at = this.#end
    if (this.#at >= block.length) return false
    this.#valueAt = this.#at + entryHeadBytes + block.readUInt16LE(this.#at)
    this.#end = this.#valueAt + block.readUInt32LE(this.#at + 2)
    return true
  }

  /** Goes on to the entry with this key, in UTF-8. */
  seek(key: Uint8Array): boolean {
    const block = this.#block
    while (this.next()) {
      const keyAt = this.#at + entryHeadBytes
      if (this.#valueAt - keyAt !== key.length) continue
      // Neighbours differ at the end.
      let i = key.length - 1
      while (i >= 0 && block[keyAt + i] === key[i]) i--
      if (i < 0) return true
    }
    return false
  }

  get key(): string {
    return this.#block.toString('utf8', this.#at + entryHeadBytes, this.#valueAt)
  }

  get expiresMs(): number {
    return this.#block.readUIntLE(this.#at + 6, 6)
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
    if (this.entryBytes > 64) block.copy(to, at, this.#at, this.#end)
    else for (let from = this.#at, i = at; from < this.#end; ) to[i++] = block[from++] as number
  }
}
