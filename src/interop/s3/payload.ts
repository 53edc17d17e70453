// Reads an S3 request's body, and verifies its signature, MD5 and checksum while the bytes stream through.
import { createHash } from 'node:crypto'
import type { Attributes } from '../../blocks/files/records.ts'
import { awsChunks } from './aws-chunked.ts'
import { checksumHeader, type ChecksumName, checksumNamed, checksumNames, digesterOf } from './checksums.ts'
import { notOffered, S3Error, wrongArgument } from './s3-error.ts'
import { type S3Request, wholeIn } from './s3-request.ts'
import type { Signed } from './signature.ts'

/** The bytes to store in an object. */
export interface Payload {
  /** The bytes. The iteration throws at its end if they do not match a digest that the request has given. */
  readonly data: AsyncIterable<Uint8Array>
  /** Returns the etag and the checksum, once `data` has ended. */
  attributes(): Attributes
}

/** The digests that a request claims for its bytes, in base64. */
interface Claims {
  readonly md5?: string | undefined
  readonly checksum?: ChecksumName | undefined
  /** Called after the last byte, since the value may be in a trailer. */
  checksumValue?(): string | undefined
}

type Headers = S3Request['headers']

/** Passes bytes through while it computes their digests, which it checks against `claims` at the end. */
export function digested(bytes: AsyncIterable<Uint8Array>, claims: Claims): Payload {
  const { checksum } = claims
  const attributes: Record<string, string> = {}
  async function* data(): AsyncGenerator<Uint8Array> {
    const md5 = createHash('md5')
    const digester = checksum && digesterOf(checksum)
    for await (const chunk of bytes) {
      md5.update(chunk)
      digester?.update(chunk)
      yield chunk
    }
    const digest = md5.digest()
    assertDigest('Content-MD5', claims.md5, digest.toString('base64'))
    attributes['etag'] = digest.toString('hex')
    if (checksum === undefined || digester === undefined) return
    const header = checksumHeader(checksum)
    const value = digester.digest().toString('base64')
    assertDigest(header, claims.checksumValue?.(), value)
    attributes[header] = value
  }
  return { data: data(), attributes: () => attributes }
}

export function assertDigest(header: string, claimed: string | undefined, actual: string): void {
  if (claimed !== undefined && claimed !== actual)
    throw new S3Error('BadDigest', `${header} is ${claimed}, but the body's checksum is ${actual}`)
}

/** Returns the one checksum algorithm that the headers use or announce. */
export function checksumIn(headers: Headers): ChecksumName | undefined {
  const named = [headers.get('x-amz-trailer'), headers.get('x-amz-sdk-checksum-algorithm')]
  const all = new Set([
    ...checksumNames.filter((name) => headers.has(checksumHeader(name))),
    ...named.flatMap((text) => (text === undefined ? [] : [checksumNamed(text)])),
  ])
  if (all.size <= 1) return [...all][0]
  const text = `a request may have only one checksum, but this one has ${[...all].join(' and ')}`
  throw new S3Error('InvalidRequest', text)
}

/** Returns a request's body, decoded and verified. The checksum `wanted` is computed even if the request has none. */
export function payloadOf(
  headers: Headers,
  signed: Omit<Signed<unknown>, 'key'>,
  body: AsyncIterable<Uint8Array>,
  wanted?: ChecksumName,
): Payload {
  const md5 = headers.get('content-md5')
  if (md5 !== undefined && !/^[A-Za-z0-9+/]{22}==$/.test(md5))
    throw new S3Error('InvalidDigest', 'Content-MD5 must be 16 bytes in base64')
  const checksum = checksumIn(headers) ?? wanted
  if (wanted !== undefined && checksum !== wanted)
    throw new S3Error('InvalidRequest', `the upload was begun with the checksum ${wanted}, not ${checksum}`)
  const header = checksum === undefined ? '' : checksumHeader(checksum)
  let trailers: Headers = new Map()
  const checksumValue = (): string | undefined => {
    const announced = headers.has('x-amz-trailer') ? header : ''
    if ([...trailers.keys()].join() !== announced)
      throw new S3Error('IncompleteBody', 'the trailers of the body are not those of x-amz-trailer')
    return trailers.get(header) ?? headers.get(header)
  }
  const bytes = signed.payload.startsWith('STREAMING-')
    ? unchunked(headers, signed, body, (found) => (trailers = found))
    : checkedBySha256(signed.payload, body)
  return digested(bytes, { md5, checksum, checksumValue })
}

function checkedBySha256(payload: string, body: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  if (payload === 'UNSIGNED-PAYLOAD') return body
  if (!/^[0-9a-f]{64}$/.test(payload))
    throw wrongArgument('x-amz-content-sha256', payload, 'a SHA-256 in hex, or UNSIGNED-PAYLOAD')
  return (async function* () {
    const hash = createHash('sha256')
    for await (const chunk of body) {
      hash.update(chunk)
      yield chunk
    }
    if (hash.digest('hex') !== payload)
      throw new S3Error('XAmzContentSHA256Mismatch', 'the body is not the one that was signed')
  })()
}

function unchunked(
  headers: Headers,
  signed: Omit<Signed<unknown>, 'key'>,
  body: AsyncIterable<Uint8Array>,
  onTrailers: (trailers: Headers) => void,
): AsyncIterable<Uint8Array> {
  const isSigned = /^STREAMING-AWS4-HMAC-SHA256-PAYLOAD(-TRAILER)?$/.test(signed.payload)
  if (!isSigned && signed.payload !== 'STREAMING-UNSIGNED-PAYLOAD-TRAILER') throw notOffered(signed.payload)
  const stated = headers.get('x-amz-decoded-content-length')
  const length = stated === undefined ? undefined : wholeIn('x-amz-decoded-content-length', stated, 0)
  async function* chunks(): AsyncGenerator<Uint8Array> {
    onTrailers(yield* awsChunks(body, isSigned ? signed.checkNext : undefined))
  }
  return (async function* () {
    let count = 0
    for await (const chunk of chunks()) {
      count += chunk.length
      if (length !== undefined && count > length) break
      yield chunk
    }
    if (length === undefined || count === length) return
    const text = `the body does not have the ${length} bytes of x-amz-decoded-content-length`
    throw new S3Error('IncompleteBody', text)
  })()
}
