// The file format for a blob, part, upload or fence in a local folder. Numbers are 32 bits, little-endian.
//
//     length, CRC-32, description | checked chunks | description, CRC-32, length
//
// The description is JSON, padded with spaces. It is stored at both ends, so the file survives damage to either.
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
  /** A unique id of this version of the blob. The checksums of its chunks cover it. */
  readonly id: string
}

export interface BlobFile {
  readonly description: Description
  /** The offset in the file at which the chunks begin. */
  readonly offset: number
}

export interface NewBlobFile extends BlobAttributes {
  readonly key: string
  readonly id: string
  readonly chunks: AsyncIterable<Uint8Array> | readonly Uint8Array[]
  /** Called after the last chunk. Returns at most 48 characters. */
  etag(): string
}

const format = 1
const prefixBytes = 8
/** Allows for control characters in a key or in metadata, which take six bytes each as JSON. */
const maxDescriptionBytes = 32 * 1024
const firstReadBytes = 1024
const batchChunks = 16
const batchBytes = batchChunks * chunkBytes

/** Writes the whole file, without syncing it. `beforeWrite` may refuse each write by throwing. */
export async function writeBlobFile(
  file: DiskFile,
  { chunks, etag, ...attributes }: NewBlobFile,
  wallMs: () => number,
  beforeWrite: (bytes: number) => Promise<void>,
): Promise<Description> {
  // The size and etag are known only at the end, so reserve the width of the longest possible description.
  const max = Number.MAX_SAFE_INTEGER
  const width = encodeDescription({
    ...attributes,
    size: max,
    modifiedMs: -max,
    etag: ' '.repeat(48),
  }).byteLength
  const write = async (offset: number, pieces: Uint8Array[]): Promise<void> => {
    await beforeWrite(pieces.reduce((sum, piece) => sum + piece.byteLength, 0))
    await file.write(offset, pieces)
  }
  let size = 0
  let framer = new ChunkFramer(nameOf(attributes), 0, batchBytes)
  for await (const chunk of chunks) {
    for (let rest = framer.add(chunk); framer.isFull; rest = framer.add(rest)) {
      await write(prefixBytes + width + framedBytes(size), [framer.finish()])
      size += batchBytes
      framer = new ChunkFramer(nameOf(attributes), chunksIn(size), batchBytes)
    }
  }
  const description = {
    ...attributes,
    size: size + framer.bytes,
    etag: etag(),
    modifiedMs: Math.floor(wallMs()),
  }
  const text = Buffer.alloc(width, ' ')
  text.set(encodeDescription(description))
  const head = [uint32(width), uint32(crc32(text)), text]
  const tail = [framer.finish(), ...head.toReversed()]
  if (size === 0) await write(0, [...head, ...tail])
  else {
    await write(prefixBytes + width + framedBytes(size), tail)
    await write(0, head)
  }
  return description
}

/** Reads the description from either end of the file. Throws `corrupt` if both are damaged. */
export async function readBlobFile(file: DiskFile, path: string): Promise<BlobFile> {
  const text = (await textAtHead(file)) ?? (await textAtTail(file))
  if (text === undefined)
    throw refusal('corrupt', `the header and trailer of blob file ${path} are both damaged`, { path })
  return { description: decodeDescription(text, path), offset: prefixBytes + text.byteLength }
}

/** Yields the bytes from `start` up to `end`. Throws `corrupt` at a damaged chunk. */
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

/** Throws `corrupt`, or `incompatible-peer` for a newer format. */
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
  if (first.byteLength < prefixBytes) return undefined
  const length = uint32At(first, 0)
  if (length > maxDescriptionBytes) return undefined
  const isRead = prefixBytes + length <= first.byteLength
  const text = isRead
    ? first.subarray(prefixBytes, prefixBytes + length)
    : await file.read(prefixBytes, length)
  return checked(text, uint32At(first, 4))
}

async function textAtTail(file: DiskFile): Promise<Uint8Array | undefined> {
  const end = (await file.size()) - prefixBytes
  if (end < 0) return undefined
  const frame = await file.read(end, prefixBytes)
  const length = uint32At(frame, 4)
  if (length > Math.min(end, maxDescriptionBytes)) return undefined
  return checked(await file.read(end - length, length), uint32At(frame, 0))
}

/** Returns the text if its checksum matches. Refuses an empty one, or a run of zeros would be valid. */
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
