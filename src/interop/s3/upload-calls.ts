// The S3 operations for multipart uploads, each named as in S3's API.
import { createHash } from 'node:crypto'
import { blobLimits } from '../../core/contracts/blobs.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { StoredObject } from '../../blocks/files/buckets/object-rules.ts'
import {
  type Choice,
  type Parts,
  type StoredUpload,
  type UploadName,
  Uploads,
} from '../../blocks/files/buckets/uploads.ts'
import type { Attributes, Span } from '../../blocks/files/records.ts'
import {
  checksumHeader,
  type ChecksumName,
  checksumNamed,
  checksumNames,
  digesterOf,
  isCrc,
  joinedCrc,
} from './checksums.ts'
import { limitIn } from './list-calls.ts'
import { checkHasLength, checkNewKey, copyResult, sourceOf } from './object-calls.ts'
import {
  checksumElements,
  checksumHeaders,
  descriptiveHeaders,
  etagOf,
  preconditionOf,
  quotedEtag,
  unquoted,
} from './object-headers.ts'
import { assertDigest, checksumIn, digested } from './payload.ts'
import { owner, type S3Call, type S3Reply, xmlReply } from './s3-call.ts'
import { S3Error, wrongArgument } from './s3-error.ts'
import { encodedPath, wholeIn } from './s3-request.ts'
import { type Element, malformedXml, readXml } from './xml.ts'

const minPartBytes = 5 * 1024 * 1024
const algorithmHeader = 'x-amz-checksum-algorithm'
const typeHeader = 'x-amz-checksum-type'

export async function createMultipartUpload(call: S3Call): Promise<S3Reply> {
  const { bucket, key, headers } = call
  checkNewKey(key)
  const algorithm = headers.get(algorithmHeader)
  const checksum: Record<string, string> = {}
  if (algorithm !== undefined) {
    checksum[algorithmHeader] = algorithm.toUpperCase()
    checksum[typeHeader] = checksumTypeOf(checksumNamed(algorithm), headers.get(typeHeader))
  }
  const id = await new Uploads(call.buckets).begin(call, { ...descriptiveHeaders(headers), ...checksum })
  const reply = xmlReply('InitiateMultipartUploadResult', { Bucket: bucket, Key: key, UploadId: id })
  return { ...reply, headers: { ...reply.headers, ...checksum } }
}

export async function uploadPart(call: S3Call): Promise<S3Reply> {
  const { uploads, name } = uploadOf(call)
  const number = partNumberOf(call)
  checkHasLength(call)
  const wanted = algorithmOf(await uploads.find(name))
  const part = await uploads.putPart(name, number, call.payload({ wanted }))
  const { [typeHeader]: _, ...checksum } = checksumHeaders(part)
  return { headers: { etag: quotedEtag(part), ...checksum } }
}

export async function uploadPartCopy(call: S3Call): Promise<S3Reply> {
  const { uploads, name } = uploadOf(call)
  const number = partNumberOf(call)
  const checksum = algorithmOf(await uploads.find(name))
  const { bucket, source } = await sourceOf(call)
  const bytes = call.buckets.bytes(bucket, source, copiedSpan(call, source))
  const part = await uploads.putPart(name, number, digested(bytes, { checksum }))
  return xmlReply('CopyPartResult', copyResult(part))
}

export async function listParts(call: S3Call): Promise<S3Reply> {
  const { uploads, name } = uploadOf(call)
  const after = wholeIn('part-number-marker', call.query.get('part-number-marker') || '0', 0)
  const limit = limitIn(call, 'max-parts')
  const { attributes } = await uploads.find(name)
  const later = [...(await uploads.parts(name))].filter(([number]) => number > after)
  const page = later.slice(0, limit)
  return xmlReply('ListPartsResult', {
    Bucket: name.bucket,
    Key: name.key,
    UploadId: name.id,
    Initiator: owner,
    Owner: owner,
    StorageClass: 'STANDARD',
    ChecksumAlgorithm: attributes[algorithmHeader],
    ChecksumType: attributes[typeHeader],
    PartNumberMarker: after,
    NextPartNumberMarker: page.at(-1)?.[0] ?? after,
    MaxParts: limit,
    IsTruncated: limit > 0 && later.length > limit,
    Part: page.map(([number, part]) => ({ PartNumber: number, Size: part.size, ...copyResult(part) })),
  })
}

