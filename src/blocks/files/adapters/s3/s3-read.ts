import type { BlobInfo } from '../../../../core/contracts/blobs.ts'
import { type AlthingError, isAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { BlobCall } from '../blob-calls.ts'
import { etagOf, type S3Bucket } from './s3-bucket.ts'
import { s3Error } from './s3-errors.ts'

/** Streams one version of an S3 object from `start` up to `end`. If the connection breaks, it requests the rest. */
export async function* readObject(
  bucket: S3Bucket,
  call: BlobCall,
  info: BlobInfo,
  start: number,
  end: number,
): AsyncGenerator<Uint8Array> {
  for (let at = start, attempts = 1; at < end; attempts++) {
    const body = await openRange(bucket, call, info, at, end)
    try {
      for await (const chunk of body) {
        at += chunk.byteLength
        attempts = 1
        yield chunk
      }
    } catch (error) {
      await bucket.recover(call, s3Error(error), attempts)
    }
  }
}

async function openRange(
  bucket: S3Bucket,
  call: BlobCall,
  { key, etag }: BlobInfo,
  start: number,
  end: number,
): Promise<AsyncIterable<Uint8Array>> {
  const replaced = (): AlthingError =>
    refusal('not-found', `${key} was replaced or deleted while it was read`)
  const request = { ...bucket.objectOf(key), IfMatch: `"${etag}"`, Range: `bytes=${start}-${end - 1}` }
  const answer = await bucket
    .ask(call, (s3, options) => s3.getObject(request, options))
    .catch((error: unknown) => {
      const isReplaced =
        isAlthingError(error) && (error.code === 'conflict' || error.details?.['status'] === 416)
      throw isReplaced ? replaced() : error
    })
  const body = answer.Body as AsyncIterable<Uint8Array> & { destroy(): void }
  // Verify the reply, since a server may ignore the condition or the range.
  const isSame = answer.ETag !== undefined && etagOf(answer) === etag
  if (isSame && answer.ContentLength === end - start) return body
  body.destroy()
  if (!isSame) throw replaced()
  throw refusal(
    'incompatible-peer',
    `S3 returned ${answer.ContentLength} bytes instead of the requested ${end - start}`,
  )
}
