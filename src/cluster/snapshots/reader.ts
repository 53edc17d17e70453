import { asBuffer } from '../../core/base/bytes.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { DiskFile } from '../../core/contracts/world.ts'
import type { SnapshotMeta } from '../../protocols/raft/types.ts'
import { corruptFile } from '../wal/failure-latch.ts'
import {
  type Block,
  blockHeaderBytes,
  blockOffset,
  decodeBlock,
  decodeSnapshotHeader,
  type SnapshotLayout,
  snapshotHeaderBytes,
  snapshotPreludeBytes,
} from './format.ts'

/** One snapshot, open for reading; it stays readable until closed, even when a newer one replaces it. */
export interface SnapshotReader {
  readonly meta: SnapshotMeta
  /** The size of the snapshot file, in bytes. */
  readonly size: number
  /**
   * Reads part of the file for a transfer to a peer. The result is short only at the end of the file. Rejects
   * with `corrupt` if a checksum fails.
   */
  read(offset: number, length: number): Promise<Uint8Array>
  /**
   * Yields the data passed to `saveSnapshot`, possibly in different chunks. Rejects with `corrupt` if the
   * file is damaged or truncated.
   */
  chunks(): AsyncIterable<Uint8Array>
  /** Closes the reader. Idempotent. */
  close(): Promise<void>
}

/** Reads a snapshot file, and verifies its header and each block. */
export class SnapshotFileReader implements SnapshotReader {
  readonly size: number
  readonly #file: DiskFile
  readonly #path: string
  readonly #layout: SnapshotLayout
  readonly #onClose: () => Promise<void>
  #lastVerifiedBlock = -1
  #isClosed = false

  private constructor(
    file: DiskFile,
    path: string,
    layout: SnapshotLayout,
    size: number,
    onClose: () => Promise<void>,
  ) {
    this.#file = file
    this.#path = path
    this.#layout = layout
    this.size = size
    this.#onClose = onClose
  }

  /** Takes ownership of `file`, and closes it if this throws. */
  static async open(
    file: DiskFile,
    path: string,
    onClose: () => Promise<void> = async () => {},
  ): Promise<SnapshotFileReader> {
    try {
      const size = await file.size()
      const headerBytes = snapshotHeaderBytes(asBuffer(await file.read(0, snapshotPreludeBytes)))
      if (typeof headerBytes === 'string') throw corruptFile(path, 0, headerBytes)
      const layout = decodeSnapshotHeader(asBuffer(await file.read(0, headerBytes)))
      if (typeof layout === 'string') throw corruptFile(path, 0, layout)
      return new SnapshotFileReader(file, path, layout, size, onClose)
    } catch (error) {
      await file.close()
      throw error
    }
  }

  get meta(): SnapshotMeta {
    return this.#layout.meta
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    this.#checkOpen()
    const end = Math.min(offset + length, this.size)
    if (end <= offset) return new Uint8Array(0)
    // The peer gets the raw bytes, so first verify each block that they touch.
    const stride = blockHeaderBytes + this.#layout.blockBytes
    const first = Math.max(0, Math.floor((offset - this.#layout.blocksOffset) / stride))
    for (let number = first; blockOffset(this.#layout, number) < end; number++) {
      if (number !== this.#lastVerifiedBlock) await this.#readBlock(number)
      this.#lastVerifiedBlock = number
    }
    return this.#file.read(offset, end - offset)
  }

  async *chunks(): AsyncIterable<Uint8Array> {
    for (let number = 0; ; number++) {
      const block = await this.#readBlock(number)
      if (block.data.length > 0) yield block.data
      if (block.isLast) return
    }
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await this.#file.close()
    await this.#onClose()
  }

  async #readBlock(number: number): Promise<Block> {
    this.#checkOpen()
    const offset = blockOffset(this.#layout, number)
    const bytes = asBuffer(await this.#file.read(offset, blockHeaderBytes + this.#layout.blockBytes))
    const block = decodeBlock(this.#layout, number, bytes)
    if (typeof block === 'string') throw corruptFile(this.#path, offset, block)
    const end = offset + blockHeaderBytes + block.data.length
    if (block.isLast && end !== this.size) throw corruptFile(this.#path, end, 'bytes follow the last block')
    return block
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new AlthingError('closed', `the reader of ${this.#path} is closed`)
  }
}
