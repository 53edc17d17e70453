// Parses an HTTP request for the S3 endpoint, and encodes its parts as S3's signatures do.
import { byteStringFromText } from '../../core/base/bytes.ts'
import { S3Error, wrongArgument } from './s3-error.ts'

const signingParameters =
  /^x-amz-(algorithm|credential|date|expires|signedheaders|signature|content-sha256|sdk-checksum-algorithm)$/

export interface S3Request {
  readonly method: string
  /** The path, decoded but not normalized: `..` and `//` stay. */
  readonly path: string
  readonly query: ReadonlyMap<string, string>
  /** The headers by their lower-case names, with one character per byte. Repeated values are joined by commas. */
  readonly headers: ReadonlyMap<string, string>
}

/** Parses a request. `rawHeaders` has names and values in turn, as in Node.js. */
export function parseRequest(method: string, url: string, rawHeaders: readonly string[]): S3Request {
  const [path, search] = splitAt(url, '?')
  if (!path.startsWith('/')) throw new S3Error('InvalidURI', "the path must begin with '/'")
  const query = new Map<string, string>()
  for (const pair of search.split('&').filter((each) => each !== '')) {
    const [name, value] = splitAt(pair.replaceAll('+', ' '), '=').map(decoded) as [string, string]
    if (query.has(name)) throw wrongArgument('a parameter', name, 'given once')
    query.set(name, value)
  }
  const headers = new Map<string, string>()
  for (let i = 0; i + 1 < rawHeaders.length; i += 2) {
    const name = String(rawHeaders[i]).toLowerCase()
    const value = String(rawHeaders[i + 1])
    headers.set(name, headers.has(name) ? `${headers.get(name)},${value}` : value)
  }
  return { method, path: decoded(path), query, headers }
}

/** Turns the `x-amz-` parameters of a presigned URL into the headers that they stand for, and drops its signature. */
export function withHoistedHeaders(request: S3Request): S3Request {
  const query = new Map<string, string>()
  const headers = new Map(request.headers)
  for (const [given, value] of request.query) {
    const name = given.toLowerCase()
    if (!name.startsWith('x-amz-')) query.set(given, value)
    else if (!isOfSigning(name, value)) {
      if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name))
        throw wrongArgument('a parameter', given, 'the name of a header')
      headers.set(name, headerValue(given, value))
    }
  }
  return { ...request, query, headers }
}

/** Converts a parameter's text to a header value. */
export function headerValue(field: string, text: string): string {
  if (/\p{Cc}/u.test(text)) throw wrongArgument(field, text, 'a string without control characters')
  return byteStringFromText(text)
}

/** Parses a parameter as a whole number within bounds. */
export function wholeIn(field: string, text: string, min: number, max = Number.MAX_SAFE_INTEGER): number {
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
  throw wrongArgument(field, text, `a whole number from ${min} to ${max}`)
}

/** Splits at the first separator. Without one, the second part is empty. */
export function splitAt(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator)
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + separator.length)]
}

export function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new S3Error('InvalidURI', 'the URL must be percent-encoded UTF-8')
  }
}

/** Percent-encodes all but the unreserved characters of RFC 3986, as signatures require. */
export function encoded(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`,
  )
}

export function encodedPath(path: string): string {
  return encoded(path).replaceAll('%2F', '/')
}

// Whether a query parameter only belongs to the signature. The JavaScript SDK presigns every put with the checksum of
// an empty body, whatever is sent later.
function isOfSigning(name: string, value: string): boolean {
  return signingParameters.test(name) || (name === 'x-amz-checksum-crc32' && value === 'AAAAAA==')
}
