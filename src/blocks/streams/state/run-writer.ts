import { refusal } from '../../../core/contracts/errors.ts'
import { addToFilter, emptyFilter, hashOfKey } from './bloom-filter.ts'
import { Run } from './run.ts'
import { type BlockReader, entryHeadBytes, type Footer, withChecksum } from './run-format.ts'
import { maxPieceBytes, type StateStorage } from './state-storage.ts'
import { keyOf } from './state-keys.ts'
import { packValue } from './value-codec.ts'

/** The size of a block, which is what one lookup reads. */
const blockBytes = 8 * 1024
const maxValueBytes = 8 * 1024 * 1024
const maxExpiresMs = 2 ** 48 - 1
const maxGatheredBytes = 1024 * 1024

/** Writes a run, a sorted file of stream state. Add keys in order, and await `write` whenever `isFull` is true. */
export class RunWriter {
  readonly #storage: StateStorage
  readonly #name: string
  readonly #firstKeys: string[] = []
  readonly #positions = [0]
  readonly #filter: Uint8Array
  #lastKey = ''
  /** The position of the last entry in the current block. */
  #lastAt = 0
  #entries = 0
  #block = Buffer.allocUnsafe(2 * blockBytes)
  #blockBytes = 0
  #pieces: Uint8Array[] = []
  #bytes = 0
  #writtenBytes = 0

  constructor(storage: StateStorage, name: string, maxEntries: number) {
    this.#storage = storage
    this.#name = name
    this.#filter = emptyFilter(maxEntries)
  }

  get isFull(): boolean {
    return this.#bytes - this.#writtenBytes >= maxGatheredBytes
  }

  /** Appends an entry, and returns its size. An `undefined` value deletes the key. See `run-format.ts`. */
  add(key: string, value: unknown, expiresMs: number): number {
    const packed = value === undefined ? undefined : packValue(value)
    const valueBytes = packed?.byteLength ?? 0
    if (valueBytes > maxValueBytes)
      throw refusal(
        'too-large',
        `the stream state of the key ${JSON.stringify(keyOf(key))} has ${valueBytes} bytes, but the limit is ${maxValueBytes}`,
      )
    const at = this.#blockBytes
    const block = this.#reserve(entryHeadBytes + 3 * key.length + valueBytes)
    const keyBytes = block.write(key, at + entryHeadBytes)
    block.writeUInt16LE(keyBytes, at)
    block.writeUInt32LE(valueBytes, at + 2)
    block.writeUIntLE(Math.min(expiresMs, maxExpiresMs), at + 6, 6)
    if (packed !== undefined) block.set(packed, at + entryHeadBytes + keyBytes)
    this.#added(hashOfKey(key), entryHeadBytes + keyBytes + valueBytes)
    return entryHeadBytes + keyBytes + valueBytes
  }

  copy(entry: BlockReader): void {
    entry.copyEntry(this.#reserve(entry.entryBytes), this.#blockBytes)
    this.#added(entry.hash, entry.entryBytes)
  }

  async write(): Promise<void> {
    const position = this.#writtenBytes
    const pieces = this.#pieces
    this.#writtenBytes = this.#bytes
    this.#pieces = []
    await this.#storage.write(this.#name, position, pieces)
  }

  /** The run is durable when this resolves, or with the next checkpoint. Returns `undefined` if it has no entries. */
  async finish(): Promise<Run | undefined> {
    if (this.#entries === 0) return undefined
    this.#endBlock()
    const blocksBytes = this.#bytes
    const footer: Footer = {
      firstKeys: this.#firstKeys,
      positions: this.#positions,
      lastKey: this.#lastKey,
      filter: this.#filter,
    }
    this.#gather(withChecksum(packValue(footer)))
    await this.write()
    await this.#storage.finish(this.#name)
    const info = { name: this.#name, entries: this.#entries, blocksBytes, bytes: this.#bytes }
    return new Run(this.#storage, info, footer)
  }

  #reserve(bytes: number): Buffer {
    if (this.#blockBytes + bytes > this.#block.length)
      this.#block = Buffer.concat([this.#block], this.#blockBytes + bytes)
    return this.#block
  }

  #keyAt(at: number): string {
    const keyAt = at + entryHeadBytes
    return this.#block.toString('utf8', keyAt, keyAt + this.#block.readUInt16LE(at))
  }

  #added(hash: number, bytes: number): void {
    addToFilter(this.#filter, hash)
    this.#lastAt = this.#blockBytes
    this.#entries++
    this.#blockBytes += bytes
    if (this.#blockBytes >= blockBytes) this.#endBlock()
  }

  #endBlock(): void {
    if (this.#blockBytes === 0) return
    this.#firstKeys.push(this.#keyAt(0))
    this.#lastKey = this.#keyAt(this.#lastAt)
    this.#gather(withChecksum(this.#block.subarray(0, this.#blockBytes)))
    this.#positions.push(this.#bytes)
    this.#blockBytes = 0
  }

  #gather(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.byteLength; at += maxPieceBytes)
      this.#pieces.push(bytes.subarray(at, at + maxPieceBytes))
    this.#bytes += bytes.byteLength
  }
}
