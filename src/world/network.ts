import net from 'node:net'
import type tls from 'node:tls'
import { formatAddress, parseAddress } from '../core/contracts/address.ts'
import { AlthingError, isAlthingError } from '../core/contracts/errors.ts'
import type {
  Connection,
  ConnectionIdentity,
  ConnectOptions,
  Listener,
  ListenOptions,
  Logger,
  LogLevel,
  Network,
} from '../core/contracts/world.ts'
import { NodeConnection } from './connection.ts'
import { speaksTls } from './framing.ts'
import { listenOn, ownPort } from './listen-options.ts'
import { localHostFor, stackId } from './local-host.ts'
import { peerIdentity, peerPreface, peerSecurity, readPeerPreface } from './peer-security.ts'
import { pskClientOptions, supportsPreSharedKeys } from './pre-shared-keys.ts'
import { dialReason } from './system-errors.ts'
import type { ServerSecurity, TransportSecurity } from './transport-security.ts'

const connectTimeoutMsDefault = 5_000
/** The most connections that may be in their handshake. Further ones are closed at once. */
export const maxHandshakes = 1_024

/** The real network. It carries frames over TCP, or over TLS if `security` is given. */
export class NodeNetwork implements Network {
  readonly localHostFor = localHostFor
  readonly stackId = stackId
  readonly #logger: Logger
  readonly #security: TransportSecurity | undefined

  constructor(logger: Logger, security?: TransportSecurity) {
    this.#logger = logger
    this.#security = security
  }

  get isSecured(): boolean {
    return this.#security !== undefined
  }

  get supportsPeerKeys(): boolean {
    return supportsPreSharedKeys
  }

  hasCertificateFor(ip: string): boolean {
    return this.#security?.hasCertificateFor?.(ip) === true
  }

  /** Reloads changed certificates or secrets now, instead of at a later connection. */
  reload(): void {
    this.#security?.reload()
  }

