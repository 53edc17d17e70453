import { createHash, randomBytes } from 'node:crypto'
import type { ServerHttp2Stream } from 'node:http2'
import type { Duplex } from 'node:stream'
import type { AlthingError } from '../../../core/contracts/errors.ts'
import { setField } from './admission.ts'
import { fieldOf, type FlatHeaders } from './headers.ts'
import { uncheckedHeadText } from './http-message-head.ts'
import { Http2Reply, type Http2Request, replyFields } from './http2-messages.ts'
import { refuseConnection, refuseRequest } from './refusal.ts'
import type { ReplyHead } from './http-reply-parser.ts'

/** The client's end of a WebSocket tunnel, over HTTP/1.1 or HTTP/2. */
export interface TunnelClient {
  readonly stream: Duplex
  /** Whether the instance's reply to the handshake is valid. */
  accepts(reply: ReplyHead): boolean
  /** Forwards the instance's reply. Unless `isOpen`, the instance has refused, and its body follows. */
  answer(status: number, message: string, headers: FlatHeaders, isOpen: boolean): void
  refuse(status: number, error: AlthingError, headers: Readonly<Record<string, string>>): void
}

/** A WebSocket client over HTTP/1.1, which owns the whole connection. */
export class ConnectionClient implements TunnelClient {
  readonly stream: Duplex

  constructor(stream: Duplex) {
    this.stream = stream
  }

  /** The client made the handshake's key, and so checks the reply itself. */
  accepts(): boolean {
    return true
  }

  answer(status: number, message: string, headers: FlatHeaders, isOpen: boolean): void {
    const connection = isOpen ? 'Connection: Upgrade\r\nUpgrade: websocket' : 'Connection: close'
    const head = uncheckedHeadText(`HTTP/1.1 ${status} ${message}`, headers)
    this.stream.write(`${head}${connection}\r\n\r\n`, 'latin1')
  }

  refuse(status: number, error: AlthingError, headers: Readonly<Record<string, string>>): void {
    refuseConnection(this.stream, status, error, headers)
  }
}

/** A WebSocket client on an HTTP/2 stream (RFC 8441). It sends no handshake key, so the gateway makes one. */
export class StreamClient implements TunnelClient {
  readonly stream: ServerHttp2Stream
  readonly #key = randomBytes(16).toString('base64')

  constructor(stream: ServerHttp2Stream, request: Http2Request) {
    this.stream = stream
    setField(request, 'sec-websocket-key', this.#key)
  }

  accepts({ rawHeaders }: ReplyHead): boolean {
    const expected = createHash('sha1').update(`${this.#key}${webSocketId}`).digest('base64')
    return fieldOf(rawHeaders, 'sec-websocket-accept') === expected
  }

  answer(status: number, _message: string, headers: FlatHeaders, isOpen: boolean): void {
    // In HTTP/2 any 2xx means that the WebSocket is open, so a refusal must not have one.
    const refusal = status < 300 ? 502 : status
    const { 'sec-websocket-accept': _, ...fields } = replyFields(isOpen ? 200 : refusal, headers)
    if (!this.stream.closed) this.stream.respond(fields)
  }

  refuse(status: number, error: AlthingError, headers: Readonly<Record<string, string>>): void {
    const reply = new Http2Reply(this.stream)
    refuseRequest(reply, status, error, headers, true)
    reply.end()
  }
}

/** RFC 6455, 1.3. */
const webSocketId = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11'
