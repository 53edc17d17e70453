import { crc32 } from 'node:zlib'
import { AlthingError } from '../../../core/contracts/errors.ts'

/**
 * Bytes as they lie on disks and travel between nodes: chunks of 64 KiB, the last one shorter, each behind a CRC-32. The sum covers the name of the whole and the chunk's
 * number too, so a chunk in the wrong place is a damaged one.
 */
export const chunkBytes = 64 * 1024
const sumBytes = 4
export const framedChunkBytes = sumBytes + chunkBytes

export function chunksIn(bytes: number): number {
  return Math.ceil(bytes / chunkBytes)
}

/** How much room so many bytes take with their sums. */
export function framedBytes(bytes: number): number {
  return bytes + sumBytes * chunksIn(bytes)
}

/** Gathers bytes into checked chunks, from chunk `first` of the whole on. */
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

  /** Without the sums. */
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
    for (let at = 0; at < taken; ) {
      const length = Math.min(taken - at, chunkBytes - (this.#bytes % chunkBytes))
      const to = this.#bytes + sumBytes * (Math.floor(this.#bytes / chunkBytes) + 1)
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
        sumOf(this.#seed, number, framed.subarray(at + sumBytes, at + framedChunkBytes)),
        at,
      )
    return framed
  }

  /** A small blob takes a small buffer; whatever needs a second one gets all the room. */
  #reserve(bytes: number): void {
    if (framedBytes(bytes) <= this.#buffer.byteLength) return
    const before = this.#buffer
    this.#buffer = Buffer.allocUnsafe(framedBytes(before.byteLength === 0 ? bytes : this.#capacity))
    before.copy(this.#buffer)
  }
}

/** The chunks without their sums, as views of `framed`. Throws `corrupt`; also where they are not `bytes` in all. */
export function checkedChunks(name: string, first: number, framed: Uint8Array, bytes?: number): Uint8Array[] {
  const buffer = Buffer.from(framed.buffer, framed.byteOffset, framed.byteLength)
  if (bytes !== undefined && buffer.byteLength !== framedBytes(bytes))
    throw damaged(name, first, 'is truncated')
  const seed = crc32(name)
  const chunks: Uint8Array[] = []
  for (let at = 0; at < buffer.byteLength; at += framedChunkBytes) {
    const number = first + chunks.length
    const chunk = buffer.subarray(at + sumBytes, at + framedChunkBytes)
    if (chunk.byteLength === 0 || buffer.readUInt32LE(at) !== sumOf(seed, number, chunk))
      throw damaged(name, number, 'has a checksum mismatch')
    chunks.push(chunk)
  }
  return chunks
}

/** Of chunks that begin at `offset` of the whole, the bytes from `start` up to `end`. */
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

function sumOf(seed: number, number: number, chunk: Uint8Array): number {
  return crc32(chunk, (seed ^ number) >>> 0)
}

function damaged(name: string, number: number, problem: string): AlthingError {
  return new AlthingError('corrupt', `${name} ${problem} at byte ${number * chunkBytes}`, { outcome: 'none' })
}
