import type { Disk, DiskFile } from '../../core/contracts/world.ts'
import { type FailureLatch, isDiskFull } from './failure-latch.ts'
import { alignUp } from './record.ts'
import { encodeMark, encodeSeal, markOffset, sealOffset } from './segment-header.ts'
import type { SpaceWatch } from './space-watch.ts'

/** Zeros are written ahead of the records in steps of this size. A sync that allocates no blocks is twice as fast. */
export const fillStepBytes = 1024 * 1024
/** The unit in which the file system allocates space. */
export const diskBlockBytes = 4096
/** The furthest that zeros are written ahead. This is the room that remains when the disk turns out to be full. */
const maxFillAheadBytes = 4 * 1024 * 1024
/** After a full disk, filling is retried once this many more bytes have been written. */
const retryBytes = 64 * 1024

export interface OpenSegmentOptions {
  readonly disk: Disk
  readonly latch: FailureLatch
  readonly space: SpaceWatch
  readonly path: string
  readonly file: DiskFile
  readonly sizeBytes: number
  /** Where the next record goes. */
  readonly offset: number
  /** The offset up to which the file's blocks are allocated. */
  readonly filledTo: number
  /** The file's high-water mark: everything from this offset on is zero. See `segment-header.ts`. */
  readonly mark: number
}

/** The last segment of the write-ahead log, to which records are appended. */
export class OpenSegment {
  readonly #options: OpenSegmentOptions
  readonly #file: DiskFile
  // Zeros use their own file descriptor. The system reports a failed write once to each descriptor, so a failed fill
  // can be tolerated without hiding a failed record.
  #fillFile: DiskFile | undefined
  #offset: number
  #filledTo: number
  #mark: number
  /** The background write of zeros, while one is in flight. */
  #fill: Promise<void> | undefined
  /** After a failed fill, the offset at which the next is tried. */
  #retryAt = 0

  constructor(options: OpenSegmentOptions) {
    this.#options = options
    this.#file = options.file
    this.#offset = options.offset
    this.#filledTo = options.filledTo
    this.#mark = options.mark
  }

  get offset(): number {
    return this.#offset
  }

  hasRoom(bytes: number): boolean {
    return this.#offset + bytes <= this.#options.sizeBytes
  }

  get isHalfFull(): boolean {
    return this.#offset > this.#options.sizeBytes / 2
  }

  /** Appends a record, and resolves once it is durable. */
  async write(record: Buffer): Promise<void> {
    const end = this.#offset + record.length
    if (end > this.#filledTo || end > this.#mark) await this.#reserve(end)
    await this.#file.writeDurably(this.#offset, [record])
    this.#offset = end
    this.#fillAhead()
  }

  /** Seals and closes this segment. The next one must already exist. */
  async finish(crc: number): Promise<void> {
    while (this.#fill !== undefined) await this.#fill
    await this.#file.writeDurably(sealOffset, [encodeSeal({ endOffset: this.#offset, crc })])
    await this.close()
  }

  async close(): Promise<void> {
    while (this.#fill !== undefined) await this.#fill
    await this.#fillFile?.close()
    await this.#file.close()
  }

  /** Makes room for a record. It must not overlap a fill in flight, or end beyond the mark. */
  async #reserve(end: number): Promise<void> {
    // A fill that ends may start the next.
    while (this.#fill !== undefined) await this.#fill
    this.#options.latch.check()
    const filled = alignUp(end, diskBlockBytes)
    if (end > this.#mark)
      await this.#setMark(this.#file, Math.min(filled + fillStepBytes, this.#options.sizeBytes))
    this.#filledTo = Math.max(this.#filledTo, filled)
  }

  async #setMark(file: DiskFile, mark: number): Promise<void> {
    await file.writeDurably(markOffset, [encodeMark(mark)])
    this.#mark = mark
  }

  /** Writes zeros in the background, to stay ahead of the records. The distance grows as the segment fills. */
  #fillAhead(): void {
    if (this.#fill !== undefined || this.#offset < this.#retryAt) return
    const { sizeBytes, space, latch } = this.#options
    const ahead = Math.min(maxFillAheadBytes, Math.max(fillStepBytes, this.#offset))
    if (this.#filledTo - this.#offset > ahead - fillStepBytes / 2) return
    const to = Math.min(this.#filledTo + fillStepBytes, sizeBytes)
    if (to <= this.#filledTo) return
    this.#fill = this.#writeZeros(this.#filledTo, to).then(
      () => {
        this.#fill = undefined
        space.recordAllocation('segment', false)
        void space.measure()
        this.#fillAhead()
      },
      (error: unknown) => {
        this.#fill = undefined
        this.#retryAt = this.#offset + retryBytes
        if (isDiskFull(error)) space.recordAllocation('segment', true)
        else latch.fail(error)
      },
    )
  }

  async #writeZeros(from: number, to: number): Promise<void> {
    const { disk, path } = this.#options
    this.#fillFile ??= await disk.open(path)
    await this.#fillFile.writeDurably(from, [Buffer.alloc(to - from)])
    this.#filledTo = to
    if (to > this.#mark) await this.#setMark(this.#fillFile, to)
  }
}
