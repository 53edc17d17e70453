import { Packr } from 'msgpackr'

/** A larger buffer is given up once the frames are small again. */
const usualBytes = 64 * 1024
/** The buffer shrinks after this many consecutive frames of at most a quarter of `usualBytes`. */
const maxSmallFrames = 256

/**
 * Encodes frames as MessagePack. After one large frame, msgpackr would allocate buffers of that size forever. Those fill
 * so slowly that only a full garbage collection frees them, and every byte sent brings that collection closer.
 */
export class FramePacker {
  readonly #packr = new Packr({ useRecords: false, int64AsType: 'number' })
  #smallFrames = 0

  pack(value: unknown): Buffer {
    const frame = this.#packr.pack(value)
    if (frame.length > usualBytes / 4) this.#smallFrames = 0
    else if (++this.#smallFrames % maxSmallFrames === 0 && frame.buffer.byteLength > usualBytes)
      this.#packr.useBuffer(Buffer.allocUnsafeSlow(usualBytes / 2))
    return frame
  }

  unpack(frame: Uint8Array): unknown {
    return this.#packr.unpack(frame)
  }
}
