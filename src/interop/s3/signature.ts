// Verifies AWS Signature Version 4, in the header `Authorization` or in a presigned URL.
import { createHash, createHmac } from 'node:crypto'
import { equalSecrets } from '../../cluster/access/token.ts'
import { parseHttpDate } from '../../blocks/cache/http/http-date.ts'
import { isoSeconds } from '../../core/base/format-time.ts'
import { S3Error, wrongArgument } from './s3-error.ts'
import { encoded, encodedPath, type S3Request } from './s3-request.ts'

/** A request whose signature is valid. */
export interface Signed<Key> {
  readonly key: Key
  /** The SHA-256 of the body in hex, or the name of another way to send it. */
  readonly payload: string
  /** Throws unless this is the next signature in the chain of a body's chunks. */
  checkNext(of: 'chunk' | 'trailer', sha256: string, signature: string): void
}

/** The signature that a request presents, and the error code to use if that is malformed. */
interface Claim {
  readonly credential: string
  readonly signedHeaders: string
  readonly signature: string
  readonly atMs: number
  readonly payload: string
  readonly malformed: 'AuthorizationHeaderMalformed' | 'AuthorizationQueryParametersError'
}

const algorithm = 'AWS4-HMAC-SHA256'
const maxSkewMs = 15 * 60_000
const maxValidSeconds = 7 * 86_400
const wrongSignature = 'the signature is wrong: check the secret, and that no proxy changes the request'

export function sha256Hex(bytes: string): string {
  return createHash('sha256').update(bytes, 'latin1').digest('hex')
}

/** Verifies a request's signature, for any region. Its errors never contain a secret or the expected signature. */
export function authenticate<Key extends { readonly secret: string }>(
  request: S3Request,
  keys: ReadonlyMap<string, Key>,
  nowMs: number,
): Signed<Key> {
  const isPresigned = request.query.has('X-Amz-Algorithm')
  const claim = isPresigned ? claimInUrl(request, nowMs) : claimInHeader(request, nowMs)
  const time = compactTime(claim.atMs)
  const [, id = '', scope = ''] = /^([^/]+)\/(\d{8}\/[\w.-]*\/s3\/aws4_request)$/.exec(claim.credential) ?? []
  const day = time.slice(0, 8)
  if (!scope.startsWith(day))
    throw new S3Error(claim.malformed, `the credential must be KEY/${day}/REGION/s3/aws4_request`)
  const key = keys.get(id)
  if (key === undefined)
    throw new S3Error('InvalidAccessKeyId', 'the endpoint has no access key with this id')
  const hmac = (secret: Buffer, text: string): Buffer => createHmac('sha256', secret).update(text).digest()
  const signingKey = scope.split('/').reduce(hmac, Buffer.from(`AWS4${key.secret}`))
  const check = (kind: string, lines: readonly string[], signature: string): void => {
    const expected = hmac(signingKey, [kind, time, scope, ...lines].join('\n')).toString('hex')
    if (!equalSecrets(expected, signature)) throw new S3Error('SignatureDoesNotMatch', wrongSignature)
  }
  check(algorithm, [sha256Hex(canonicalRequest(request, claim))], claim.signature)
  let last = claim.signature
  return {
    key,
    payload: claim.payload,
    checkNext(of, sha256, signature) {
      if (of === 'chunk') check(`${algorithm}-PAYLOAD`, [last, sha256Hex(''), sha256], signature)
      else check(`${algorithm}-TRAILER`, [last, sha256], signature)
      last = signature
    },
  }
}

