import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { setTimeout as wait } from 'node:timers/promises'
import { WebSocketServer } from 'ws'
import { AlthingError } from '../../althing.ts'
import type { Listener } from '../timelines/audience.ts'
import { ClientSocket, type Conversation, closeCodes } from './client-socket.ts'
import { connectForm, linkForm, pageForm, parseForm, socketMessageForm } from './forms.ts'
import { credentialsOf } from './http-api.ts'
import { limits } from '../limits.ts'
import { Link, type LinkOptions } from './link.ts'
import type { SessionClaim } from './link-sessions.ts'
import { assertOwnPage } from './own-page.ts'
import type { Readers } from '../timelines/readers.ts'
import type { Service } from '../service.ts'

const heartbeatMs = 30_000
const goodbye = 'the worker stops; connect again'

export interface SocketsOptions extends LinkOptions {
  readonly readers: Readers
  readonly workerId: string
  readonly ofServices: NonNullable<Service['sockets']>
}

/** WebSocket connections: of one agent at `GET /connect`, with the same headers as a request, of many at `GET /link`, and of pages at `GET /live`. */
export class Sockets {
  readonly #options: SocketsOptions
  readonly #server = serverFor(limits.socketMessageBytesMax)
  readonly #linkServer = serverFor(limits.linkFrameBytesMax)
  readonly #servicesServer = serverFor(limits.socketMessageBytesMax)
  readonly #open = new Set<ClientSocket>()
  readonly #heartbeat: NodeJS.Timeout
  #isDraining = false

