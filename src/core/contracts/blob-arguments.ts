// The argument checks that all engines of `Blobs` share. Each throws `invalid-argument` or `too-large`.
import {
  type BlobAttributes,
  type BlobBody,
  type BlobConditions,
  type BlobFence,
  blobLimits,
  type BlobPart,
  type GetBlobOptions,
  type ListBlobsOptions,
  type PartName,
} from './blobs.ts'
import { type AlthingError, invalidArgument, refusal, tooLarge } from './errors.ts'
import { wholeNumber } from './whole-number.ts'

export function checkBlobKey(key: unknown, field = 'key', mayBeEmpty = false): string {
  if (typeof key !== 'string' || (key === '' && !mayBeEmpty) || /\p{Surrogate}|\0/u.test(key))
    throw invalidArgument(field, key, 'a non-empty string without U+0000')
  const bytes = Buffer.byteLength(key)
  if (bytes > blobLimits.keyBytesMax) throw tooLarge(field, bytes, blobLimits.keyBytesMax)
  return key
}

/** Returns only the attributes, and only those that are set. */
export function checkAttributes({ contentType, metadata }: BlobAttributes): BlobAttributes {
  if (
    contentType !== undefined &&
    !(typeof contentType === 'string' && /^[!-~](?:[ -~]*[!-~])?$/.test(contentType))
  )
    throw invalidArgument('contentType', contentType, 'printable ASCII, such as image/png')
  if (
    metadata !== undefined &&
    (typeof metadata !== 'object' || metadata === null || Array.isArray(metadata))
  )
    throw invalidArgument('metadata', metadata, 'an object with string values')
  const entries = Object.entries(metadata ?? {})
  let bytes = contentType?.length ?? 0
  for (const [name, value] of entries) {
    if (!/^[a-z0-9][a-z0-9_-]*$/.test(name))
      throw invalidArgument('a name in metadata', name, "made up of a-z, 0-9, '_' and '-'")
    if (typeof value !== 'string' || /\p{Surrogate}/u.test(value))
      throw invalidArgument(`metadata.${name}`, value, 'a string')
    bytes += name.length + Buffer.byteLength(value)
  }
  if (bytes > blobLimits.maxAttributeBytes) throw tooLarge('metadata', bytes, blobLimits.maxAttributeBytes)
  return {
    ...(contentType !== undefined && { contentType }),
    ...(entries.length > 0 && { metadata: Object.fromEntries(entries) }),
  }
}

export function checkConditions({ ifMatch, ifAbsent }: BlobConditions): void {
  if (ifMatch !== undefined && (typeof ifMatch !== 'string' || ifMatch === ''))
    throw invalidArgument('ifMatch', ifMatch, 'an etag')
  if (ifAbsent !== undefined && typeof ifAbsent !== 'boolean')
    throw invalidArgument('ifAbsent', ifAbsent, 'true or false')
  if (ifMatch !== undefined && ifAbsent === true)
    throw invalidArgument('ifAbsent', true, 'omitted when ifMatch is set')
}

/** Throws `conflict` unless the conditions hold. `etag` is `undefined` if the blob does not exist. */
export function assertConditions(
  key: string,
  etag: string | undefined,
  { ifMatch, ifAbsent }: BlobConditions,
): void {
  if (ifAbsent === true && etag !== undefined)
    throw refusal('conflict', `blob ${key} already exists`, { etag })
  if (ifMatch === undefined || ifMatch === etag) return
  const problem = etag === undefined ? `there is no blob ${key}` : `blob ${key} has the etag ${etag}`
  throw refusal('conflict', `${problem}, but ifMatch is ${ifMatch}`, { etag })
}

export function checkFence(fence: BlobFence): void {
  checkBlobKey(fence?.name, 'fence.name')
  wholeNumber('fence.token', fence.token, 1)
}

/** Returns the byte range that a `get` asks for, clamped to `size`. Without `size`, it only checks the options. */
export function spanOf(
  { offset = 0, length }: GetBlobOptions,
  size = 0,
): { readonly start: number; readonly end: number } {
  wholeNumber('offset', offset, 0)
  if (length !== undefined) wholeNumber('length', length, 0)
  return { start: Math.min(offset, size), end: Math.min(size, offset + (length ?? size)) }
}

/** Returns the options with their defaults. A missing string becomes `''`. */
export function checkListing(
  options: ListBlobsOptions,
): Required<Pick<ListBlobsOptions, 'prefix' | 'delimiter' | 'after' | 'limit'>> {
  const { prefix = '', delimiter = '', after = '', limit = blobLimits.maxListed } = options
  wholeNumber('limit', limit, 1, blobLimits.maxListed)
  return {
    prefix: checkBlobKey(prefix, 'prefix', true),
    delimiter: checkBlobKey(delimiter, 'delimiter', true),
    after: checkBlobKey(after, 'after', true),
    limit,
  }
}

export function checkPartNumber(number: number, field = 'number'): void {
  wholeNumber(field, number, 1, blobLimits.maxParts)
}

export function checkPartNames(parts: readonly PartName[]): void {
  if (!Array.isArray(parts) || parts.length === 0)
    throw invalidArgument('parts', parts, 'a list of one part or more')
  let before = 0
  for (const [i, part] of (parts as readonly PartName[]).entries()) {
    checkPartNumber(part?.number, `parts[${i}].number`)
    if (part.number <= before)
      throw invalidArgument(`parts[${i}].number`, part.number, `greater than ${before}`)
    if (typeof part.etag !== 'string') throw invalidArgument(`parts[${i}].etag`, part.etag, 'a string')
    before = part.number
  }
}

/** Returns the uploaded parts that `names` selects, in that order. */
export function chosenParts<Part extends BlobPart>(
  names: readonly PartName[],
  stored: readonly Part[],
): Part[] {
  const byNumber = new Map(stored.map((part) => [part.number, part]))
  return names.map(({ number, etag }, i) => {
    const part = byNumber.get(number)
    if (part === undefined)
      throw invalidArgument(`parts[${i}].number`, number, 'the number of an uploaded part')
    if (part.etag !== etag) throw invalidArgument(`parts[${i}].etag`, etag, part.etag)
    return part
  })
}

/** Checks the body at once, and each chunk as it comes. */
export function chunksOf(body: BlobBody): AsyncIterable<Uint8Array> {
  const isStream = typeof body === 'object' && body !== null && Symbol.asyncIterator in body
  if (!isStream && !(body instanceof Uint8Array))
    throw invalidArgument('body', body, 'a Uint8Array, or a stream of them')
  return (async function* () {
    for await (const chunk of isStream ? body : [body]) {
      if (!(chunk instanceof Uint8Array))
        throw invalidArgument('a chunk of body', typeof chunk, 'a Uint8Array')
      yield chunk
    }
  })()
}

export function noSuchBlob(key: string): AlthingError {
  return refusal('not-found', `there is no blob ${key}`)
}

export function noSuchUpload(id: unknown): AlthingError {
  return refusal(
    'not-found',
    `there is no upload ${String(id)} of this key: it may have been completed or aborted`,
  )
}
