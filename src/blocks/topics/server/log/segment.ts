// One file of a partition, named after its first offset. A full one is sealed with an index and a trailer, and then
// never changes.
//
// frames
// index     offset, time and position of a frame every 16 KiB (8 bytes each)
// trailer   end, time and size of the frames (8 bytes each), two checksums (4 bytes each)
import { crc32 } from 'node:zlib'
import { asBuffer } from '../../../../core/base/bytes.ts'
import { firstWhere } from '../../../../core/base/first-where.ts'
import type { DiskFile } from '../../../../core/contracts/world.ts'
import { corruptFile } from '../../../../cluster/wal/failure-latch.ts'
import { announcedBytes, checkedHead, type Frame, frameAt, frameBytes, isIntact } from './frame.ts'

export const indexStrideBytes = 16 * 1024
const trailerBytes = 32
const checksumAt = { index: 24, trailer: 28 }
const namePattern = /^(\d{16})\.segment$/

/** An entry of the index. */
export interface Mark {
  readonly offset: number
  readonly timeMs: number
  readonly position: number
}

/** The first offset of the segment with this file name; `undefined` for any other file. */
export function segmentBase(name: string): number | undefined {
  const digits = namePattern.exec(name)?.[1]
  return digits === undefined ? undefined : Number(digits)
}

export class Segment {
  readonly base: number
  readonly path: string
  /** The offset after its last frame. */
  end: number
  /** The time of its last frame. */
  timeMs = 0
  /** The total size of its frames. */
  bytes = 0
  /** Three numbers per mark. A sealed segment has its index in memory only while it is being read. */
  #index: number[] | Float64Array | undefined = []
  /** The checksums' seed, from the names of the group and the file, which survive a move of the data directory. */
  readonly #seed: number

  constructor(directory: string, base: number) {
    this.base = base
    this.end = base
    this.path = `${directory}/${String(base).padStart(16, '0')}.segment`
    this.#seed = crc32(this.path.split('/').slice(-2).join('/'))
  }

  /** Accounts for a frame that is appended to the file. */
  add(frame: Frame): void {
    const index = this.#index as number[]
    if (index.length === 0 || this.bytes - (index.at(-1) as number) >= indexStrideBytes)
      index.push(frame.offset, frame.timeMs, this.bytes)
    this.bytes += frameBytes(frame)
    this.end = frame.end
    this.timeMs = frame.timeMs
  }

  /** The bytes to write at `position` for the frames. */
  chunksOf(frames: readonly Frame[], position: number): Uint8Array[] {
    const chunks: Uint8Array[] = []
    let at = position
    for (const frame of frames) {
      chunks.push(checkedHead(frame, this.#seedAt(at)), frame.batch)
      at += frameBytes(frame)
    }
    return chunks
  }

  /** Returns the index and trailer, to be written after the frames. */
  seal(): Uint8Array {
    const index = this.#index as number[]
    const bytes = Buffer.allocUnsafe(8 * index.length + trailerBytes)
    let at = 0
    for (const value of [...index, this.end, this.timeMs, this.bytes]) at = bytes.writeDoubleLE(value, at)
    at = bytes.writeUInt32LE(crc32(bytes.subarray(0, 8 * index.length)), at)
    bytes.writeUInt32LE(crc32(bytes.subarray(8 * index.length, at), this.#seed), at)
    return bytes
  }

  /** Frees the index. Only for a sealed segment. */
  forgetIndex(): void {
    this.#index = undefined
  }

  /** Loads `end`, `timeMs` and `bytes` from a sealed file. Throws `corrupt`. */
  async readTrailer(file: DiskFile): Promise<void> {
    const at = Math.max(0, (await file.size()) - trailerBytes)
    const trailer = asBuffer(await file.read(at, trailerBytes))
    const isWhole = trailer.length >= trailerBytes
    if (
      !isWhole ||
      trailer.readUInt32LE(checksumAt.trailer) !== crc32(trailer.subarray(0, checksumAt.trailer), this.#seed)
    )
      throw corruptFile(this.path, at, 'its trailer has a checksum mismatch')
    this.end = trailer.readDoubleLE(0)
    this.timeMs = trailer.readDoubleLE(8)
    this.bytes = trailer.readDoubleLE(16)
    this.forgetIndex()
  }

  /** The position of the last marked frame for which `isPast` is false, or 0. Throws `corrupt`. */
  async positionBefore(file: DiskFile, isPast: (mark: Mark) => boolean): Promise<number> {
    const index = (this.#index ??= await this.#readIndex(file))
    const markAt = (i: number): Mark => ({
      offset: index[3 * i] as number,
      timeMs: index[3 * i + 1] as number,
      position: index[3 * i + 2] as number,
    })
    const past = firstWhere(index.length / 3, (i) => isPast(markAt(i)))
    return past === 0 ? 0 : markAt(past - 1).position
  }

  /**
   * Reads at least one whole frame from `position`, about `wantedBytes` in all, and nothing beyond `limit`.
   * It stops before a damaged frame, or throws `corrupt` if that is the first.
   */
  async readFrames(file: DiskFile, position: number, wantedBytes: number, limit: number): Promise<Frame[]> {
    let bytes = asBuffer(await file.read(position, Math.min(wantedBytes, limit - position)))
    const firstBytes = announcedBytes(bytes, 0)
    if (firstBytes > bytes.length && position + firstBytes <= limit)
      bytes = asBuffer(await file.read(position, firstBytes))
    const frames: Frame[] = []
    for (let at = 0; at + announcedBytes(bytes, at) <= bytes.length; at += announcedBytes(bytes, at)) {
      if (!isIntact(bytes, at, this.#seedAt(position + at))) break
      frames.push(frameAt(bytes, at))
    }
    if (frames.length === 0)
      throw corruptFile(this.path, position, 'a batch is missing, or has a checksum mismatch')
    return frames
  }

  #seedAt(position: number): number {
    return (this.#seed + position) >>> 0
  }

  async #readIndex(file: DiskFile): Promise<Float64Array> {
    const footer = asBuffer(await file.read(this.bytes, Math.max(0, (await file.size()) - this.bytes)))
    const indexBytes = footer.length - trailerBytes
    if (
      indexBytes < 0 ||
      footer.readUInt32LE(indexBytes + checksumAt.index) !== crc32(footer.subarray(0, indexBytes))
    )
      throw corruptFile(this.path, this.bytes, 'its index has a checksum mismatch')
    return Float64Array.from({ length: indexBytes / 8 }, (_, i) => footer.readDoubleLE(8 * i))
  }
}