export async function completeMultipartUpload(call: S3Call): Promise<S3Reply> {
  const { uploads, name } = uploadOf(call)
  // In this request, a checksum header describes the object, and not the body.
  const headers = new Map([...call.headers].filter(([header]) => !header.includes('checksum')))
  const partElements =
    (await readXml(call.payload({ headers }).data, 'CompleteMultipartUpload'))?.all('Part') ?? []
  if (partElements.length === 0) throw malformedXml('must name a part')
  const etags = partElements.map((element) => unquoted(element.text('ETag') ?? ''))
  const etagBytes = Buffer.from(etags.join(''), 'hex')
  const etag = `${createHash('md5').update(etagBytes).digest('hex')}-${etags.length}`
  const choose: Choice = (upload, parts) => {
    const chosen = chosenParts(partElements, parts)
    const size = chosen.reduce((sum, part) => sum + part.size, 0)
    const stated = call.headers.get('x-amz-mp-object-size')
    if (stated !== undefined && stated !== String(size))
      throw new S3Error('InvalidRequest', `the parts have ${size} bytes, not ${stated}`)
    const ownAttributes = { etag, upload: name.id, ...checksumOf(call, upload, chosen) }
    return {
      chosen,
      attributes: { ...descriptiveHeaders(Object.entries(upload.attributes)), ...ownAttributes },
    }
  }
  const object = await uploads
    .complete(name, choose, preconditionOf(name.key, call.headers))
    .catch(async (error: unknown) => {
      // A client whose answer was lost repeats the request, and gets the object that it has completed.
      const completed = isAlthingError(error, 'not-found') ? await call.buckets.find(name) : undefined
      if (completed?.attributes['upload'] !== name.id || etagOf(completed) !== etag) throw error
      return completed
    })
  return xmlReply('CompleteMultipartUploadResult', {
    Location: encodedPath(call.path),
    Bucket: name.bucket,
    Key: name.key,
    ETag: quotedEtag(object),
    ...checksumElements(object),
    ChecksumType: checksumHeaders(object)[typeHeader],
  })
}

export async function abortMultipartUpload(call: S3Call): Promise<S3Reply> {
  const { uploads, name } = uploadOf(call)
  await uploads.abort(name)
  return { status: 204 }
}

function uploadOf({ buckets, bucket, key, query }: S3Call): { uploads: Uploads; name: UploadName } {
  return { uploads: new Uploads(buckets), name: { bucket, key, id: query.get('uploadId') ?? '' } }
}

function partNumberOf({ query }: S3Call): number {
  return wholeIn('partNumber', query.get('partNumber') ?? '', 1, blobLimits.maxParts)
}

function copiedSpan({ headers }: S3Call, { size }: StoredObject): Span {
  const range = headers.get('x-amz-copy-source-range')
  if (range === undefined) return { start: 0, end: size }
  const [, first, last] = /^bytes=(\d+)-(\d+)$/.exec(range) ?? []
  if (!(Number(first) <= Number(last)))
    throw wrongArgument('x-amz-copy-source-range', range, 'bytes=FIRST-LAST')
  if (Number(last) >= size)
    throw new S3Error('InvalidRange', `the range is outside the ${size} bytes of the source`)
  return { start: Number(first), end: Number(last) + 1 }
}

function chosenParts(partElements: readonly Element[], parts: Parts): StoredObject[] {
  const numbers = partElements.map((element) =>
    wholeIn('PartNumber', element.text('PartNumber')?.trim() ?? '', 0),
  )
  // This also refuses a part that is named twice, whose bytes would have two owners.
  if (numbers.some((number, i) => number <= (numbers[i - 1] ?? -1)))
    throw new S3Error('InvalidPartOrder', 'part numbers must be in ascending order')
  const chosen = partElements.map((element, i) => {
    const part = parts.get(numbers[i] as number)
    const hasItsChecksum = (name: ChecksumName): boolean => {
      const stated = element.text(`Checksum${name.toUpperCase()}`)
      return stated === undefined || stated === part?.attributes[checksumHeader(name)]
    }
    const hasItsEtag = part !== undefined && unquoted(element.text('ETag') ?? '') === etagOf(part)
    if (!hasItsEtag || !checksumNames.every(hasItsChecksum))
      throw new S3Error('InvalidPart', `the upload has no part ${numbers[i]} with this etag and checksum`)
    return part
  })
  if (chosen.slice(0, -1).some(({ size }) => size < minPartBytes))
    throw new S3Error('EntityTooSmall', 'each part but the last must have at least 5 MiB')
  return chosen
}

function algorithmOf({ attributes }: StoredUpload): ChecksumName | undefined {
  const algorithm = attributes[algorithmHeader]
  return algorithm === undefined ? undefined : checksumNamed(algorithm)
}

function checksumTypeOf(name: ChecksumName, given: string | undefined): string {
  const type = given ?? (name === 'crc64nvme' ? 'FULL_OBJECT' : 'COMPOSITE')
  if (type === 'COMPOSITE' || (type === 'FULL_OBJECT' && isCrc(name))) return type
  throw wrongArgument(typeHeader, type, 'COMPOSITE, or FULL_OBJECT for a CRC')
}

/** Computes an object's checksum from its parts': a `FULL_OBJECT` CRC of all bytes, or a `COMPOSITE` of the digests. */
function checksumOf({ headers }: S3Call, upload: StoredUpload, parts: readonly StoredObject[]): Attributes {
  const name = checksumIn(headers) ?? algorithmOf(upload)
  if (name === undefined) return {}
  const header = checksumHeader(name)
  const digests = parts.map(({ attributes, size }) => ({
    digest: Buffer.from(attributes[header] ?? '', 'base64'),
    size,
  }))
  if (digests.some(({ digest }) => digest.length === 0))
    throw new S3Error('InvalidRequest', `not every part was sent with ${header}`)
  const isFull =
    checksumTypeOf(name, upload.attributes[typeHeader] ?? headers.get(typeHeader)) === 'FULL_OBJECT'
  const ofDigests = digesterOf(name)
  for (const { digest } of digests) ofDigests.update(digest)
  const value = (isFull ? joinedCrc(name, digests) : ofDigests.digest()).toString('base64')
  assertDigest(header, headers.get(header)?.replace(/-\d+$/, ''), value)
  return { [header]: isFull ? value : `${value}-${parts.length}` }
}
