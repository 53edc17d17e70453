import { type IncomingHttpHeaders, validateHeaderValue } from 'node:http'
import { constants, type OutgoingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import type { IncomingRequest, OutgoingReply } from './client.ts'
import { type FlatHeaders } from './headers.ts'

/** Adapts an HTTP/2 request to the shape of HTTP/1.1 (RFC 9113, 8.3.1 and 8.2.3). */
export class Http2Request implements IncomingRequest {
  readonly method: string
  url: string
  readonly httpVersion = '2'
  readonly headers: IncomingHttpHeaders
  readonly rawHeaders: string[]
  rawTrailers: readonly string[] = []
  /** The protocol that an extended CONNECT opens (RFC 8441). */
  readonly protocol: string | undefined
  readonly #stream: ServerHttp2Stream

  constructor(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, raw: readonly string[]) {
    this.#stream = stream
    this.protocol = headers[':protocol'] as string | undefined
    this.method = this.protocol === undefined ? (headers[':method'] as string) : 'GET'
    this.url = (headers[':path'] as string | undefined) ?? ''
    this.headers = headers
    this.rawHeaders = this.#flatten(raw)
    stream.on('trailers', (_trailers: unknown, _flags: number, rawTrailers: string[]) => {
      this.rawTrailers = rawTrailers
    })
  }

  /** Also checks `aborted`, since the stream of a client that left can end like a complete one. */
  get complete(): boolean {
    const { endAfterHeaders, readableEnded, aborted } = this.#stream
    return endAfterHeaders || (readableEnded && !aborted)
  }

  get readableEnded(): boolean {
    return this.#stream.readableEnded
  }

  /** Marks a body without a length as chunked, as it would be in HTTP/1.1. */
  announceBody(): void {
    if (!this.#stream.endAfterHeaders && this.headers['content-length'] === undefined)
      this.headers['transfer-encoding'] = 'chunked'
  }

  on(event: string, listener: (chunk: Buffer) => void): this {
    this.#stream.on(event, listener)
    return this
  }

  off(event: string, listener: (chunk: Buffer) => void): this {
    this.#stream.off(event, listener)
    return this
  }

  pause(): void {
    this.#stream.pause()
  }

  resume(): void {
    this.#stream.resume()
  }

  /** Asks the client to send no more; the reply still reaches it. */
  destroy(): void {
    this.#stream.close(constants.NGHTTP2_NO_ERROR)
  }

  #flatten(raw: readonly string[]): string[] {
    const { headers } = this
    const authority = headers[':authority'] as string | undefined
    const flat: string[] = []
    if (authority !== undefined) {
      flat.push('host', authority)
      headers.host = authority
    }
    for (let i = 0; i < raw.length; i += 2) {
      const name = raw[i] as string
      if (name.startsWith(':')) delete headers[name]
      else if (name !== 'cookie' && (name !== 'host' || authority === undefined))
        flat.push(name, raw[i + 1] as string)
    }
    if (headers.cookie !== undefined) flat.push('cookie', headers.cookie)
    return flat
  }
}

/** A reply to an HTTP/2 client. */
export class Http2Reply implements OutgoingReply {
  readonly chunkedEncoding = true
  readonly #stream: ServerHttp2Stream
  #trailers: [string, string][] = []

  constructor(stream: ServerHttp2Stream) {
    this.#stream = stream
  }

  get headersSent(): boolean {
    return this.#stream.headersSent
  }

  get writableNeedDrain(): boolean {
    return this.#stream.writableNeedDrain
  }

  get writableEnded(): boolean {
    return this.#stream.writableEnded
  }

  on(event: string, listener: () => void): this {
    this.#stream.on(event, listener)
    return this
  }

  once(event: string, listener: () => void): this {
    this.#stream.once(event, listener)
    return this
  }

  writeContinue(): void {
    this.passInformation(100, '', [])
  }

  passInformation(status: number, _message: string, headers: FlatHeaders): void {
    if (!this.#hasLeft) this.#stream.additionalHeaders(replyFields(status, headers))
  }

  writeHead(status: number, _message: string, headers: FlatHeaders): void {
    const fields = replyFields(status, headers)
    if (this.#hasLeft) return
    const waitForTrailers = fields['content-length'] === undefined
    if (waitForTrailers) this.#stream.once('wantTrailers', () => this.#sendTrailers())
    this.#stream.respond(fields, { waitForTrailers })
  }

  write(chunk: Buffer | string): boolean {
    // A reply without a body has already ended with its head.
    if (chunk.length === 0 || this.#stream.writableEnded) return true
    return this.#stream.write(chunk)
  }

  addTrailers(trailers: [string, string][]): void {
    this.#trailers = trailers
  }

  end(chunk?: Buffer): void {
    if (!this.#stream.writableEnded) this.#stream.end(chunk)
  }

  destroy(): void {
    this.#stream.close(constants.NGHTTP2_INTERNAL_ERROR)
  }

  /** Whether the client has left. The `close` event reports that later. */
  get #hasLeft(): boolean {
    return this.#stream.closed || this.#stream.destroyed
  }

  #sendTrailers(): void {
    this.#stream.sendTrailers(fieldsOf(this.#trailers.flat()))
  }
}

/** Converts a reply's head for HTTP/2. Like HTTP/1.1, it throws for an invalid character in a value. */
export function replyFields(status: number, headers: FlatHeaders): OutgoingHttpHeaders {
  // Node.js refuses statuses above 599. Clients treat those as 500 anyway (RFC 9110, 15).
  return { ...fieldsOf(headers), ':status': status > 599 ? 500 : status }
}

function fieldsOf(flat: FlatHeaders): OutgoingHttpHeaders {
  const fields: Record<string, string> = Object.create(null)
  const cookies: string[] = []
  for (let i = 0; i < flat.length; i += 2) {
    const name = (flat[i] as string).toLowerCase()
    const value = flat[i + 1] as string
    if (connectionFields.has(name)) continue
    validateHeaderValue(name, value)
    const earlier = fields[name]
    if (name === 'set-cookie') cookies.push(value)
    else fields[name] = earlier === undefined ? value : `${earlier}, ${value}`
  }
  return cookies.length === 0 ? fields : { ...fields, 'set-cookie': cookies }
}

/** The connection-specific fields, which HTTP/2 forbids (RFC 9113, 8.2.2). */
const connectionFields: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'transfer-encoding',
  'upgrade',
])