  async listen(
    address: string,
    accept: (connection: Connection) => void,
    { peerKeys }: ListenOptions = {},
  ): Promise<Listener> {
    const { host, port } = parseAddress(address)
    const peers = peerKeys !== undefined && this.supportsPeerKeys ? peerSecurity(peerKeys) : undefined
    const listener = new NodeListener(this.#logger, accept, this.#security, peers)
    await listener.listen(host, port)
    return listener
  }

  /** Connects, secures the socket with `peerKey` or else the network's own TLS, and waits for the preface. */
  async connect(address: string, options: ConnectOptions = {}): Promise<Connection> {
    const { host, port } = parseAddress(address)
    const { signal, peerKey, timeoutMs = connectTimeoutMsDefault, as = 'client' } = options
    if (signal?.aborted === true) throw aborted(address)
    const security = peerKey === undefined ? this.#security : undefined
    const hint = (): string => (peerKey === undefined ? (security?.refusalHint() ?? secureHint) : peerHint)
    const secured = security?.clientOptions(host, as)
    return new Promise((resolve, reject) => {
      let socket =
        secured === undefined
          ? net.connect({ host, port, noDelay: true })
          : process.getBuiltinModule('node:tls').connect({ host, port, ...secured })
      const end = (error?: AlthingError, connection?: NodeConnection): void => {
        clearTimeout(timer)
        signal?.removeEventListener('abort', abort)
        socket.removeListener('error', refuse)
        if (connection !== undefined) return resolve(connection)
        discard(socket)
        reject(error as AlthingError)
      }
      const abort = (): void => end(aborted(address))
      const refuse = (error: Error): void => end(unreachable(address, error, hint()))
      const timer = setTimeout(() => {
        end(new AlthingError('timeout', `no connection with ${address} within ${timeoutMs} ms`))
      }, timeoutMs)
      signal?.addEventListener('abort', abort, { once: true })
      socket.once('error', refuse)
      const greet = (identity: ConnectionIdentity | undefined): void => {
        const opened = (connection: NodeConnection): void => end(undefined, connection)
        const connection = new NodeConnection(socket, this.#logger, opened, identity)
        connection.onEnd((error) => end(unreachable(address, error, hint())))
      }
      socket.once(secured === undefined ? 'connect' : 'secureConnect', () => {
        if (peerKey === undefined) return greet(security?.dialled(socket as tls.TLSSocket, as))
        socket.write(peerPreface, (error) => {
          if (error || socket.destroyed) return
          socket = process
            .getBuiltinModule('node:tls')
            .connect({ socket, ...pskClientOptions(peerKey.id, peerKey.bytes) })
          socket.once('error', refuse).once('secureConnect', () => greet(peerIdentity(peerKey)))
        })
      })
    })
  }
}

/** Takes over an accepted socket. */
type Handshake = (socket: net.Socket) => void

class NodeListener implements Listener {
  readonly #server: net.Server
  readonly #handshake: Handshake
  readonly #logger: Logger
  readonly #accept: (connection: Connection) => void
  readonly #connections = new Set<NodeConnection>()
  /** The remote addresses of the connections that are still in their handshake. */
  readonly #inHandshake = new Set<string>()
  /** The TCP sockets, below any TLS. */
  readonly #raw = new Set<net.Socket>()
  #handshakes = 0
  #address = ''
  #closing: Promise<void> | undefined

  constructor(
    logger: Logger,
    accept: (connection: Connection) => void,
    security?: ServerSecurity,
    peers?: ServerSecurity,
  ) {
    this.#logger = logger
    this.#accept = accept
    const usual: Handshake =
      security === undefined
        ? (socket) => this.#greet(socket)
        : this.#createTls(security, peers === undefined ? 'node' : 'client')
    // Peer keys end with a lease or a job, so refusals are routine. The caller reports those that last.
    const keyed = peers && this.#createTls(peers, 'client', 'debug')
    this.#handshake =
      keyed === undefined
        ? usual
        : (socket) => readPeerPreface(socket, (isPeer) => (isPeer ? keyed : usual)(socket))
    this.#server = net.createServer({ noDelay: true }, (socket) => this.#admit(socket))
  }

  get address(): string {
    return this.#address
  }

  async listen(host: string, port: number): Promise<void> {
    const bound = await listenOn(this.#server, ownPort(host, port))
    // Such an error, like too many open files, concerns one connection. The listener keeps running.
    this.#server.on('error', (error) => {
      this.#logger.log('warn', 'could not accept an incoming connection; still listening', { error })
    })
    this.#address = formatAddress(bound.address, bound.port)
  }

  close(): Promise<void> {
    this.#closing ??= new Promise((resolve) => {
      this.#server.close(() => resolve())
      for (const connection of this.#connections) connection.close()
      // Sockets that are still in their handshake have no connection to close.
      for (const socket of this.#raw) if (this.#inHandshake.has(nameOf(socket))) socket.destroy()
    })
    return this.#closing
  }

  /** This TLS server only performs handshakes on sockets that it is given. It does not listen. */
  #createTls(security: ServerSecurity, as: 'client' | 'node', level: LogLevel = 'warn'): Handshake {
    const server = process.getBuiltinModule('node:tls').createServer(security.serverOptions(as), (socket) => {
      const identity = security.identify(socket)
      if (typeof identity !== 'string') this.#greet(socket, identity)
      else this.#reject(socket, identity, level)
    })
    server.on('tlsClientError', (error, socket) => this.#reject(socket, dialReason(error, callerHint), level))
    security.refresh(server)
    return (socket) => {
      security.refresh(server)
      server.emit('connection', socket)
    }
  }

  #reject(socket: net.Socket, reason: string, level: LogLevel): void {
    this.#logger.log(level, 'rejected a connection before its handshake was complete', {
      remoteAddress: nameOf(socket),
      reason,
    })
    discard(socket)
  }

  #admit(socket: net.Socket): void {
    if (this.#handshakes >= maxHandshakes || this.#closing !== undefined) return discard(socket)
    this.#handshakes++
    const name = nameOf(socket)
    this.#inHandshake.add(name)
    socket.once('close', () => this.#endHandshake(name))
    this.#raw.add(socket)
    socket.once('close', () => this.#raw.delete(socket))
    this.#handshake(socket)
  }

  #greet(socket: net.Socket, identity?: ConnectionIdentity): void {
    const opened = (connection: NodeConnection): void => {
      this.#endHandshake(connection.remoteAddress)
      this.#accept(connection)
    }
    const connection = new NodeConnection(socket, this.#logger, opened, identity)
    this.#connections.add(connection)
    connection.onEnd(() => this.#connections.delete(connection))
  }

  #endHandshake(name: string): void {
    if (this.#inHandshake.delete(name)) this.#handshakes--
  }
}

function discard(socket: net.Socket): void {
  socket.on('error', () => {}).destroy()
}

function nameOf(socket: net.Socket): string {
  return formatAddress(socket.remoteAddress, socket.remotePort)
}

function unreachable(address: string, cause: Error | undefined, hint: string): AlthingError {
  const isForeign = isAlthingError(cause, 'corrupt')
  const reason = isForeign
    ? `${cause.message}: ${cause.message.endsWith(speaksTls) ? secureHint : "is this the node's HTTP address instead of its client address?"}`
    : dialReason(cause, hint)
  const isRefused = (cause as NodeJS.ErrnoException | undefined)?.code === 'ECONNREFUSED'
  return new AlthingError('unavailable', `${address}: ${reason}`, {
    cause,
    details: { reason, ...(isRefused && { isRefused }), ...(isForeign && { isForeign }) },
  })
}

const secureHint = 'does the server require a secret (ALTHING_SECRET_FILE) or certificates (ALTHING_TLS_CA)?'
const peerHint = 'has it restarted, does it use another secret, or does another program listen there?'
const callerHint = 'check that the caller uses TLS, with the same secret or a certificate from a trusted CA'

function aborted(address: string): AlthingError {
  return new AlthingError('aborted', `connecting to ${address} was aborted by the caller`)
}
