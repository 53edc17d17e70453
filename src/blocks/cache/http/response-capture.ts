import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import type { HttpResponse } from './http-message.ts'
import type { PageLoad } from './page-load.ts'

/** Where these were set before the cache, they count all the same. */
const ofCaching = ['age', 'cache-control', 'date', 'etag', 'expires', 'last-modified', 'vary']

type Callback = () => void

/** Tells `load` what the handler writes, and sends the client what is to be sent instead. */
export function captureResponse(response: ServerResponse, load: PageLoad): void {
  const { writeHead, write, end } = response
  const before = { ...response.getHeaders() }
  let fate: 'send' | 'hold' | undefined
  let isOver = false

  function decide(): 'send' | 'hold' {
    // Others may have put their own functions before these, to add headers at the last moment.
    if (fate === undefined) response.writeHead(response.statusCode)
    return fate ?? 'send'
  }

  response.writeHead = (status: number, ...rest: unknown[]) => {
    if (fate === undefined) {
      setHead(response, status, rest)
      fate = load.answered({ status, headers: ownHeaders(response.getHeaders(), before) })
      return fate === 'hold' ? response : writeHead.call(response, status)
    }
    return fate === 'hold' ? response : Reflect.apply(writeHead, response, [status, ...rest])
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
    if (fate === undefined) setLength(response, bytes?.length ?? 0)
    const isHeld = decide() === 'hold'
    if (bytes !== undefined) load.write(bytes)
    isOver = true
    const reply = load.end()
    if (!isHeld || reply === undefined) return Reflect.apply(end, response, given)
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

/** Answers the client, who has no answer yet. */
export function replaceResponse(response: ServerResponse, { status, headers, body }: HttpResponse): void {
  setHeaders(response, headers)
  response.writeHead(status)
  response.end(body)
}

/** What `writeHead` was given besides the status: perhaps a message, then perhaps headers, as an object or a list. */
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

/** As Node.js does it where the whole body is known before the head. */
export function setLength(response: ServerResponse, length: number): void {
  const isOpen = !response.hasHeader('content-length') && !response.hasHeader('transfer-encoding')
  const hasBody = response.statusCode >= 200 && response.statusCode !== 204 && response.statusCode !== 304
  if (isOpen && hasBody && response.req.method !== 'HEAD') response.setHeader('content-length', length)
}

/** The headers that the handler has set. Those set before it are set at each request. */
export function ownHeaders(headers: OutgoingHttpHeaders, before: OutgoingHttpHeaders): HttpHeaders {
  const own = Object.entries(headers).filter(
    ([name, value]) => value !== undefined && (ofCaching.includes(name) || before[name] !== value),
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
