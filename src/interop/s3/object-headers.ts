// Converts between S3's headers and an object's stored attributes, which are those headers plus its `etag`. It also
// evaluates the conditional headers, such as `If-Match`.
import { createHash } from 'node:crypto'
import { formatHttpDate, parseHttpDate } from '../../blocks/cache/http/http-date.ts'
import { missing, type Precondition, type StoredObject } from '../../blocks/files/buckets/object-rules.ts'
import type { Attributes } from '../../blocks/files/records.ts'
import { checksumHeader, checksumNames } from './checksums.ts'
import { notOffered, S3Error } from './s3-error.ts'
import type { S3Request } from './s3-request.ts'
import type { Xml } from './xml.ts'

type Headers = S3Request['headers']

export const contentHeaders = [
  'cache-control',
  'content-disposition',
  'content-encoding',
  'content-language',
  'content-type',
  'expires',
]
const metadataPrefix = 'x-amz-meta-'
const maxMetadataBytes = 2_048
const maxContentBytes = 2_048
const sizeRule = `an object has at most ${maxMetadataBytes} bytes of metadata, and ${maxContentBytes} of other headers`

/** Picks the headers that describe an object, from a request's headers or from another object's attributes. */
export function descriptiveHeaders(headers: Iterable<readonly [string, string]>): Attributes {
  const kept = new Map(
    [...headers].filter(([name]) => contentHeaders.includes(name) || name.startsWith(metadataPrefix)),
  )
  const givenCodings = kept.get('content-encoding')?.split(',') ?? []
  const objectCodings = givenCodings.filter((coding) => coding.trim() !== 'aws-chunked')
  const codings = objectCodings.join(',').trim()
  if (codings === '') kept.delete('content-encoding')
  else kept.set('content-encoding', codings)
  let metadataBytes = 0
  let contentBytes = 0
  for (const [name, value] of kept) {
    if (name.startsWith(metadataPrefix)) metadataBytes += name.length - metadataPrefix.length + value.length
    else contentBytes += value.length
  }
  if (metadataBytes > maxMetadataBytes || contentBytes > maxContentBytes)
    throw new S3Error('MetadataTooLarge', sizeRule)
  return Object.fromEntries(kept)
}

// Returns the ETag without quotes. A file that did not come through S3 has no MD5. It gets the form of a multipart
// upload's ETag, which clients do not mistake for an MD5.
export function etagOf({ attributes, entry }: StoredObject): string {
  const md5 = (text: string): string => createHash('md5').update(text).digest('hex')
  return attributes['etag'] ?? (entry.kind === 'file' ? `${md5(entry.etag)}-1` : md5(''))
}

export function quotedEtag(object: StoredObject): string {
  return `"${etagOf(object)}"`
}

export function unquoted(etag: string): string {
  return etag.trim().replace(/^"(.*)"$/, '$1')
}

export function versionHeaders(object: StoredObject): Record<string, string> {
  return { etag: quotedEtag(object), 'last-modified': formatHttpDate(object.modifiedMs) }
}

export function checksumHeaders({ attributes }: StoredObject): Record<string, string> {
  const header = checksumNames.map(checksumHeader).find((each) => each in attributes)
  if (header === undefined) return {}
  const value = attributes[header] as string
  return { [header]: value, 'x-amz-checksum-type': value.includes('-') ? 'COMPOSITE' : 'FULL_OBJECT' }
}

export function checksumElements({ attributes }: StoredObject): Xml {
  return Object.fromEntries(
    checksumNames.map((name) => [`Checksum${name.toUpperCase()}`, attributes[checksumHeader(name)]]),
  )
}

// Evaluates a read's conditions (RFC 9110, 13.2.2), whose headers begin with `prefix`. Returns whether the client's
// copy
// is current. Throws `PreconditionFailed` if `If-Match` or `If-Unmodified-Since` does not hold.
export function isUnmodified(object: StoredObject, headers: Headers, prefix = ''): boolean {
  const isModifiedSince = (name: string): boolean | undefined => {
    const sinceMs = parseHttpDate(headers.get(prefix + name) ?? '')
    return sinceMs === undefined ? undefined : object.modifiedMs >= sinceMs + 1_000
  }
  const match = headers.get(`${prefix}if-match`)
  const noneMatch = headers.get(`${prefix}if-none-match`)
  const holds = match === undefined ? !isModifiedSince('if-unmodified-since') : matchesEtags(object, match)
  if (!holds) throw preconditionFailed()
  if (noneMatch === undefined) return isModifiedSince('if-modified-since') === false
  return matchesEtags(object, noneMatch.replaceAll('W/', ''))
}

/** Returns the check for the conditions of a write or delete. */
export function preconditionOf(key: string, headers: Headers): Precondition {
  const match = headers.get('if-match')
  const noneMatch = headers.get('if-none-match')
  if (headers.has('if-unmodified-since')) throw notOffered('If-Unmodified-Since for changes')
  return (current) => {
    if (current === undefined) {
      if (match !== undefined) throw missing('key', key)
    } else if (
      !matchesEtags(current, match ?? '*') ||
      (noneMatch !== undefined && matchesEtags(current, noneMatch))
    )
      throw preconditionFailed()
  }
}

export function preconditionFailed(): S3Error {
  const text = 'a condition of the request does not hold: see its If-Match, If-None-Match and similar headers'
  return new S3Error('PreconditionFailed', text)
}

function matchesEtags(object: StoredObject, etags: string): boolean {
  return etags.split(',').some((each) => ['*', etagOf(object)].includes(unquoted(each)))
}
