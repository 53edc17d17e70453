// The listening socket of an etcd or ZooKeeper endpoint. It adds TLS, limits connections, and refuses denied ones.
import { createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer, type Server as TlsServer, type TLSSocket } from 'node:tls'
import type { CallerOrigin } from '../../cluster/access/access-control.ts'
import { formatAddress, parseAddress } from '../../core/contracts/address.ts'
import type { ConnectionIdentity, Logger } from '../../core/contracts/world.ts'
import { maxHandshakes } from '../../world/network.ts'
import { listenOn, ownPort } from '../../world/listen-options.ts'
import { dialReason } from '../../world/system-errors.ts'
import { maxHandshakeMs, shownIdentity } from '../../world/transport-security.ts'
import { type CertificateFiles, ServerCertificate } from '../../server/server-certificate.ts'

export interface EndpointTls extends CertificateFiles {
  /** With `caFile`: whether a client must show a certificate (default `'required'`). */
  readonly clientCertificates?: 'required' | 'optional'
}

/** `denied` is about who the caller is. `failed` is a lack of room, or a broken handshake. */
export type RefusalKind = 'denied' | 'failed'

export interface EndpointListenerOptions {
  readonly address: string
  readonly logger: Logger
  readonly tls?: EndpointTls
  /** The protocols that TLS announces, such as `h2`. */
  readonly alpn?: string | readonly string[]
  /** The maximum number of connections, including those in a handshake. Default 10,000. */
  readonly connectionsMax?: number
  /** Returns why this caller may not be connected now, or `undefined` if it may. */
  objection(origin: CallerOrigin): string | undefined
  /** While this returns false, new connections are closed at once. */
  takesClients(): boolean
  refused(remoteAddress: string, reason: string, kind: RefusalKind): void
  accept(socket: Socket, origin: CallerOrigin): void
}

/** After this long without a byte, TCP keep-alive checks that the other machine is still there. */
const keepAliveMs = 30_000
const handshakeHint = "does the client use TLS, and trust this node's certificate?"

export class EndpointListener {
  readonly #options: EndpointListenerOptions
  readonly #server: Server
  /** Performs the TLS handshakes. It does not listen itself. */
  readonly #tls: TlsServer | undefined
  /** The TCP sockets of all connections. */
  readonly #sockets = new Set<Socket>()
  /** The remote addresses whose handshake is in flight. */
  readonly #handshakes = new Set<string>()
  readonly #accepted = new Map<Socket, CallerOrigin>()
  #address = ''

  /** Rejects with `unavailable` if the address is taken, and with `invalid-argument` for an unusable certificate. */
  static async start(options: EndpointListenerOptions): Promise<EndpointListener> {
    const { host, port } = parseAddress(options.address, 'listen')
    const listener = new EndpointListener(options)
    const bound = await listenOn(listener.#server, ownPort(host, port))
    listener.#address = formatAddress(host, bound.port)
    return listener
  }

  private constructor(options: EndpointListenerOptions) {
    this.#options = options
    this.#tls = options.tls && this.#createTls(options.tls)
    const settings = { noDelay: true, keepAlive: true, keepAliveInitialDelay: keepAliveMs }
    this.#server = createServer(settings, (socket) => this.#connected(socket))
  }

  /** The `host:port` that it is bound to. */
  get address(): string {
    return this.#address
  }

  /** The number of open connections that were accepted. */
  get clients(): number {
    return this.#accepted.size
  }

  /** Checks all connections again, and closes those that are no longer allowed. */
  review(): void {
    for (const [socket, origin] of this.#accepted) {
      const objection = this.#options.objection(origin)
      if (objection !== undefined) this.#refuse(socket, objection, 'denied')
    }
  }

  /** Cuts the connections that are still open. Idempotent. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve())
      for (const socket of [...this.#accepted.keys(), ...this.#sockets]) socket.destroy()
    })
  }

  #createTls(tls: EndpointTls): TlsServer {
    const { alpn, logger } = this.#options
    const settings = {
      ALPNProtocols: alpn === undefined ? undefined : [alpn].flat(),
      handshakeTimeout: maxHandshakeMs,
      requestCert: tls.caFile !== undefined,
      // The certificate is checked after the handshake, since a client may be allowed to have none.
      rejectUnauthorized: false,
    }
    const server = new ServerCertificate('the etcd and ZooKeeper endpoints', tls, logger).serve((pems) =>
      createTlsServer({ ...pems, ...settings }, (socket) => this.#secured(socket, tls)),
    )
    server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      // A load balancer's probe connects and hangs up.
      if (error.code === 'ECONNRESET') socket.destroy()
      else this.#refuse(socket, dialReason(error, handshakeHint), 'failed')
    })
    return server
  }

  #connected(socket: Socket): void {
    socket.on('error', () => socket.destroy())
    const problem = this.#capacityProblem()
    if (problem !== undefined) return this.#refuse(socket, problem, 'failed')
    const name = nameOf(socket)
    this.#sockets.add(socket)
    socket.on('close', () => {
      this.#sockets.delete(socket)
      this.#handshakes.delete(name)
    })
    if (this.#tls === undefined) return this.#admit(socket, undefined)
    this.#handshakes.add(name)
    this.#tls.emit('connection', socket)
  }

  #capacityProblem(): string | undefined {
    const { connectionsMax = 10_000, takesClients } = this.#options
    if (!takesClients()) return 'this node is being drained'
    if (this.#sockets.size >= connectionsMax) return `the limit of ${connectionsMax} connections is reached`
    if (this.#handshakes.size < maxHandshakes) return undefined
    return `the limit of ${maxHandshakes} concurrent handshakes is reached`
  }

  #secured(socket: TLSSocket, { caFile, clientCertificates }: EndpointTls): void {
    this.#handshakes.delete(nameOf(socket))
    socket.on('error', () => socket.destroy())
    // The certificate's name is checked once, and must not change.
    socket.disableRenegotiation()
    // A string is the reason for refusing the certificate. The empty set says that none counts as a node's here.
    const identity = caFile === undefined ? undefined : shownIdentity(socket, clientCertificates, new Set())
    if (typeof identity === 'string') this.#refuse(socket, identity, 'denied')
    else this.#admit(socket, identity)
  }

  #admit(socket: Socket, identity: ConnectionIdentity | undefined): void {
    const origin = { remoteAddress: nameOf(socket), identity }
    const objection = this.#options.objection(origin)
    if (objection !== undefined) return this.#refuse(socket, objection, 'denied')
    this.#accepted.set(socket, origin)
    socket.on('close', () => this.#accepted.delete(socket))
    this.#options.accept(socket, origin)
  }

  #refuse(socket: Socket, reason: string, kind: RefusalKind): void {
    this.#options.refused(this.#accepted.get(socket)?.remoteAddress ?? nameOf(socket), reason, kind)
    this.#accepted.delete(socket)
    socket.destroy()
  }
}

function nameOf(socket: Socket): string {
  return formatAddress(socket.remoteAddress, socket.remotePort)
}
