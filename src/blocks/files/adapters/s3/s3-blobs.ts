import { errorText } from '../../../../core/base/error-text.ts'
import {
  assertConditions,
  checkAttributes,
  checkBlobKey,
  checkConditions,
  checkFence,
  checkListing,
  checkPartNames,
  checkPartNumber,
  chosenParts,
  chunksOf,
} from '../../../../core/contracts/blob-arguments.ts'
import type {
  BlobAttributes,
  BlobBody,
  BlobCapabilities,
  BlobConditions,
  BlobContent,
  BlobInfo,
  BlobList,
  BlobPart,
  Blobs,
  BlobUpload,
  GetBlobOptions,
  ListBlobsOptions,
  PartName,
  PutBlobOptions,
  PutPartOptions,
  UploadName,
} from '../../../../core/contracts/blobs.ts'
import { invalidArgument, isAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { traceMethods } from '../../../../core/contracts/tracing.ts'
import { type BlobCall, BlobCalls } from '../blob-calls.ts'
import { conditionHeaders, missingAsConflict, type S3Bucket } from './s3-bucket.ts'
import { s3Error } from './s3-errors.ts'
import { listObjects, trialPrefix } from './s3-list.ts'
import { readObject } from './s3-read.ts'
import { S3Uploads } from './s3-uploads.ts'
import { putObject, putStream, wholeOf } from './s3-write.ts'

const cleanupTimeoutMs = 5_000

/** A client of blob storage on S3. Each blob is the plain object `PREFIX/KEY`, so other tools can read it. */
export class S3Blobs implements Blobs {
  readonly capabilities: BlobCapabilities
  readonly #bucket: S3Bucket
  readonly #uploads: S3Uploads
  readonly #calls: BlobCalls
  readonly #onClosed: () => void

  constructor(bucket: S3Bucket, capabilities: BlobCapabilities, closed: () => void = () => {}) {
    traceMethods('blobs', S3Blobs)
    this.capabilities = capabilities
    this.#bucket = bucket
    this.#uploads = new S3Uploads(bucket)
    this.#calls = new BlobCalls(bucket.world, s3Error)
    this.#onClosed = closed
  }

  put(key: string, body: BlobBody, options: PutBlobOptions = {}): Promise<BlobInfo> {
    const bucket = this.#bucket
    return this.#calls.run(options, async (call) => {
      // Refuse an invalid key before the body is read.
      bucket.objectOf(key)
      if (options.fence !== undefined) checkFence(options.fence)
      const write = {
        key,
        attributes: checkAttributes(options),
        conditions: this.#checkedConditions(options),
      }
      // Send a single request, since the etag of a multipart upload is not an MD5.
      if (options.md5 === true)
        return await putObject(bucket, call, write, await bytesOf(call, body, 'a stream with md5'))
      return await putStream(bucket, call, write, call.taking(chunksOf(body)), (upload) =>
        this.#abortFailedUpload(upload),
      )
    })
  }

  head(key: string, options: CallOptions = {}): Promise<BlobInfo | undefined> {
    return this.#calls.run(options, (call) => this.#bucket.head(call, key))
  }

  get(key: string, options: GetBlobOptions = {}): Promise<BlobContent> {
    return this.#calls.get(key, options, async (call) => {
      const info = await this.#bucket.head(call, key)
      if (info === undefined) return undefined
      // The caller gets `info` and may change it, so the read keeps a copy.
      const version = { ...info }
      return { info, read: (bodyCall, start, end) => readObject(this.#bucket, bodyCall, version, start, end) }
    })
  }

  list(options: ListBlobsOptions = {}): Promise<BlobList> {
    return this.#calls.run(options, (call) => listObjects(this.#bucket, call, checkListing(options)))
  }

  delete(key: string, options: CallOptions & Pick<BlobConditions, 'ifMatch'> = {}): Promise<void> {
    const bucket = this.#bucket
    return this.#calls.run(options, async (call) => {
      const conditions = this.#checkedConditions({ ifMatch: options.ifMatch })
      const request = { ...bucket.objectOf(key), ...conditionHeaders(conditions) }
      // Check `ifMatch` here first, since servers differ on missing objects and MinIO ignores it. The probe of
      // conditional writes, whose keys have the trial prefix, skips this check: it must see what the server itself
      // does.
      if (conditions.ifMatch !== undefined && !key.startsWith(trialPrefix))
        assertConditions(key, (await bucket.head(call, key))?.etag, conditions)
      await bucket.change(call, (s3, sending) => s3.deleteObject(request, sending)).catch(missingAsConflict)
    })
  }

  beginUpload(key: string, options: CallOptions & BlobAttributes = {}): Promise<BlobUpload> {
    return this.#calls.run(options, (call) =>
      this.#uploads.begin(call, 'change', key, checkAttributes(options)),
    )
  }

  putPart(
    upload: UploadName,
    number: number,
    body: BlobBody,
    options: PutPartOptions = {},
  ): Promise<BlobPart> {
    return this.#calls.run(options, async (call) => {
      checkPartNumber(number)
      this.#uploads.nameOf(upload)
      const bytes = await bytesOf(call, body, 'a part that is given as a stream')
      return await this.#uploads.putPart(call, 'change', upload, number, bytes)
    })
  }

  listParts(upload: UploadName, options: CallOptions = {}): Promise<readonly BlobPart[]> {
    return this.#calls.run(options, async (call) => {
      const parts = await this.#uploads.listParts(call, upload)
      // Some servers list replaced parts too. Keep the last of each number.
      return parts.filter(({ number }, i) => parts[i + 1]?.number !== number)
    })
  }

  completeUpload(
    upload: UploadName,
    names: readonly PartName[],
    options: CallOptions & BlobConditions = {},
  ): Promise<BlobInfo> {
    return this.#calls.run(options, async (call) => {
      checkPartNames(names)
      const conditions = this.#checkedConditions(options)
      const named = new Map(names.map(({ number, etag }) => [number, etag]))
      const isNamed = ({ number, etag }: PartName): number => Number(named.get(number) === etag)
      // Some servers list replaced parts too. Sort the named ones last, since the last of each number wins.
      const stored = (await this.#uploads.listParts(call, upload)).sort((a, b) => isNamed(a) - isNamed(b))
      const parts = chosenParts(names, stored)
      const { partBytesMin } = this.capabilities
      const small = parts.slice(0, -1).find(({ size }) => size < partBytesMin)
      if (small !== undefined)
        throw invalidArgument(
          `the size of part ${small.number}`,
          small.size,
          `at least ${partBytesMin}, as it is not the last`,
        )
      const etag = await this.#uploads.complete(call, upload, parts, conditions)
      // Only the server knows the attributes. The blob exists now, even if this read fails.
      const info = await this.#bucket.head(call, upload.key).catch(() => undefined)
      if (info?.etag === etag) return info
      const size = parts.reduce((sum, part) => sum + part.size, 0)
      return { key: upload.key, size, etag, modifiedMs: this.#bucket.world.clock.wallMs() }
    })
  }

  abortUpload(upload: UploadName, options: CallOptions = {}): Promise<void> {
    return this.#calls.run(options, async (call) => {
      // Check that the upload exists, since servers differ on whether aborting an ended one is an error.
      await this.#uploads.listParts(call, upload)
      await this.#uploads.abort(call, upload)
    })
  }

  listUploads(prefix = '', options: CallOptions = {}): Promise<readonly BlobUpload[]> {
    return this.#calls.run(options, async (call) => {
      const uploads = await this.#uploads.list(call, checkBlobKey(prefix, 'prefix', true))
      return uploads.filter(({ key }) => !key.startsWith(trialPrefix))
    })
  }

  async close(): Promise<void> {
    await this.#calls.close()
    this.#onClosed()
  }

  #checkedConditions({ ifMatch, ifAbsent }: BlobConditions): BlobConditions {
    checkConditions({ ifMatch, ifAbsent })
    if (this.capabilities.conditionalWrites || (ifMatch === undefined && ifAbsent !== true))
      return { ifMatch, ifAbsent }
    throw refusal(
      'missing-guarantee',
      'this S3 server is not known to support conditional writes, so ifMatch and ifAbsent cannot be used',
    )
  }

  /** Aborts a failed write's upload. It uses a new call, since the write's call or its client may have ended. */
  async #abortFailedUpload(upload: UploadName): Promise<void> {
    const { world } = this.#bucket
    try {
      await new BlobCalls(world, s3Error).run({ timeoutMs: cleanupTimeoutMs }, (call) =>
        this.#uploads.abort(call, upload),
      )
    } catch (error) {
      if (isAlthingError(error, 'not-found')) return
      world.logger.log('warn', 'could not abort a failed multipart upload; its parts remain on S3', {
        ...upload,
        error: errorText(error),
      })
    }
  }
}

async function bytesOf(call: BlobCall, body: BlobBody, what: string): Promise<Uint8Array> {
  return body instanceof Uint8Array ? body : await wholeOf(call.taking(chunksOf(body)), what)
}
