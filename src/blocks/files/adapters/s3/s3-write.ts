// Writes a blob to S3, in one request or as a multipart upload.
import {
  type BlobAttributes,
  type BlobConditions,
  type BlobInfo,
  blobLimits,
  type BlobPart,
  type UploadName,
} from '../../../../core/contracts/blobs.ts'
import { refusal } from '../../../../core/contracts/errors.ts'
import type { BlobCall } from '../blob-calls.ts'
import { piecesOf } from '../pieces-of.ts'
import { attributesToS3 } from './s3-attributes.ts'
import { conditionHeaders, etagOf, missingAsConflict, type S3Bucket } from './s3-bucket.ts'
import { S3Uploads } from './s3-uploads.ts'

export interface S3Write {
  readonly key: string
  readonly attributes: BlobAttributes
  readonly conditions: BlobConditions
}

const mebibyte = 1024 * 1024
/** All parts but the last have this size, as some servers require. */
const partBytes = 8 * mebibyte
const partsAtOnce = 3
/** S3 needs a request's length up front, so a stream that must go in one request is buffered, up to this size. */
const maxHeldBytes = 64 * mebibyte

export async function putObject(
  bucket: S3Bucket,
  call: BlobCall,
  write: S3Write,
  bytes: Uint8Array,
): Promise<BlobInfo> {
  const { key, attributes, conditions } = write
  const request = {
    ...bucket.objectOf(key),
    ...attributesToS3(attributes),
    ...conditionHeaders(conditions),
    Body: bytes,
  }
  const answer = await bucket
    .change(call, (s3, options) => s3.putObject(request, options))
    .catch(missingAsConflict)
  return {
    key,
    size: bytes.byteLength,
    etag: etagOf(answer),
    modifiedMs: bucket.world.clock.wallMs(),
    ...attributes,
  }
}

/** Sends one request if the stream fits in a part, or else an upload. If that fails, it is passed to `giveUp`. */
export async function putStream(
  bucket: S3Bucket,
  call: BlobCall,
  write: S3Write,
  chunks: AsyncIterable<Uint8Array>,
  giveUp: (upload: UploadName) => Promise<void>,
): Promise<BlobInfo> {
  const { key, attributes, conditions } = write
  const uploads = new S3Uploads(bucket)
  const parts: Promise<BlobPart>[] = []
  let upload: UploadName | undefined
  let size = 0
  try {
    for await (const { bytes, isLast } of piecesOf(chunks, partBytes)) {
      if (isLast && upload === undefined) return await putObject(bucket, call, write, bytes)
      if (parts.length === blobLimits.maxParts) throw tooLong('a blob', size)
      upload ??= await uploads.begin(call, 'ask', key, attributes)
      const part = uploads.putPart(call, 'ask', upload, parts.length + 1, bytes)
      // The part is awaited later.
      part.catch(() => {})
      parts.push(part)
      size += bytes.byteLength
      await parts.at(-partsAtOnce)
    }
    const etag = await uploads.complete(call, upload as UploadName, await Promise.all(parts), conditions)
    return { key, size, etag, modifiedMs: bucket.world.clock.wallMs(), ...attributes }
  } catch (error) {
    await Promise.allSettled(parts)
    if (upload !== undefined) await giveUp(upload)
    throw error
  }
}

/** Buffers a whole stream. Throws `too-large`. */
export async function wholeOf(chunks: AsyncIterable<Uint8Array>, what: string): Promise<Uint8Array> {
  for await (const { bytes, isLast } of piecesOf(chunks, maxHeldBytes)) {
    if (isLast) return bytes
    break
  }
  throw tooLong(what, maxHeldBytes)
}

function tooLong(what: string, limit: number): Error {
  return refusal('too-large', `on S3, ${what} may have at most ${limit} bytes`, { field: 'body', limit })
}
