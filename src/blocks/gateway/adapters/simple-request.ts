import type { IncomingHttpHeaders } from 'node:http'
import { hostPattern } from './admission.ts'
import type { RequestBodyBounds } from './body.ts'
import type { IncomingRequest } from './client.ts'

/** Longer requests go to Node's parser, which also enforces the size limit. */
const maxRequestBytes = 16 * 1024
const headPattern =
  /^(?:GET|HEAD|POST|PUT|PATCH|DELETE) \/[!-~]* HTTP\/1\.1\r\n(?:[A-Za-z][A-Za-z\d-]*: [!-~][ -~\x80-\xff]*\r\n)+\r\n/
/** Fields that change how a message is parsed, or that need special handling. */
const notSimple: ReadonlySet<string> = new Set([
  'constructor',
  'expect',
  'http2-settings',
  'set-cookie',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
])
const noTrailers: readonly string[] = []

/** A complete HTTP/1.1 request in so plain a form that no two parsers could disagree on it. */
export class SimpleRequest implements IncomingRequest {
  readonly method: string
  readonly url: string
  readonly httpVersion = '1.1'
  readonly headers: IncomingHttpHeaders
  readonly rawHeaders: string[]
  readonly rawTrailers = noTrailers
  readonly complete = true
  readonly readableEnded = true
  readonly whole: Buffer | undefined

  constructor(
    method: string,
    url: string,
    headers: IncomingHttpHeaders,
    rawHeaders: string[],
    body: Buffer | undefined,
  ) {
    this.method = method
    this.url = url
    this.headers = headers
    this.rawHeaders = rawHeaders
    this.whole = body
  }

  /** The request is already complete, so it emits no events. */
  on(): this {
    return this
  }

  off(): this {
    return this
  }

  pause(): void {}

  resume(): void {}

  destroy(): void {}
}

/**
 * The gateway's fast parser. Returns the request if `bytes` are exactly one in the plainest form. In any doubt it
 * returns `undefined`, which leaves them to Node's parser. Only the body shares memory with `bytes`.
 */
export function readSimpleRequest(
  bytes: Buffer,
  { maxRequestBodyBytes, maxReplayBytes }: Omit<RequestBodyBounds, 'requestTimeoutMs'>,
): SimpleRequest | undefined {
  if (bytes.length > maxRequestBytes) return undefined
  const text = bytes.toString('latin1', 0, bytes.length)
  if (!headPattern.test(text)) return undefined
  const headBytes = text.indexOf('\r\n\r\n') + 4
  const method = text.slice(0, text.indexOf(' '))
  const lineEnd = text.indexOf('\r\n')
  const headers: Record<string, string> = {}
  const rawHeaders: string[] = []
  for (let at = lineEnd + 2; at < headBytes - 2;) {
    const colon = text.indexOf(':', at)
    const end = text.indexOf('\r\n', colon)
    if (text.charCodeAt(end - 1) === 0x20) return undefined
    const name = text.slice(at, colon)
    const lower = name.toLowerCase()
    if (headers[lower] !== undefined || notSimple.has(lower)) return undefined
    // Decode again, since a slice of `text` would keep all of it in memory.
    const value = bytes.toString('latin1', colon + 2, end)
    headers[lower] = value
    rawHeaders.push(name, value)
    at = end + 2
  }
  const { host, connection, 'content-length': length } = headers
  if (host === undefined || !hostPattern.test(host)) return undefined
  if (connection !== undefined && connection.toLowerCase() !== 'keep-alive') return undefined
  const bodyBytes = bytes.length - headBytes
  if (bodyBytes !== (length === undefined ? 0 : lengthFrom(length))) return undefined
  if (bodyBytes > maxRequestBodyBytes || bodyBytes > maxReplayBytes) return undefined
  if (bodyBytes > 0 && (method === 'GET' || method === 'HEAD')) return undefined
  const url = bytes.toString('latin1', method.length + 1, lineEnd - ' HTTP/1.1'.length)
  const body = bodyBytes === 0 ? undefined : bytes.subarray(headBytes)
  return new SimpleRequest(method, url, headers, rawHeaders, body)
}

function lengthFrom(text: string): number {
  return /^(?:0|[1-9]\d{0,5})$/.test(text) ? Number(text) : Number.NaN
}
