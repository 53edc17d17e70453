import { firstWhere } from '../../../../core/base/first-where.ts'
import { pooledCopy } from '../../../../core/base/pooled-bytes.ts'
import { type Frame, frameBytes } from './frame.ts'

const maxBytes = 2 * 1024 * 1024
const maxFrames = 1_024
/** A smaller batch is copied, because it may keep 64 KiB of Node's shared pool or of the network alive. */
const maxCopiedBytes = 16 * 1024

/** The newest frames of a partition, for readers that keep up: they are served without a look at a file. */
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

  /** Those that end after `offset`; `undefined` where older ones might too. */
  from(offset: number): Frame[] | undefined {
    const frames = this.#frames
    if (offset < (frames[0]?.offset ?? Number.POSITIVE_INFINITY)) return undefined
    return frames.slice(firstWhere(frames.length, (i) => (frames[i] as Frame).end > offset))
  }

  clear(): void {
    this.#frames = []
    this.#bytes = 0
  }
}
