// The file of a blob, a part, an upload or a fence. Numbers are 32 bits, little-endian.
//
//     length, CRC-32, description | checked chunks | description, CRC-32, length
//
// The description is JSON, padded with spaces. It stands at both ends, so damage to one end loses neither the key nor the bytes.
import { crc32 } from 'node:zlib'
import { jsonBytes, objectFromBytes } from '../../../../core/base/json-bytes.ts'
import { checkAttributes } from '../../../../core/contracts/blob-arguments.ts'
import type { BlobAttributes, BlobInfo } from '../../../../core/contracts/blobs.ts'
import { AlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { DiskFile } from '../../../../core/contracts/world.ts'
import { ChunkFramer, checkedChunks, chunkBytes, chunksIn, framedBytes, within } from '../checked-chunks.ts'
import { readAhead } from '../read-ahead.ts'
import { refuseNewerFormat } from '../../../../core/contracts/newer-format.ts'

export interface Description extends BlobInfo {
  /** Of this version. The checksums of its chunks cover it. */
  readonly id: string
}

export interface BlobFile {
  readonly description: Description
  /** Where the chunks begin. */
  readonly offset: number
}

export interface NewBlobFile extends BlobAttributes {
  readonly key: string
  readonly id: string
  readonly chunks: AsyncIterable<Uint8Array> | readonly Uint8Array[]
  /** Asked when all chunks have passed. At most 48 characters. */
  etag(): string
}

const format = 1
const frameBytes = 8
/** Control characters in a key or in metadata take six bytes each. */
const maxDescriptionBytes = 32 * 1024
const firstReadBytes = 1024
const batchChunks = 16
const batchBytes = batchChunks * chunkBytes

/** Not durable before a sync. `beforeWrite` may refuse each write. */
export async function writeBlobFile(
  file: DiskFile,
  { chunks, etag, ...known }: NewBlobFile,
  wallMs: () => number,
  beforeWrite: (bytes: number) => Promise<void>,
): Promise<Description> {
  const most = Number.MAX_SAFE_INTEGER
  const room = encodeDescription({ ...known, size: most, modifiedMs: -most, etag: ' '.repeat(48) }).byteLength
  const write = async (offset: number, pieces: Uint8Array[]): Promise<void> => {
    await beforeWrite(pieces.reduce((sum, piece) => sum + piece.byteLength, 0))
    await file.write(offset, pieces)
  }
  let size = 0
  let framer = new ChunkFramer(nameOf(known), 0, batchBytes)
  for await (const chunk of chunks) {
    for (let rest = framer.add(chunk); framer.isFull; rest = framer.add(rest)) {
      await write(frameBytes + room + framedBytes(size), [framer.finish()])
      size += batchBytes
      framer = new ChunkFramer(nameOf(known), chunksIn(size), batchBytes)
    }
  }
  const description = { ...known, size: size + framer.bytes, etag: etag(), modifiedMs: Math.floor(wallMs()) }
  const text = Buffer.alloc(room, ' ')
  text.set(encodeDescription(description))
  const head = [uint32(room), uint32(crc32(text)), text]
  const tail = [framer.finish(), ...head.toReversed()]
  if (size === 0) await write(0, [...head, ...tail])
  else {
    await write(frameBytes + room + framedBytes(size), tail)
    await write(0, head)
  }
  return description
}

/** Throws `corrupt`. */
export async function readBlobFile(file: DiskFile, path: string): Promise<BlobFile> {
  const text = (await textAtHead(file)) ?? (await textAtTail(file))
  if (text === undefined)
    throw refusal('corrupt', `the header and trailer of blob file ${path} are both damaged`, { path })
  return { description: decodeDescription(text, path), offset: frameBytes + text.byteLength }
}

/** The bytes from `start` up to `end`. Throws `corrupt` in place of a damaged chunk. */
export async function* readChunks(
  file: DiskFile,
  { description, offset }: BlobFile,
  start = 0,
  end = description.size,
): AsyncGenerator<Uint8Array> {
  const last = Math.min(description.size, chunksIn(end) * chunkBytes)
  const batches = function* (): Generator<() => Promise<Uint8Array[]>> {
    for (let at = start - (start % chunkBytes); at < end; at += batchBytes) {
      const bytes = Math.min(batchBytes, last - at)
      yield async () => {
        const framed = await file.read(offset + framedBytes(at), framedBytes(bytes))
        return [...within(checkedChunks(nameOf(description), chunksIn(at), framed, bytes), at, start, end)]
      }
    }
  }
  for await (const chunks of readAhead(batches(), 2)) yield* chunks
}

export function encodeDescription(description: Description): Uint8Array {
  return jsonBytes({ format, ...description })
}

/** Throws `corrupt`, or `incompatible-peer` for a later format. */
export function decodeDescription(text: Uint8Array, path: string): Description {
  const fields = objectFromBytes<Description & { readonly format: number }>(text) ?? {}
  refuseNewerFormat(`the blob file ${path}`, fields.format, format)
  const { key, id, etag, size, modifiedMs } = fields
  const unreadable = (cause?: unknown): AlthingError =>
    new AlthingError('corrupt', `${path} is not an Althing blob file of format version ${format}`, {
      cause,
      outcome: 'none',
    })
  if (
    fields.format !== format ||
    typeof key !== 'string' ||
    typeof id !== 'string' ||
    typeof etag !== 'string'
  )
    throw unreadable()
  if (!isWhole(size) || size < 0 || !isWhole(modifiedMs)) throw unreadable()
  try {
    return { key, id, size, etag, modifiedMs, ...checkAttributes(fields) }
  } catch (cause) {
    throw unreadable(cause)
  }
}

async function textAtHead(file: DiskFile): Promise<Uint8Array | undefined> {
  const first = await file.read(0, firstReadBytes)
  if (first.byteLength < frameBytes) return undefined
  const length = uint32At(first, 0)
  if (length > maxDescriptionBytes) return undefined
  const isRead = frameBytes + length <= first.byteLength
  const text = isRead ? first.subarray(frameBytes, frameBytes + length) : await file.read(frameBytes, length)
  return checked(text, uint32At(first, 4))
}

async function textAtTail(file: DiskFile): Promise<Uint8Array | undefined> {
  const end = (await file.size()) - frameBytes
  if (end < 0) return undefined
  const frame = await file.read(end, frameBytes)
  const length = uint32At(frame, 4)
  if (length > Math.min(end, maxDescriptionBytes)) return undefined
  return checked(await file.read(end - length, length), uint32At(frame, 0))
}

/** Zeros would pass as an empty text with its sum. */
function checked(text: Uint8Array, sum: number): Uint8Array | undefined {
  return text.byteLength > 0 && crc32(text) === sum ? text : undefined
}

function nameOf({ key, id }: Pick<Description, 'key' | 'id'>): string {
  return `${key} (${id})`
}

function isWhole(value: unknown): value is number {
  return Number.isSafeInteger(value)
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32LE(value)
  return bytes
}

function uint32At(bytes: Uint8Array, at: number): number {
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(at, true)
}
