import { firstWhere } from '../../../../core/base/first-where.ts'
import { pooledCopy } from '../../../../core/base/pooled-bytes.ts'
import { type Frame, frameBytes } from './frame.ts'

const maxBytes = 2 * 1024 * 1024
const maxFrames = 1_024
/** A smaller batch is copied, because it may keep alive 64 KiB of Node's shared pool or of a network buffer. */
const maxCopiedBytes = 16 * 1024

/** Caches the newest frames of a partition, so that readers who keep up are served without a file read. */
export class RecentFrames {
  #frames: Frame[] = []
  #bytes = 0

  add(frame: Frame): void {
    const { batch } = frame
    const isWasteful = batch.byteLength < Math.min(maxCopiedBytes, batch.buffer.byteLength / 4)
    this.#frames.push(isWasteful ? { ...frame, batch: pooledCopy(batch) } : frame)
    this.#bytes += frameBytes(frame)
    while (this.#bytes > maxBytes || this.#frames.length > maxFrames)
      this.#bytes -= frameBytes(this.#frames.shift() as Frame)
  }

  /** The frames that end after `offset`, or `undefined` if some of those may no longer be cached. */
  from(offset: number): Frame[] | undefined {
    const frames = this.#frames
    const oldest = frames[0]
    if (oldest === undefined || offset < oldest.offset) return undefined
    return frames.slice(firstWhere(frames.length, (i) => (frames[i] as Frame).end > offset))
  }

  clear(): void {
    this.#frames = []
    this.#bytes = 0
  }
}