function claimInHeader({ headers, query }: S3Request, nowMs: number): Claim {
  const header = headers.get('authorization')
  if (header === undefined && !query.has('AWSAccessKeyId'))
    throw new S3Error('AccessDenied', 'every request must be signed')
  if (header?.startsWith(`${algorithm} `) !== true)
    throw new S3Error('InvalidRequest', `sign with Signature Version 4 (${algorithm})`)
  const malformed = 'AuthorizationHeaderMalformed'
  const field = (name: string): string => {
    const value = new RegExp(`[ ,]${name}=([^ ,]+)`).exec(header)?.[1]
    if (value === undefined) throw new S3Error(malformed, `Authorization has no ${name}`)
    return value
  }
  const time = headers.get('x-amz-date') ?? headers.get('date') ?? ''
  const atMs = parseCompactTime(time) ?? parseHttpDate(time.replace(/ [+-]0000$/, ' GMT'))
  if (atMs === undefined)
    throw new S3Error('AccessDenied', 'x-amz-date or Date must have the time of the request')
  if (Math.abs(atMs - nowMs) > maxSkewMs) {
    const text = `the time of the request is more than 15 minutes from ${compactTime(nowMs)}`
    throw new S3Error('RequestTimeTooSkewed', text)
  }
  const payload = headers.get('x-amz-content-sha256')
  if (payload === undefined) throw new S3Error('InvalidRequest', 'the header x-amz-content-sha256 is missing')
  return { ...signatureParts(field), atMs, payload, malformed }
}

function claimInUrl({ headers, query }: S3Request, nowMs: number): Claim {
  if (headers.has('authorization'))
    throw wrongArgument('Authorization', 'given', 'absent in a presigned request')
  const malformed = 'AuthorizationQueryParametersError'
  const field = (name: string): string => {
    const value = query.get(`X-Amz-${name}`)
    if (value === undefined) throw new S3Error(malformed, `the URL has no X-Amz-${name}`)
    return value
  }
  if (field('Algorithm') !== algorithm) throw new S3Error(malformed, `X-Amz-Algorithm must be ${algorithm}`)
  const atMs = parseCompactTime(field('Date'))
  const seconds = field('Expires')
  if (atMs === undefined) throw new S3Error(malformed, 'X-Amz-Date must be a time such as 20260131T120000Z')
  if (!/^\d+$/.test(seconds) || Number(seconds) > maxValidSeconds)
    throw new S3Error(malformed, `X-Amz-Expires must be a number of seconds up to ${maxValidSeconds}`)
  if (atMs > nowMs + maxSkewMs) throw new S3Error('AccessDenied', 'the URL is not valid yet')
  if (nowMs > atMs + Number(seconds) * 1_000) throw new S3Error('AccessDenied', 'the URL has expired')
  const payload =
    headers.get('x-amz-content-sha256') ?? query.get('X-Amz-Content-Sha256') ?? 'UNSIGNED-PAYLOAD'
  return { ...signatureParts(field), atMs, payload, malformed }
}

function signatureParts(field: (name: string) => string) {
  return {
    credential: field('Credential'),
    signedHeaders: field('SignedHeaders'),
    signature: field('Signature'),
  }
}

/** Refuses unsigned `x-amz-` headers. With `x-amz-copy-source`, a URL for a put could copy any object. */
function assertAllSigned(headers: S3Request['headers'], signed: readonly string[]): void {
  const needed = [...headers.keys()].filter(
    (name) => name.startsWith('x-amz-') && name !== 'x-amz-content-sha256',
  )
  const unsigned = ['host', ...needed].find((name) => !signed.includes(name))
  if (unsigned !== undefined) throw new S3Error('AccessDenied', `the header ${unsigned} must be signed`)
}

function canonicalRequest(
  { method, path, query, headers }: S3Request,
  { signedHeaders, payload }: Claim,
): string {
  const names = signedHeaders.split(';')
  assertAllSigned(headers, names)
  const parameters = [...query]
    .filter(([name]) => name !== 'X-Amz-Signature')
    .map(([name, value]) => [encoded(name), encoded(value)] as const)
    .sort(([a], [b]) => (a < b ? -1 : 1))
  return [
    method,
    encodedPath(path),
    parameters.map((pair) => pair.join('=')).join('&'),
    ...names.map((name) => `${name}:${(headers.get(name) ?? '').replace(/[ \t]+/g, ' ')}`),
    '',
    signedHeaders,
    payload,
  ].join('\n')
}

/** Formats as `20260131T120000Z`, as signatures do. */
export function compactTime(wallMs: number): string {
  return isoSeconds(wallMs).replace(/[-:]/g, '')
}

function parseCompactTime(text: string): number | undefined {
  const pattern = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/
  const wallMs = pattern.test(text) ? Date.parse(text.replace(pattern, '$1-$2-$3T$4:$5:$6Z')) : Number.NaN
  return Number.isNaN(wallMs) ? undefined : wallMs
}