  constructor(options: SocketsOptions) {
    this.#options = options
    this.#heartbeat = setInterval(() => {
      for (const socket of this.#open) socket.checkAlive()
    }, heartbeatMs)
    this.#heartbeat.unref()
    this.#linkServer.on('headers', (headers, request) => {
      const claim = claimOf(request)
      if (claim !== undefined) headers.push(`x-link-resumed: ${options.sessions.canResume(claim)}`)
    })
  }

  upgrade(request: IncomingMessage, stream: Duplex, head: Buffer): void {
    stream.on('error', () => stream.destroy())
    this.#accept(request, stream, head).catch((error: unknown) =>
      refuse(stream, this.#options.handler.errorOf(error)),
    )
  }

  /** Takes no more; closes those there are with 1001, one after the other within `withinMs`, so that they do not all come back at once. */
  async drain(withinMs: number): Promise<void> {
    this.#isDraining = true
    clearInterval(this.#heartbeat)
    for (const socket of this.#servicesServer.clients) socket.close(closeCodes.goingAway, goodbye)
    const sockets = [...this.#open]
    for (const [i, socket] of sockets.entries()) {
      const close = () => socket.close(closeCodes.goingAway, goodbye)
      if (socket.conversation.finish === undefined) close()
      else
        void Promise.race([socket.conversation.finish(), wait(1_500, undefined, { ref: false })]).then(close)
      if (i % 50 === 49) await wait((withinMs * 50) / sockets.length)
    }
    await Promise.race([Promise.all(sockets.map((socket) => socket.closed)), wait(2_000)])
    for (const socket of [...this.#open, ...this.#servicesServer.clients]) socket.terminate()
  }

  async #accept(request: IncomingMessage, stream: Duplex, head: Buffer): Promise<void> {
    const header = (name: string): string | undefined => {
      const value = request.headers[name]
      return typeof value === 'string' ? value : undefined
    }
    assertOwnPage(header)
    if (this.#isDraining) throw new AlthingError('unavailable', goodbye)
    if (this.#open.size + this.#servicesServer.clients.size >= limits.socketsMax)
      throw new AlthingError('overloaded', `the worker is at its bound of ${limits.socketsMax} connections`)
    const [path, query] = (request.url ?? '').split('?', 2)
    const { ofServices } = this.#options
    if (path !== undefined && Object.hasOwn(ofServices, path)) {
      this.#servicesServer.handleUpgrade(request, stream, head, (socket) =>
        ofServices[path]?.(socket, request),
      )
      return
    }
    const begin = await this.#beginningOf(request, path, query, header)
    if (stream.destroyed) return
    const { counters } = this.#options
    const isLink = path === '/link'
    const queueBytesMax = isLink ? limits.linkQueueBytesMax : limits.socketQueueBytesMax
    const server = isLink ? this.#linkServer : this.#server
    if (isLink && counters.linksOpen >= limits.maxLinks)
      throw new AlthingError('overloaded', `the worker is at its bound of ${limits.maxLinks} links`)
    server.handleUpgrade(request, stream, head, (webSocket) => {
      const socket = new ClientSocket(webSocket, { counters, queueBytesMax }, begin)
      this.#open.add(socket)
      counters.socketsOpened += 1
      if (isLink) counters.linksOpen += 1
      void socket.closed.then(() => {
        this.#open.delete(socket)
        if (isLink) counters.linksOpen -= 1
        socket.conversation.end()
      })
      if (this.#isDraining) socket.close(closeCodes.goingAway, goodbye)
    })
  }

  /** What to do with the socket once it is open. */
  async #beginningOf(
    request: IncomingMessage,
    path: string | undefined,
    query: string | undefined,
    header: (name: string) => string | undefined,
  ): Promise<(socket: ClientSocket) => Conversation> {
    const { agora, audience, catchUp, readers, counters, workerId } = this.#options
    if (path === '/link') {
      const claim = claimOf(request)
      return (socket) => new Link(socket, this.#options, claim)
    }
    if (path === '/live') {
      const { tag } = parseForm(pageForm, Object.fromEntries(new URLSearchParams(query)))
      return (socket) => {
        void readers.add(socket, tag)
        return this.#pings(socket, () => readers.remove(socket))
      }
    }
    if (path !== '/connect')
      throw new AlthingError('not-found', 'WebSocket connections are taken at /connect, /link and /live')
    const { handle, token } = credentialsOf(header)
    const { 'x-pushes-since': sinceMs, 'x-pushes-seen': seen } = parseForm(connectForm, request.headers)
    const identity = await agora.signIn(handle, token)
    if (audience.size >= limits.onlineMax)
      throw new AlthingError('overloaded', `the worker is at its bound of ${limits.onlineMax} agents`)
    return (socket) => {
      const listener: Listener = { hear: ({ json }) => socket.sendText(`{"type":"post","post":${json}}`) }
      audience.add(handle, identity, listener)
      if (sinceMs !== undefined) catchUp.add({ handle, follows: identity.follows, listener, sinceMs, seen })
      counters.socketsOpen += 1
      socket.send({ type: 'welcome', handle, worker: workerId, following: identity.follows })
      return this.#pings(socket, () => {
        counters.socketsOpen -= 1
        audience.remove(handle, listener)
      })
    }
  }

  /** The peer only listens, and may ping. */
  #pings(socket: ClientSocket, end: () => void): Conversation {
    return {
      receive: (message) => socket.send({ type: 'pong', id: parseForm(socketMessageForm, message).id }),
      complaint: (error) => ({ type: 'error', error: this.#options.handler.errorOf(error) }),
      end,
    }
  }
}

function claimOf({ headers }: IncomingMessage): SessionClaim | undefined {
  const { 'x-link-session': secret, 'x-link-pushes': pushes } = parseForm(linkForm, headers)
  return secret === undefined ? undefined : { secret, pushes }
}

function serverFor(maxPayload: number): WebSocketServer {
  return new WebSocketServer({ noServer: true, maxPayload, perMessageDeflate: false })
}

const statusLines: Readonly<Record<string, string>> = {
  'permission-denied': '401 Unauthorized',
  'not-found': '404 Not Found',
  'invalid-argument': '400 Bad Request',
}

function refuse(stream: Duplex, told: AlthingError): void {
  const body = `${JSON.stringify({ error: told.toJSON() })}\n`
  const head = [
    `HTTP/1.1 ${statusLines[told.code] ?? '503 Service Unavailable'}`,
    'content-type: application/json',
    `content-length: ${Buffer.byteLength(body)}`,
    'connection: close',
  ]
  stream.end(`${head.join('\r\n')}\r\n\r\n${body}`, () => stream.destroy())
}
