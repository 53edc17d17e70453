import type { IncomingHttpHeaders } from 'node:http'
import {
  constants,
  createServer,
  type Http2Server,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { TLSSocket } from 'node:tls'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { admit, type Verdict } from './admission.ts'
import type { Exchanges, Origin } from './exchanges.ts'
import { headTooLarge, noForwardProxy, maxRequestHeadBytes } from './http1.ts'
import { Http2Reply, Http2Request } from './http2-messages.ts'
import { WaitTimer } from './wait-timer.ts'
import { refuseRequest } from './refusal.ts'
import { StreamClient } from './tunnel-client.ts'

/** The most concurrent requests on one connection. Further ones are refused in a way that allows a retry. */
const maxStreams = 128
/** How much of one request's body is buffered while the instance is slow. */
const windowBytes = 256 * 1024
/** The largest head that Node.js accepts. Between our own limit and this, the client gets a proper 431. */
const maxHeadBytes = 4 * maxRequestHeadBytes
/** Each field counts as at least 32 bytes (RFC 9113, 10.5.1). */
const maxFields = maxHeadBytes / 32
const idleMs = 60_000

/** Serves the gateway's HTTP/2 clients, on the TLS connections that the listening server hands over. */
export class Http2Clients {
  readonly #server: Http2Server
  readonly #exchanges: Exchanges
  readonly #sessions = new Set<ServerHttp2Session>()

  constructor(exchanges: Exchanges) {
    this.#exchanges = exchanges
    const { maxReplyHeadBytes } = exchanges.context.bounds
    this.#server = createServer({
      settings: {
        maxConcurrentStreams: maxStreams,
        initialWindowSize: windowBytes,
        maxHeaderListSize: maxHeadBytes,
        enableConnectProtocol: true,
        enablePush: false,
      },
      maxHeaderListPairs: maxFields,
      maxSendHeaderBlockLength: 2 * maxReplyHeadBytes,
    })
    this.#server.on('session', (session) => this.#opened(session))
    this.#server.on('sessionError', () => {})
  }

  accept(socket: TLSSocket): void {
    socket.on('error', () => socket.destroy())
    this.#server.emit('connection', socket)
  }

  /** Tells clients to send new requests elsewhere. Requests already sent are still answered. */
  goAway(): void {
    for (const session of this.#sessions) if (!session.destroyed) session.goaway()
  }

  /** Closes idle connections now, and the others after their replies. */
  closeIdle(): void {
    for (const session of this.#sessions) session.close()
  }

  cut(): void {
    for (const session of this.#sessions) session.destroy()
  }

  #opened(session: ServerHttp2Session): void {
    this.#sessions.add(session)
    const { remoteAddress = '' } = session.socket
    const origin = { remoteAddress, isSecure: true }
    const idle = new WaitTimer(this.#exchanges.context.timers)
    const awaitRequest = (): void => idle.start(idleMs, () => session.close())
    let streams = 0
    session.setLocalWindowSize(4 * windowBytes)
    const onStream = (
      stream: ServerHttp2Stream,
      headers: IncomingHttpHeaders,
      _flags: number,
      rawHeaders: string[],
    ): void => {
      streams += 1
      idle.stop()
      stream.on('error', () => {})
      stream.once('close', () => {
        streams -= 1
        if (streams === 0 && !session.closed) awaitRequest()
      })
      this.#onStream(stream, headers, rawHeaders, origin)
    }
    session.on('stream', onStream)
    session.once('close', () => {
      idle.stop()
      this.#sessions.delete(session)
    })
    awaitRequest()
  }

  #onStream(
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    rawHeaders: readonly string[],
    origin: Origin,
  ): void {
    const request = new Http2Request(stream, headers, rawHeaders)
    const verdict = refusalOf(request, rawHeaders) ?? admit(request, true)
    if (verdict !== undefined) {
      answer(stream, verdict)
      return
    }
    if (request.protocol === undefined) {
      request.announceBody()
      this.#exchanges.serve(request, new Http2Reply(stream), headers.expect !== undefined, origin)
    } else this.#exchanges.tunnel(request, new StreamClient(stream, request), nothing, origin)
  }
}

function refusalOf(request: Http2Request, rawHeaders: readonly string[]): Verdict | undefined {
  const { method, protocol, headers } = request
  // Measure the head as HTTP/1.1 would encode it.
  const headBytes = rawHeaders.reduce((sum, text) => sum + text.length + 2, 0)
  if (headBytes > maxRequestHeadBytes) return { status: 431, error: headTooLarge() }
  if (method === 'CONNECT' && protocol === undefined) return { status: 405, error: noForwardProxy() }
  if (protocol !== undefined && protocol !== 'websocket')
    return { status: 501, error: invalidArgument(':protocol', protocol, 'websocket') }
  const { expect } = headers
  if (expect !== undefined && expect.toLowerCase() !== '100-continue')
    return { status: 417, error: invalidArgument('expect', expect, '100-continue') }
  return undefined
}

function answer(stream: ServerHttp2Stream, { status, error, headers = {} }: Verdict): void {
  const reply = new Http2Reply(stream)
  if (error === undefined) reply.writeHead(status, '', ['content-length', '0'])
  else refuseRequest(reply, status, error, headers, true)
  reply.end()
  // Do not wait for the rest of the body.
  if (!stream.endAfterHeaders) stream.close(constants.NGHTTP2_NO_ERROR)
}

const nothing = Buffer.alloc(0)
