import { noSuchUpload } from '../../../../core/contracts/blob-arguments.ts'
import type {
  BlobAttributes,
  BlobConditions,
  BlobPart,
  BlobUpload,
  PartName,
  UploadName,
} from '../../../../core/contracts/blobs.ts'
import { ifError } from '../../../../core/contracts/errors.ts'
import type { BlobCall } from '../blob-calls.ts'
import { compareUploads } from '../../blob-rules.ts'
import { attributesToS3 } from './s3-attributes.ts'
import { conditionHeaders, etagOf, missingAsConflict, nextMarker, type S3Bucket } from './s3-bucket.ts'
import { decodedKey } from './s3-list.ts'

// Sends S3's multipart upload requests. `send` names the method of `S3Bucket` to use: `change` if the request is the
// caller's write itself, or `ask` if it is only a step of a larger write, and so is safe to repeat.
export class S3Uploads {
  readonly #bucket: S3Bucket

  constructor(bucket: S3Bucket) {
    this.#bucket = bucket
  }

  async begin(
    call: BlobCall,
    send: 'ask' | 'change',
    key: string,
    attributes: BlobAttributes,
  ): Promise<BlobUpload> {
    const request = { ...this.#bucket.objectOf(key), ...attributesToS3(attributes) }
    const { UploadId = '' } = await this.#bucket[send](call, (s3, options) =>
      s3.createMultipartUpload(request, options),
    )
    return { key, id: UploadId, startedMs: this.#bucket.world.clock.wallMs() }
  }

  async putPart(
    call: BlobCall,
    send: 'ask' | 'change',
    upload: UploadName,
    number: number,
    bytes: Uint8Array,
  ): Promise<BlobPart> {
    const request = { ...this.nameOf(upload), PartNumber: number, Body: bytes }
    const etag = etagOf(await this.#bucket[send](call, (s3, options) => s3.uploadPart(request, options)))
    return { number, etag, size: bytes.byteLength, modifiedMs: this.#bucket.world.clock.wallMs() }
  }

  /** Lists parts by number, then time. SeaweedFS also lists replaced parts, and none for an upload that has ended. */
  async listParts(call: BlobCall, upload: UploadName): Promise<BlobPart[]> {
    const parts = await this.#listedParts(call, upload)
    const isOpen =
      parts.length > 0 ||
      (await this.#listUploads(call, this.#bucket.prefix + upload.key)).some(({ id }) => id === upload.id)
    if (!isOpen) throw noSuchUpload(upload.id)
    return parts.sort((a, b) => a.number - b.number || a.modifiedMs - b.modifiedMs)
  }

  async #listedParts(call: BlobCall, upload: UploadName): Promise<BlobPart[]> {
    const name = this.nameOf(upload)
    const parts: BlobPart[] = []
    for (let marker: string | undefined; ;) {
      const request = { ...name, PartNumberMarker: marker }
      const page = await this.#bucket.ask(call, (s3, options) => s3.listParts(request, options))
      for (const part of page.Parts ?? []) {
        const modifiedMs = part.LastModified?.getTime() ?? 0
        parts.push({ number: part.PartNumber ?? 0, etag: etagOf(part), size: part.Size ?? 0, modifiedMs })
      }
      marker = nextMarker(page, page.NextPartNumberMarker, marker)
      if (marker === undefined) return parts
    }
  }

  /** Completes the upload, and resolves to the blob's etag. */
  async complete(
    call: BlobCall,
    upload: UploadName,
    parts: readonly PartName[],
    conditions: BlobConditions,
  ): Promise<string> {
    const Parts = parts.map(({ number, etag }) => ({ PartNumber: number, ETag: `"${etag}"` }))
    const request = { ...this.nameOf(upload), ...conditionHeaders(conditions), MultipartUpload: { Parts } }
    const completing = this.#bucket.change(call, (s3, options) =>
      s3.completeMultipartUpload(request, options),
    )
    return etagOf(await completing.catch(missingAsConflict))
  }

  async abort(call: BlobCall, upload: UploadName): Promise<void> {
    const request = this.nameOf(upload)
    await this.#bucket.change(call, (s3, options) => s3.abortMultipartUpload(request, options))
  }

  /** Lists open uploads. MinIO treats a prefix as a whole key, so if no longer key is found, this lists the bucket. */
  async list(call: BlobCall, prefix: string): Promise<BlobUpload[]> {
    const found = await this.#listUploads(call, this.#bucket.prefix + prefix)
    if (found.some(({ key }) => key !== prefix)) return found
    const all = (await this.#listUploads(call, '').catch(ifError('permission-denied'))) ?? []
    return [...found, ...all.filter(({ key }) => key !== prefix && key.startsWith(prefix))]
  }

  async #listUploads(call: BlobCall, Prefix: string): Promise<BlobUpload[]> {
    const bucket = this.#bucket
    const uploads: BlobUpload[] = []
    for (let markers: { KeyMarker?: string; UploadIdMarker?: string } = {}; ;) {
      const request = { Bucket: bucket.name, Prefix, EncodingType: 'url', ...markers } as const
      const page = await bucket.ask(call, (s3, options) => s3.listMultipartUploads(request, options))
      for (const { Key, UploadId = '', Initiated } of page.Uploads ?? []) {
        const key = decodedKey(page, Key)
        if (!key.startsWith(bucket.prefix)) continue
        uploads.push({
          key: key.slice(bucket.prefix.length),
          id: UploadId,
          startedMs: Initiated?.getTime() ?? 0,
        })
      }
      const UploadIdMarker = nextMarker(page, page.NextUploadIdMarker, markers.UploadIdMarker)
      if (UploadIdMarker === undefined) return uploads.sort(compareUploads)
      markers = { KeyMarker: decodedKey(page, page.NextKeyMarker), UploadIdMarker }
    }
  }

  /** Validates an upload's name. Without an id, S3 would apply the request to the blob itself. */
  nameOf(upload: UploadName): { readonly Bucket: string; readonly Key: string; readonly UploadId: string } {
    const object = this.#bucket.objectOf(upload?.key)
    if (typeof upload.id !== 'string' || !/^[!-~]+$/.test(upload.id) || /(^|\/)\.\.?(\/|$)/.test(upload.id))
      throw noSuchUpload(upload.id)
    return { ...object, UploadId: upload.id }
  }
}
