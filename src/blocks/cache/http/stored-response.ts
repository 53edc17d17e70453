import { createHash } from 'node:crypto'
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { certificatesOf, isCredential, isPublic, isShareable } from './audience.ts'
import { formatHttpDate } from './http-date.ts'
import { endToEnd, type HttpRequest, type HttpResponse, listOf, type ResponseHead } from './http-message.ts'
import { type Lifetime, lifetimeOf } from './freshness.ts'

/** A cached response for one URL. It is served to requests that match it in every header that its `Vary` lists. */
export interface StoredResponse extends HttpResponse, Lifetime {
  /** The request's values of those headers. Unless the response is public, its cookie and certificate count too. */
  readonly selectedBy: Readonly<Record<string, string>>
}

/** All stored responses of one URL, newest first. */
export type StoredPage = readonly StoredResponse[]

/** Behind a proxy, these are part of the URL that the client asked for. */
const forwarded = ['x-forwarded-host', 'x-forwarded-proto']
/** A pseudo-header for the client certificate, among the headers that select a response. */
const certificate = ':certificate'

export function storedResponse(
  request: HttpRequest,
  head: ResponseHead,
  body: Uint8Array,
  nowMs: number,
): StoredResponse {
  const { 'content-length': _, ...headers } = endToEnd(head.headers)
  const varied = [...listOf(headers, 'vary'), ...forwarded, ...(isPublic(headers) ? [] : ['cookie'])]
  if (!isPublic(headers) && certificatesOf(request) !== '') varied.push(certificate)
  return {
    status: head.status,
    headers: headers.date === undefined ? { ...headers, date: formatHttpDate(nowMs) } : headers,
    body,
    ...lifetimeOf(headers, nowMs),
    selectedBy: Object.fromEntries(varied.map((name) => [name.toLowerCase(), selectingValue(request, name)])),
  }
}

/** Headers of a 304 that do not describe the stored response, or are for one client alone. */
const notRenewed = ['content-encoding', 'content-type', 'content-range', 'content-length', 'set-cookie']

/** The response with the headers of a 304 that has confirmed it (RFC 9111, 3.2). */
export function renewed(
  stored: StoredResponse,
  request: HttpRequest,
  confirmation: HttpHeaders,
  nowMs: number,
): StoredResponse {
  const { age: _, date: __, ...former } = stored.headers
  const newer = Object.entries(confirmation).filter(([name]) => !notRenewed.includes(name))
  const headers = { ...former, ...Object.fromEntries(newer) }
  return storedResponse(request, { status: stored.status, headers }, stored.body, nowMs)
}

/** The newest response whose selecting headers match this request. */
export function matching(page: StoredPage, request: HttpRequest): StoredResponse | undefined {
  const hasCertificate = certificatesOf(request) !== ''
  return page.find(
    ({ headers, selectedBy }) =>
      (!hasCertificate || certificate in selectedBy || isPublic(headers)) &&
      Object.entries(selectedBy).every(([name, value]) => selectingValue(request, name) === value),
  )
}

/** The stored response that may answer this request. One that is not public must have recorded its cookie. */
export function storedFor(page: StoredPage, request: HttpRequest): StoredResponse | undefined {
  const allowed = page.filter(
    ({ headers, selectedBy }) =>
      isShareable(request, headers) && ('cookie' in selectedBy || isPublic(headers)),
  )
  return matching(allowed, request)
}

/** This request's values of the headers that select among the stored responses. */
export function selectionOf(page: StoredPage, request: HttpRequest): string {
  const names = new Set(page.flatMap(({ selectedBy }) => Object.keys(selectedBy)))
  return [...names].map((name) => `${name}:${selectingValue(request, name)}`).join('\n')
}

/** The normalized value of a selecting header: space around commas is dropped, and credentials are hashed. */
function selectingValue(request: HttpRequest, name: string): string {
  const lower = name.toLowerCase()
  const value = lower === certificate ? certificatesOf(request) : listOf(request.headers, lower).join(',')
  const isHashed = lower === certificate || isCredential(lower)
  return value !== '' && isHashed ? createHash('sha256').update(value).digest('base64url') : value
}
