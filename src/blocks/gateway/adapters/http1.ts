import { createServer, type IncomingMessage, type Server, type ServerOptions } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import { AlthingError, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { admit, ClientRequestMessage, type Verdict } from './admission.ts'
import { PlainReply } from './client.ts'
import type { Exchanges, Origin } from './exchanges.ts'
import { refuseConnection, refuseRequest } from './refusal.ts'
import type { PlainRequest } from './request.ts'
import { SimpleClient, type SimpleClientOwner } from './simple-client.ts'
import { ConnectionClient } from './tunnel-client.ts'
import { secureVersions, type ServerCertificates } from './server-certificates.ts'

export const maxRequestHeadBytes = 16 * 1024
const keepAliveMs = 60_000

export interface ClientBounds {
  readonly maxClientConnections: number
  readonly requestTimeoutMs: number
}

type Http1Server = Server<typeof ClientRequestMessage, typeof PlainReply>
type ServeConnection = (this: unknown, socket: Socket) => void
type Http1Options = ServerOptions<typeof ClientRequestMessage, typeof PlainReply>

/**
 * The gateway's listening server, and its HTTP/1.1 clients. Simple requests are parsed by `SimpleClient`, at a
 * fraction of the cost of Node's HTTP server. All other requests go to that server.
 */
export class Http1Clients implements SimpleClientOwner {
  readonly server: Http1Server
  readonly exchanges: Exchanges
  readonly keepAliveSeconds = keepAliveMs / 1_000
  readonly #fastPathClients = new Set<SimpleClient>()
  readonly #serveByNode: ServeConnection
  readonly #everySecond: NodeJS.Timeout
  readonly #connections = new Set<Duplex>()
  /** The latest request on each of Node's sockets, until its reply ends. Later input must not interrupt that reply. */
  readonly #replying = new WeakMap<Duplex, PlainRequest>()
  /** Marks the sockets that are closing after a refusal. Further input on them is ignored. */
  readonly #refused = new WeakSet<Duplex>()
  #isClosing = false

  /** `serveHttp2` takes the connections that have negotiated HTTP/2. */
  constructor(
    bounds: ClientBounds,
    exchanges: Exchanges,
    certificates: ServerCertificates | undefined,
    serveHttp2: (socket: TLSSocket) => void,
  ) {
    this.exchanges = exchanges
    const options: Http1Options = {
      maxHeaderSize: maxRequestHeadBytes,
      IncomingMessage: ClientRequestMessage,
      ServerResponse: PlainReply,
      // A body may be slow, but must not stall. `RequestBody` enforces that.
      requestTimeout: 0,
      headersTimeout: Math.min(20_000, bounds.requestTimeoutMs),
      // `admit` checks the host instead, and tells the client the reason.
      requireHostHeader: false,
      connectionsCheckingInterval: 1_000,
      keepAliveTimeout: keepAliveMs,
      noDelay: true,
      // Overrides the process's flags, since a lenient parser would allow request smuggling.
      insecureHTTPParser: false,
    }
    this.server = certificates === undefined ? createServer(options) : secureServer(options, certificates)
    this.server.maxConnections = bounds.maxClientConnections
    // Limit the head only by its bytes. With a count, Node.js would silently drop further fields.
    this.server.maxHeadersCount = 0
    const isSecure = certificates !== undefined
    const connectionEvent = isSecure ? 'secureConnection' : 'connection'
    // Take Node's own listener off the server. It gets a connection only when the fast path passes it on.
    const [serveByNode] = this.server.listeners(connectionEvent) as [ServeConnection]
    this.#serveByNode = serveByNode
    this.#everySecond = setInterval(() => {
      for (const client of this.#fastPathClients) client.passSecond()
    }, 1_000).unref()
    this.server
      .off(connectionEvent, serveByNode)
      .prependListener('connection', () => exchanges.arrivals.came())
      .on(connectionEvent, (socket: Socket | TLSSocket) => {
        this.#opened(socket)
        if ('alpnProtocol' in socket && socket.alpnProtocol === 'h2') serveHttp2(socket)
        else this.#fastPathClients.add(new SimpleClient(socket, isSecure, this))
      })
      .on('close', () => clearInterval(this.#everySecond))
      .on('request', (request, response) => this.#onRequest(request, response, false))
      .on('checkContinue', (request, response) => this.#onRequest(request, response, true))
      .on('checkExpectation', (request, response) => {
        const error = invalidArgument('expect', request.headers.expect, '100-continue')
        this.#answer(request, response, { status: 417, error })
      })
      .on('upgrade', (request, socket, head) => this.#onUpgrade(request, socket, head))
      .on('connect', (_request, socket) => {
        socket.on('error', () => socket.destroy())
        refuseConnection(socket, 405, noForwardProxy())
      })
      .on('clientError', (error: NodeJS.ErrnoException, socket) => this.#onClientError(error, socket))
  }

  /** Closes idle connections now, and the others after their reply. */
  closeIdle(): void {
    this.#isClosing = true
    const busy = new Set<Duplex>([...this.#fastPathClients].map(({ socket }) => socket))
    for (const client of this.#fastPathClients) client.leave()
    for (const socket of this.#connections)
      if (!busy.has(socket) && !this.#replying.has(socket)) socket.destroy()
  }

  passOn(client: SimpleClient, bytes: Buffer | undefined): void {
    const { socket } = client
    this.#fastPathClients.delete(client)
    socket.pause()
    if (bytes !== undefined) socket.unshift(bytes)
    this.#serveByNode.call(this.server, socket)
    socket.resume()
  }

  closed(client: SimpleClient): void {
    this.#fastPathClients.delete(client)
  }

  cut(): void {
    for (const socket of this.#connections) socket.destroy()
  }

  #opened(socket: Duplex): void {
    this.#connections.add(socket)
    socket.once('close', () => this.#connections.delete(socket))
  }

  #onRequest(request: IncomingMessage, response: PlainReply, awaitsContinue: boolean): void {
    const { socket } = request
    if (this.#refused.has(socket)) return
    const origin = originOf(request)
    const verdict = admit(request, origin.isSecure)
    if (verdict !== undefined) {
      this.#answer(request, response, verdict)
      return
    }
    const plain = this.exchanges.serve(request, response, awaitsContinue, origin)
    this.#replying.set(socket, plain)
    response.once('close', () => {
      if (this.#replying.get(socket) !== plain) return
      this.#replying.delete(socket)
      if (this.#isClosing) socket.destroy()
    })
  }

  #answer(request: IncomingMessage, response: PlainReply, verdict: Verdict): void {
    const { status, error, headers = {} } = verdict
    if (error === undefined) response.writeHead(status, { ...headers, 'content-length': 0 })
    else {
      this.#refused.add(request.socket)
      refuseRequest(response, status, error, headers, false)
    }
    response.end()
  }

  #onUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on('error', () => socket.destroy())
    if (this.#refused.has(socket)) return
    const earlier = this.#replying.get(socket)
    if (earlier !== undefined) {
      earlier.abort()
      return
    }
    const origin = originOf(request)
    const refusal = admit(request, origin.isSecure)?.error
    if (refusal === undefined) this.exchanges.tunnel(request, new ConnectionClient(socket), head, origin)
    else refuseConnection(socket, 400, refusal)
  }

  #onClientError(error: NodeJS.ErrnoException, socket: Duplex): void {
    // After a reset or a failed TLS handshake, there is nobody to answer.
    if (error.code === 'ECONNRESET' || !this.#connections.has(socket)) {
      socket.destroy()
      return
    }
    if (this.#refused.has(socket)) return
    const refusal = this.#refusalOf(error)
    const plain = this.#replying.get(socket)
    if (plain === undefined) refuseConnection(socket, refusal.status, refusal.error)
    else plain.inputBroke(refusal.status, refusal.error)
  }

  #refusalOf(error: NodeJS.ErrnoException): { readonly status: number; readonly error: AlthingError } {
    const { code, message } = error
    if (code === 'HPE_HEADER_OVERFLOW') return { status: 431, error: headTooLarge() }
    if (code === 'HPE_CHUNK_EXTENSIONS_OVERFLOW') {
      const text = `the request's chunk extensions are over ${maxRequestHeadBytes} bytes`
      return { status: 413, error: refusal('too-large', text) }
    }
    if (code === 'ERR_HTTP_REQUEST_TIMEOUT') {
      const text = `the request headers did not arrive within ${this.server.headersTimeout} ms`
      return { status: 408, error: refusal('timeout', text) }
    }
    const reason = 'reason' in error && typeof error.reason === 'string' ? error.reason : message
    return { status: 400, error: refusal('invalid-argument', `the request is not valid HTTP/1.1: ${reason}`) }
  }
}

export function headTooLarge(): AlthingError {
  return refusal('too-large', `the request headers are over ${maxRequestHeadBytes} bytes`)
}

export function noForwardProxy(): AlthingError {
  return invalidArgument(
    'method',
    'CONNECT',
    'a method other than CONNECT: the gateway is not a forward proxy',
  )
}

function originOf({ socket }: IncomingMessage): Origin {
  return { remoteAddress: socket.remoteAddress ?? '', isSecure: 'encrypted' in socket }
}

function secureServer(options: Http1Options, certificates: ServerCertificates): Http1Server {
  let served = certificates.first
  const server = createSecureServer({
    ...options,
    ...secureVersions,
    cert: served.cert,
    key: served.key,
    ALPNProtocols: ['h2', 'http/1.1'],
    handshakeTimeout: maxHandshakeMs,
    SNICallback: (host, done) => done(null, certificates.for(host).context),
  })
  // Switch to a renewed default certificate before the handshake begins.
  server.prependListener('connection', () => {
    if (served === certificates.first) return
    served = certificates.first
    server.setSecureContext({ ...secureVersions, cert: served.cert, key: served.key })
  })
  return server as unknown as Http1Server
}

const maxHandshakeMs = 10_000
