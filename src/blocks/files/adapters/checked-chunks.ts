import { crc32 } from 'node:zlib'
import { AlthingError } from '../../../core/contracts/errors.ts'

// The framing of blob bytes on disk and between nodes: chunks of 64 KiB (the last may be shorter), each preceded by a
// CRC-32. The checksum also covers the blob's name and the chunk's number, so a misplaced chunk counts as damaged.
export const chunkBytes = 64 * 1024
const checksumBytes = 4
export const framedChunkBytes = checksumBytes + chunkBytes

export function chunksIn(bytes: number): number {
  return Math.ceil(bytes / chunkBytes)
}

/** The size of `bytes` bytes once their checksums are added. */
export function framedBytes(bytes: number): number {
  return bytes + checksumBytes * chunksIn(bytes)
}

/** Collects up to `capacity` bytes into checksummed chunks, numbered from `first`. */
export class ChunkFramer {
  readonly #seed: number
  readonly #first: number
  readonly #capacity: number
  #buffer = Buffer.alloc(0)
  #bytes = 0

  constructor(name: string, first: number, capacity: number) {
    this.#seed = crc32(name)
    this.#first = first
    this.#capacity = capacity
  }

  /** The bytes added so far, without checksums. */
  get bytes(): number {
    return this.#bytes
  }

  get isFull(): boolean {
    return this.#bytes === this.#capacity
  }

  /** Copies as much as fits, and returns the rest. */
  add(bytes: Uint8Array): Uint8Array {
    const taken = Math.min(bytes.byteLength, this.#capacity - this.#bytes)
    this.#reserve(this.#bytes + taken)
    for (let at = 0; at < taken;) {
      const length = Math.min(taken - at, chunkBytes - (this.#bytes % chunkBytes))
      // Leave room for the checksums of this chunk and all earlier ones. `finish` fills them in.
      const to = this.#bytes + checksumBytes * (Math.floor(this.#bytes / chunkBytes) + 1)
      this.#buffer.set(bytes.subarray(at, at + length), to)
      this.#bytes += length
      at += length
    }
    return bytes.subarray(taken)
  }

  finish(): Buffer {
    const framed = this.#buffer.subarray(0, framedBytes(this.#bytes))
    for (let at = 0, number = this.#first; at < framed.byteLength; at += framedChunkBytes, number++)
      framed.writeUInt32LE(
        checksumOf(this.#seed, number, framed.subarray(at + checksumBytes, at + framedChunkBytes)),
        at,
      )
    return framed
  }

  /** The first buffer is only as large as needed, for small blobs. A second one gets the full capacity. */
  #reserve(bytes: number): void {
    if (framedBytes(bytes) <= this.#buffer.byteLength) return
    const before = this.#buffer
    this.#buffer = Buffer.allocUnsafe(framedBytes(before.byteLength === 0 ? bytes : this.#capacity))
    before.copy(this.#buffer)
  }
}

// Verifies framed chunks that are numbered from `first`, and returns views without the checksums. Throws `corrupt`
// for a wrong checksum, or if `bytes` is given and the chunks do not total that many.
export function checkedChunks(name: string, first: number, framed: Uint8Array, bytes?: number): Uint8Array[] {
  const buffer = Buffer.from(framed.buffer, framed.byteOffset, framed.byteLength)
  if (bytes !== undefined && buffer.byteLength !== framedBytes(bytes))
    throw damaged(name, first, 'is truncated')
  const seed = crc32(name)
  const chunks: Uint8Array[] = []
  for (let at = 0; at < buffer.byteLength; at += framedChunkBytes) {
    const number = first + chunks.length
    const chunk = buffer.subarray(at + checksumBytes, at + framedChunkBytes)
    if (chunk.byteLength === 0 || buffer.readUInt32LE(at) !== checksumOf(seed, number, chunk))
      throw damaged(name, number, 'has a checksum mismatch')
    chunks.push(chunk)
  }
  return chunks
}

/** Yields the byte range from `start` to `end` out of chunks that begin at `offset`. */
export function* within(
  chunks: readonly Uint8Array[],
  offset: number,
  start: number,
  end: number,
): Generator<Uint8Array> {
  let at = offset
  for (const chunk of chunks) {
    const part = chunk.subarray(Math.max(0, start - at), Math.max(0, end - at))
    if (part.byteLength > 0) yield part
    at += chunk.byteLength
  }
}

function checksumOf(seed: number, number: number, chunk: Uint8Array): number {
  return crc32(chunk, (seed ^ number) >>> 0)
}

function damaged(name: string, number: number, problem: string): AlthingError {
  return new AlthingError('corrupt', `${name} ${problem} at byte ${number * chunkBytes}`, { outcome: 'none' })
}
