import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { parseHttpDate } from './http-date.ts'
import { type HttpRequest, type HttpResponse, listOf, type ResponseHead, textOf } from './http-message.ts'
import type { StoredResponse } from './stored-response.ts'

/** Headers of a request instead of the client's; `undefined` removes one. */
export type RequestChanges = Readonly<Record<string, string | undefined>>

/** Asks the handler whether `stored` is still right; for everything where nothing is stored. */
export function validating(stored: ResponseHead | undefined): RequestChanges {
  return {
    'if-none-match': stored === undefined ? undefined : textOf(stored.headers, 'etag') || undefined,
    'if-modified-since':
      stored === undefined ? undefined : textOf(stored.headers, 'last-modified') || undefined,
  }
}

/** Whether the client has the response already, by its `If-None-Match`, or else its `If-Modified-Since` (RFC 9110, 13.1). */
export function clientHas(request: HttpRequest, { status, headers }: ResponseHead): boolean {
  if (status !== 200) return false
  const tags = listOf(request.headers, 'if-none-match')
  if (tags.length > 0) {
    const own = opaque(textOf(headers, 'etag'))
    return tags.some((tag) => tag === '*' || (own !== '' && opaque(tag) === own))
  }
  const since = parseHttpDate(textOf(request.headers, 'if-modified-since'))
  const modified = parseHttpDate(
    textOf(headers, headers['last-modified'] === undefined ? 'date' : 'last-modified'),
  )
  return since !== undefined && modified !== undefined && modified <= since
}

/** A stored response as this client wants it, with its age. */
export function replyFrom(stored: StoredResponse, request: HttpRequest, nowMs: number): HttpResponse {
  const age = String(Math.max(0, Math.floor((nowMs - stored.bornAtMs) / 1_000)))
  return fitTo(request, { ...stored, headers: { ...stored.headers, age } })
}

/** The response as this client wants it: not at all if it has it, without a body for `HEAD`, or the range that it asks for. */
export function fitTo(request: HttpRequest, response: HttpResponse): HttpResponse {
  const { status, headers, body } = response
  const none = new Uint8Array()
  if (clientHas(request, response)) {
    const { 'content-type': _, 'content-encoding': __, ...rest } = headers
    return { status: 304, headers: rest, body: none }
  }
  const whole = { ...headers, 'content-length': String(body.length) }
  if (request.method === 'HEAD') return { status, headers: whole, body: none }
  const range = status === 200 ? rangeOf(request.headers, response) : undefined
  if (range === undefined) return { status, headers: status === 204 ? headers : whole, body }
  if (range === 'unsatisfiable') {
    return {
      status: 416,
      headers: { 'content-range': `bytes */${body.length}`, 'content-length': '0' },
      body: none,
    }
  }
  const part = body.subarray(range.first, range.last + 1)
  return {
    status: 206,
    headers: {
      ...headers,
      'content-range': `bytes ${range.first}-${range.last}/${body.length}`,
      'content-length': String(part.length),
    },
    body: part,
  }
}

/** A single range of bytes. Several at once, and ranges of another version (`If-Range`), are answered with the whole. */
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

/** Tags are compared weakly for `If-None-Match` (RFC 9110, 13.1.2). */
function opaque(tag: string): string {
  return tag.replace(/^W\//, '')
}
