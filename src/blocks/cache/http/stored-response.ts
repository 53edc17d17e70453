import { createHash } from 'node:crypto'
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { certificatesOf, isCredential, isPublic, isShareable } from './audience.ts'
import { formatHttpDate } from './http-date.ts'
import { endToEnd, type HttpRequest, type HttpResponse, listOf, type ResponseHead } from './http-message.ts'
import { type Lifetime, lifetimeOf } from './freshness.ts'

/**
 * A cached response for one URL. It is served to requests that match it in every header listed in its `Vary`.
 */
export interface StoredResponse extends HttpResponse, Lifetime {
  readonly selectedBy: Readonly<Record<string, string>>
}

/** All that is stored of one URL, the newest first. */
export type StoredPage = readonly StoredResponse[]

/** Behind a proxy, these are part of the URL that the client asked for. */
const forwarded = ['x-forwarded-host', 'x-forwarded-proto']
/** Stands for the client certificate among the headers that select a response. */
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
    selectedBy: Object.fromEntries(varied.map((name) => [name.toLowerCase(), selecting(request, name)])),
  }
}

/** Headers of a 304 that say nothing of what is stored, or of one client alone. */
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

/** The newest response that was chosen by what this request has too. */
export function matching(page: StoredPage, request: HttpRequest): StoredResponse | undefined {
  const hasCertificate = certificatesOf(request) !== ''
  return page.find(
    ({ headers, selectedBy }) =>
      (!hasCertificate || certificate in selectedBy || isPublic(headers)) &&
      Object.entries(selectedBy).every(([name, value]) => selecting(request, name) === value),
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

/** The values of the request by which the stored responses were chosen. */
export function selectionOf(page: StoredPage, request: HttpRequest): string {
  const names = new Set(page.flatMap(({ selectedBy }) => Object.keys(selectedBy)))
  return [...names].map((name) => `${name}:${selecting(request, name)}`).join('\n')
}

/** Space around commas and the letters' case do not count in the headers that choose a response. Credentials are hashed. */
function selecting(request: HttpRequest, name: string): string {
  const lower = name.toLowerCase()
  const value = lower === certificate ? certificatesOf(request) : listOf(request.headers, lower).join(',')
  const isHashed = lower === certificate || isCredential(lower)
  return value !== '' && isHashed ? createHash('sha256').update(value).digest('base64url') : value
}
