// The S3 operations on single objects, each named as in S3's API.
import { byteStringFromText, textFromByteString } from '../../core/base/bytes.ts'
import { blobLimits } from '../../core/contracts/blobs.ts'
import { missing, type ObjectName, type StoredObject } from '../../blocks/files/buckets/object-rules.ts'
import type { Span } from '../../blocks/files/records.ts'
import { wantedSpan } from '../../server/http/content-conditions.ts'
import { checksumHeader, checksumNamed, checksumNames } from './checksums.ts'
import {
  checksumElements,
  checksumHeaders,
  contentHeaders,
  descriptiveHeaders,
  etagOf,
  isUnmodified,
  preconditionFailed,
  preconditionOf,
  quotedEtag,
  versionHeaders,
} from './object-headers.ts'
import { digested } from './payload.ts'
import { isoTime, type S3Call, type S3Reply, xmlReply } from './s3-call.ts'
import { asS3Error, notOffered, S3Error, wrongArgument } from './s3-error.ts'
import { decoded, headerValue, splitAt, wholeIn } from './s3-request.ts'
import { malformedXml, readXml, type Xml } from './xml.ts'

const maxDeleted = 1_000

export async function putObject(call: S3Call): Promise<S3Reply> {
  checkNewKey(call.key)
  checkHasLength(call)
  const given = descriptiveHeaders(call.headers)
  const payload = call.payload()
  const attributes = () => ({ ...given, ...payload.attributes() })
  const check = preconditionOf(call.key, call.headers)
  const object = await call.buckets.put(call, { data: payload.data, attributes, check })
  return { headers: { etag: quotedEtag(object), ...checksumHeaders(object) } }
}

/** Serves `GET` and `HEAD`. */
export async function getObject(call: S3Call): Promise<S3Reply> {
  const object = await requireObject(call, call)
  const headers: Record<string, string> = { ...versionHeaders(object), 'accept-ranges': 'bytes' }
  if (isUnmodified(object, call.headers)) return { status: 304, headers }
  const stored = descriptiveHeaders(Object.entries(object.attributes))
  Object.assign(headers, { 'content-type': 'binary/octet-stream' }, stored)
  for (const name of contentHeaders) {
    const override = call.query.get(`response-${name}`)
    if (override !== undefined) headers[name] = headerValue(`response-${name}`, override)
  }
  const part = call.query.has('partNumber') ? partOf(call, object) : undefined
  if (part?.partsCount !== undefined) headers['x-amz-mp-parts-count'] = String(part.partsCount)
  const range = part === undefined ? rangeOf(call, object) : part.span
  const { start, end } = range ?? { start: 0, end: object.size }
  if (range !== undefined) headers['content-range'] = `bytes ${start}-${end - 1}/${object.size}`
  else if (call.headers.get('x-amz-checksum-mode') === 'ENABLED')
    Object.assign(headers, checksumHeaders(object))
  headers['content-length'] = String(end - start)
  const body = call.method === 'HEAD' ? undefined : call.buckets.bytes(call.bucket, object, { start, end })
  return { status: range === undefined ? 200 : 206, headers, body }
}

export async function getObjectTagging(call: S3Call): Promise<S3Reply> {
  await requireObject(call, call)
  return xmlReply('Tagging', { TagSet: {} })
}

export async function copyObject(call: S3Call): Promise<S3Reply> {
  const { buckets, headers } = call
  checkNewKey(call.key)
  const directive = headers.get('x-amz-metadata-directive') ?? 'COPY'
  if (!['COPY', 'REPLACE'].includes(directive))
    throw wrongArgument('x-amz-metadata-directive', directive, 'COPY or REPLACE')
  const { bucket, source } = await sourceOf(call)
  const wanted = headers.get('x-amz-checksum-algorithm')
  if (bucket === call.bucket && source.key === call.key && directive === 'COPY' && wanted === undefined)
    throw new S3Error('InvalidRequest', 'a copy of an object onto itself must replace its metadata')
  const given = descriptiveHeaders(directive === 'COPY' ? Object.entries(source.attributes) : headers)
  const checksum =
    wanted === undefined
      ? checksumNames.find((name) => checksumHeader(name) in source.attributes)
      : checksumNamed(wanted)
  const payload = digested(buckets.bytes(bucket, source, { start: 0, end: source.size }), { checksum })
  const attributes = () => ({ ...given, ...payload.attributes() })
  const check = preconditionOf(call.key, headers)
  const object = await buckets.put(call, { data: payload.data, attributes, check })
  return xmlReply('CopyObjectResult', copyResult(object))
}

export async function deleteObject({ buckets, bucket, key, headers, query }: S3Call): Promise<S3Reply> {
  checkVersion(query.get('versionId'))
  const [result] = await buckets.remove(bucket, [{ key, check: preconditionOf(key, headers) }])
  if (result?.status === 'rejected') throw result.reason
  return { status: 204 }
}

