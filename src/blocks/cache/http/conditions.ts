// Conditional and range requests for the HTTP cache (RFC 9110, 13 and 14).
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { parseHttpDate } from './http-date.ts'
import { type HttpRequest, type HttpResponse, listOf, type ResponseHead, textOf } from './http-message.ts'
import type { StoredResponse } from './stored-response.ts'

/** Headers that replace the client's in a request. `undefined` removes one. */
export type RequestChanges = Readonly<Record<string, string | undefined>>

/** The headers that ask the handler whether `stored` is still current. Without `stored`, they ask for the body. */
export function validating(stored: ResponseHead | undefined): RequestChanges {
  const headers = stored?.headers ?? {}
  return {
    'if-none-match': textOf(headers, 'etag') || undefined,
    'if-modified-since': textOf(headers, 'last-modified') || undefined,
  }
}

/** Whether the client has the response already, by its `If-None-Match` or else its `If-Modified-Since`. */
export function clientHas(request: HttpRequest, { status, headers }: ResponseHead): boolean {
  if (status !== 200) return false
  const tags = listOf(request.headers, 'if-none-match')
  if (tags.length > 0) {
    const etag = withoutWeakMark(textOf(headers, 'etag'))
    return tags.some((tag) => tag === '*' || (etag !== '' && withoutWeakMark(tag) === etag))
  }
  const since = parseHttpDate(textOf(request.headers, 'if-modified-since'))
  const dateHeader = headers['last-modified'] === undefined ? 'date' : 'last-modified'
  const modified = parseHttpDate(textOf(headers, dateHeader))
  return since !== undefined && modified !== undefined && modified <= since
}

/** Turns a stored response into the reply to this request, with its `Age`. */
export function replyFrom(stored: StoredResponse, request: HttpRequest, nowMs: number): HttpResponse {
  const age = String(Math.max(0, Math.floor((nowMs - stored.bornAtMs) / 1_000)))
  return fitTo(request, { ...stored, headers: { ...stored.headers, age } })
}

/** Adapts a response to the request: 304 if the client has it, no body for `HEAD`, or the requested range. */
export function fitTo(request: HttpRequest, response: HttpResponse): HttpResponse {
  const { status, headers, body } = response
  const emptyBody = new Uint8Array()
  if (clientHas(request, response)) {
    const { 'content-type': _, 'content-encoding': __, ...rest } = headers
    return { status: 304, headers: rest, body: emptyBody }
  }
  const whole = { ...headers, 'content-length': String(body.length) }
  if (request.method === 'HEAD') return { status, headers: whole, body: emptyBody }
  const range = status === 200 ? rangeOf(request.headers, response) : undefined
  if (range === undefined) return { status, headers: status === 204 ? headers : whole, body }
  if (range === 'unsatisfiable') {
    const rangeHeaders = { 'content-range': `bytes */${body.length}`, 'content-length': '0' }
    return { status: 416, headers: rangeHeaders, body: emptyBody }
  }
  const part = body.subarray(range.first, range.last + 1)
  const contentRange = `bytes ${range.first}-${range.last}/${body.length}`
  const partHeaders = { ...headers, 'content-range': contentRange, 'content-length': String(part.length) }
  return { status: 206, headers: partHeaders, body: part }
}

/** Parses a single byte range. Several ranges, or a range of another version (`If-Range`), get the whole body. */
function rangeOf(
  request: HttpHeaders,
  { headers, body }: HttpResponse,
): { readonly first: number; readonly last: number } | 'unsatisfiable' | undefined {
  const [, from, to] = /^bytes=(\d*)-(\d*)$/.exec(textOf(request, 'range')) ?? []
  if (from === undefined || to === undefined || (from === '' && to === '')) return undefined
  const version = textOf(request, 'if-range')
  const isSame =
    version === textOf(headers, 'etag') ? !version.startsWith('W/') : version === headers['last-modified']
  if (version !== '' && !isSame) return undefined
  if (from !== '' && to !== '' && Number(to) < Number(from)) return undefined
  const end = body.length - 1
  const range =
    from === ''
      ? { first: Math.max(0, body.length - Number(to)), last: end }
      : { first: Number(from), last: to === '' ? end : Math.min(Number(to), end) }
  return range.first > range.last ? 'unsatisfiable' : range
}

/** `If-None-Match` compares tags weakly (RFC 9110, 13.1.2). */
function withoutWeakMark(tag: string): string {
  return tag.replace(/^W\//, '')
}
