import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import type { HttpResponse } from './http-message.ts'
import type { PageLoad } from './page-load.ts'

/** These headers count as the handler's, even if they were set before the cache's middleware ran. */
const cachingHeaders = ['age', 'cache-control', 'date', 'etag', 'expires', 'last-modified', 'vary']

type Callback = () => void

// Intercepts a Node.js response for the HTTP cache. It reports what the handler writes to `load`, which may hold that
// back and have a stored response sent instead.
export function captureResponse(response: ServerResponse, load: PageLoad): void {
  const { writeHead, write, end } = response
  const before = { ...response.getHeaders() }
  let decision: 'send' | 'hold' | undefined
  let isOver = false

  function decide(): 'send' | 'hold' {
    // Go through `writeHead`, since other middleware may have wrapped it to add headers at the last moment.
    if (decision === undefined) response.writeHead(response.statusCode)
    return decision ?? 'send'
  }

  response.writeHead = (status: number, ...rest: unknown[]) => {
    if (decision === undefined) {
      setHead(response, status, rest)
      decision = load.answered({ status, headers: ownHeaders(response.getHeaders(), before) })
      return decision === 'hold' ? response : writeHead.call(response, status)
    }
    return decision === 'hold' ? response : Reflect.apply(writeHead, response, [status, ...rest])
  }

  response.write = (chunk: Uint8Array | string, ...rest: unknown[]) => {
    if (isOver) return Reflect.apply(write, response, [chunk, ...rest])
    const isHeld = decide() === 'hold'
    load.write(bytesOf(chunk, rest[0]))
    if (!isHeld) return Reflect.apply(write, response, [chunk, ...rest])
    callbackOf(rest)?.()
    return true
  }

  response.end = (...given: unknown[]) => {
    if (isOver) return Reflect.apply(end, response, given)
    const [chunk, encoding] = typeof given[0] === 'function' ? [] : given
    const bytes = chunk === undefined || chunk === null ? undefined : bytesOf(chunk as string, encoding)
    if (decision === undefined) setLength(response, bytes?.length ?? 0)
    const isHeld = decide() === 'hold'
    if (bytes !== undefined) load.write(bytes)
    isOver = true
    const reply = load.end()
    if (!isHeld || reply === undefined) return Reflect.apply(end, response, given)
    // The cache's reply replaces the handler's. Only the headers of earlier middleware stay.
    for (const name of response.getHeaderNames()) response.removeHeader(name)
    setHeaders(response, before)
    setHeaders(response, reply.headers)
    response.statusMessage = ''
    writeHead.call(response, reply.status)
    return Reflect.apply(end, response, [reply.body, callbackOf(given)])
  }

  response.once('close', () => {
    if (!isOver) load.fail()
  })
}

/** Sends a complete response from the cache. */
export function replaceResponse(response: ServerResponse, { status, headers, body }: HttpResponse): void {
  setHeaders(response, headers)
  response.writeHead(status)
  response.end(body)
}

/** Applies the arguments of `writeHead`: an optional message, then optional headers as an object or a list. */
export function setHead(response: ServerResponse, status: number, rest: readonly unknown[]): void {
  response.statusCode = status
  const [first, second] = rest
  if (typeof first === 'string') response.statusMessage = first
  const headers = typeof first === 'string' ? second : (first ?? second)
  if (Array.isArray(headers)) {
    const pairs: unknown[] = headers.every(Array.isArray) ? headers.flat() : headers
    for (let i = 0; i < pairs.length; i += 2) response.removeHeader(String(pairs[i]))
    for (let i = 0; i < pairs.length; i += 2) response.appendHeader(String(pairs[i]), pairs[i + 1] as string)
  } else if (headers !== undefined && headers !== null) setHeaders(response, headers)
}

function setHeaders(response: ServerResponse, headers: object): void {
  for (const [name, value] of Object.entries(headers))
    if (value !== undefined) response.setHeader(name, value)
}

/** Sets `Content-Length`, as Node.js does when the whole body is known before the headers are sent. */
export function setLength(response: ServerResponse, length: number): void {
  const lacksLength = !response.hasHeader('content-length') && !response.hasHeader('transfer-encoding')
  const hasBody = response.statusCode >= 200 && response.statusCode !== 204 && response.statusCode !== 304
  if (lacksLength && hasBody && response.req.method !== 'HEAD') response.setHeader('content-length', length)
}

/** The headers that the handler has set. Earlier middleware sets its own again for each request. */
export function ownHeaders(headers: OutgoingHttpHeaders, before: OutgoingHttpHeaders): HttpHeaders {
  const own = Object.entries(headers).filter(
    ([name, value]) => value !== undefined && (cachingHeaders.includes(name) || before[name] !== value),
  )
  return Object.fromEntries(
    own.map(([name, value]) => [name, typeof value === 'number' ? String(value) : value]),
  )
}

export function bytesOf(chunk: Uint8Array | string, encoding: unknown): Uint8Array {
  if (typeof chunk !== 'string') return chunk
  return Buffer.from(chunk, typeof encoding === 'string' ? (encoding as BufferEncoding) : 'utf8')
}

function callbackOf(given: readonly unknown[]): Callback | undefined {
  return given.find((each): each is Callback => typeof each === 'function')
}