export async function deleteObjects(call: S3Call): Promise<S3Reply> {
  const request = await readXml(call.payload().data, 'Delete')
  const objects = (request?.all('Object') ?? []).map((each) => {
    const key = each.text('Key')
    const version = each.text('VersionId')
    const etag = each.text('ETag')
    if (key === undefined) throw malformedXml('has an Object without a Key')
    const other = each.names.find((name) => !['Key', 'VersionId', 'ETag'].includes(name))
    if (other !== undefined) throw notOffered(`the condition ${other}`)
    checkVersion(version)
    const conditions = new Map(etag === undefined ? [] : [['if-match', etag]])
    return { key, version, check: preconditionOf(key, conditions) }
  })
  if (objects.length === 0 || objects.length > maxDeleted)
    throw malformedXml(`must name 1 to ${maxDeleted} objects`)
  const isQuiet = request?.text('Quiet') === 'true'
  await call.buckets.head(call.bucket)
  const results = await call.buckets.remove(call.bucket, objects)
  const deleted: Xml[] = []
  const failed: Xml[] = []
  for (const [i, { key, version }] of objects.entries()) {
    const result = results[i]
    const name = { Key: key, VersionId: version }
    const error = result?.status === 'rejected' ? asS3Error(result.reason) : undefined
    if (error !== undefined) failed.push({ ...name, Code: error.code, Message: error.message })
    else if (!isQuiet) deleted.push(name)
  }
  return xmlReply('DeleteResult', { Deleted: deleted, Error: failed })
}

/** Returns the object that `x-amz-copy-source` names, if it meets the request's conditions. */
export async function sourceOf(
  call: S3Call,
): Promise<{ readonly bucket: string; readonly source: StoredObject }> {
  const header = textFromByteString(call.headers.get('x-amz-copy-source') ?? '')
  const [path, version] = splitAt(header, '?versionId=')
  const [bucket, key] = splitAt(decoded(path).replace(/^\//, ''), '/')
  if (key === '') throw wrongArgument('x-amz-copy-source', header, 'BUCKET/KEY')
  checkVersion(version || undefined)
  const source = await requireObject(call, { bucket, key })
  if (isUnmodified(source, call.headers, 'x-amz-copy-source-')) throw preconditionFailed()
  return { bucket, source }
}

export function copyResult(object: StoredObject): Xml {
  return { ETag: quotedEtag(object), LastModified: isoTime(object.modifiedMs), ...checksumElements(object) }
}

/** Checks the length of a key that is to be written. Files with longer paths can still be read and deleted. */
export function checkNewKey(key: string): void {
  if (byteStringFromText(key).length > blobLimits.keyBytesMax)
    throw new S3Error('KeyTooLongError', `a key has at most ${blobLimits.keyBytesMax} bytes`)
}

export function checkHasLength({ headers }: S3Call): void {
  if (!headers.has('content-length') && !headers.has('transfer-encoding'))
    throw new S3Error('MissingContentLength', 'the header Content-Length is missing')
}

/** Refuses any version but `null`, which is what a bucket without versions calls its only one. */
function checkVersion(version = 'null'): void {
  if (version !== 'null') throw wrongArgument('versionId', version, 'null: objects have no other versions')
}

async function requireObject({ buckets, query }: S3Call, name: ObjectName): Promise<StoredObject> {
  checkVersion(query.get('versionId'))
  const object = await buckets.find(name)
  if (object === undefined) throw missing('key', name.key)
  return object
}

/** Returns the requested range. As RFC 9110 allows, a header that is not a single range gets the whole object. */
function rangeOf({ headers }: S3Call, object: StoredObject): Span | undefined {
  const { size } = object
  const version = headers.get('if-range')
  if (version !== undefined && !Object.values(versionHeaders(object)).includes(version)) return undefined
  const span = wantedSpan({ range: headers.get('range') }, { size, etag: '' })
  if (span === 'unsatisfiable')
    throw new S3Error('InvalidRange', `the range is outside the ${size} bytes of the object`)
  return span
}

/** Finds the bytes of `partNumber`. Each part of an upload is one extent, and any other object is one part. */
function partOf(call: S3Call, object: StoredObject): { span?: Span; partsCount?: number } {
  if (call.headers.has('range')) throw new S3Error('InvalidRequest', 'give Range or partNumber, not both')
  const number = wholeIn('partNumber', call.query.get('partNumber') ?? '', 1, blobLimits.maxParts)
  const { entry, attributes, size } = object
  // Only the ETag of a multipart upload has a dash.
  const isMultipart =
    entry.kind === 'file' && 'etag' in attributes && etagOf(object).includes('-') && size > 0
  const sizes = isMultipart ? entry.extents.map(({ length }) => length) : [size]
  const length = sizes[number - 1]
  if (length === undefined)
    throw new S3Error('InvalidPartNumber', `partNumber is out of range: the object has ${sizes.length} parts`)
  const start = sizes.slice(0, number - 1).reduce((sum, each) => sum + each, 0)
  const span = length === 0 ? undefined : { start, end: start + length }
  return { span, partsCount: isMultipart ? sizes.length : undefined }
}
