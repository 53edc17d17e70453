import { crc32 } from 'node:zlib'
import { maxFrameBytes } from '../core/contracts/world.ts'

/**
 * Each direction of a connection begins with this preface, "Althing, version 1". Frames follow, each with the
 * payload's length, the payload's CRC-32 and the payload. Both numbers are little-endian u32.
 */
export const preface = Buffer.from('ALTHING\u0001', 'latin1')
export const frameHeaderBytes = 8
/** The problem with a stream on which only the other side uses TLS. */
export const speaksTls = 'it speaks TLS, and this side does not'

/** Detects a TLS alert or handshake, the only records that can come first (RFC 8446, section 5.1). */
function isTlsRecord(bytes: Buffer): boolean {
  return (bytes[0] === 0x15 || bytes[0] === 0x16) && bytes[1] === 0x03
}

export function encodeFrameHeader(target: Buffer, offset: number, frame: Uint8Array): void {
  target.writeUInt32LE(frame.byteLength, offset)
  target.writeUInt32LE(crc32(frame), offset + 4)
}

/**
 * Splits a byte stream into frames. A frame that arrived in one chunk is a view of that chunk, and any other is
 * copied once. The decoder buffers at most one frame. It must not be used after an error.
 */
export class FrameDecoder {
  /** The chunks of an incomplete preface or frame. */
  #pieces: Buffer[] = []
  #heldBytes = 0
  /** The bytes to collect before decoding can continue. */
  #neededBytes = preface.length
  #hasPreface = false

  get hasPreface(): boolean {
    return this.#hasPreface
  }

  /** Passes each whole frame to `deliver`, which returns false to stop. Returns the problem if the stream is bad. */
  push(chunk: Buffer, deliver: (frame: Buffer) => boolean): string | undefined {
    let bytes = chunk
    if (this.#heldBytes > 0) {
      this.#pieces.push(chunk)
      this.#heldBytes += chunk.length
      if (this.#heldBytes < this.#neededBytes) return undefined
      bytes = Buffer.concat(this.#pieces, this.#heldBytes)
      this.#pieces = []
      this.#heldBytes = 0
    }
    return this.#decode(bytes, deliver)
  }

  #decode(bytes: Buffer, deliver: (frame: Buffer) => boolean): string | undefined {
    let at = 0
    if (!this.#hasPreface) {
      const length = Math.min(preface.length, bytes.length)
      if (bytes.compare(preface, 0, length, 0, length) !== 0)
        return isTlsRecord(bytes) ? speaksTls : "it does not speak Althing's protocol, version 1"
      if (length < preface.length) return this.#hold(bytes, preface.length)
      this.#hasPreface = true
      at = preface.length
    }
    for (;;) {
      if (bytes.length - at < frameHeaderBytes) return this.#hold(bytes.subarray(at), frameHeaderBytes)
      const length = bytes.readUInt32LE(at)
      if (length > maxFrameBytes)
        return `it announced a frame of ${length} bytes; ${maxFrameBytes} are allowed`
      const end = at + frameHeaderBytes + length
      if (bytes.length < end) return this.#hold(bytes.subarray(at), end - at)
      const frame = bytes.subarray(at + frameHeaderBytes, end)
      if (crc32(frame) !== bytes.readUInt32LE(at + 4)) return 'a frame failed its checksum'
      at = end
      if (!deliver(frame)) return undefined
    }
  }

  #hold(rest: Buffer, needed: number): undefined {
    this.#neededBytes = needed
    if (rest.length > 0) {
      this.#pieces.push(rest)
      this.#heldBytes = rest.length
    }
    return undefined
  }
}
