import type { EventEmitter } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { Server, Socket } from 'node:net'
import { socketIoRequest } from '../../core/base/socket-io-request.ts'
import { pollUntil } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'

/** A server of `node:http`, `node:https` or `node:http2`. */
export type HttpServer = Server & { closeIdleConnections?(): void; closeAllConnections?(): void }

interface Http2Session extends Pick<EventEmitter, 'once'> {
  close(): void
}

/** A client may be sending on an idle connection just now. Closing it at once would fail that request. */
const idleMs = 1_000
const pollMs = 10
const maxAcceptTurns = 512

/**
 * Ends a server's connections without failing a request. `server.close()` resets idle connections while a request may
 * be on its way, keeps serving busy ones, and waits for ever for streams and WebSockets.
 */
export class ServerDrain {
  readonly #server: HttpServer
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #sockets = new Set<Socket>()
  /** The latest response of each connection. With TLS, these are other objects than in `#sockets`. */
  readonly #responses = new Map<Socket, ServerResponse>()
  readonly #sessions = new Set<Http2Session>()
  /** socket.io's open polls. They stand in for WebSockets, so they do not count as requests. */
  readonly #polls = new Set<ServerResponse>()
  #pollEndedMs = -Infinity
  #listensForPolls = false
  #accepted = 0
  #isEnding = false

  constructor(server: HttpServer, world: Pick<World, 'clock' | 'timers'>) {
    this.#server = server
    this.#world = world
    const follow = (request: IncomingMessage, response: ServerResponse): void =>
      this.#follow(request, response)
    // An HTTP/2 server without a `request` listener gets none from us, since that would change how it treats streams.
    const isFollowed = server.closeAllConnections !== undefined || server.listenerCount('request') > 0
    if (isFollowed) server.prependListener('request', follow)
    server.on('connection', (socket) => {
      // socket.io removes the listeners that it finds, and hides its own requests from them.
      if (isFollowed && server.listenerCount('request', follow) === 0)
        server.prependListener('request', follow)
      this.#accepted++
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
    })
    server.on('session', (session: Http2Session) => {
      this.#sessions.add(session)
      session.once('close', () => this.#sessions.delete(session))
      if (!server.listening) session.close()
    })
  }

  /** Requests in flight, without event feeds. An HTTP/2 session counts as one. */
  get requests(): number {
    return this.#openResponses.length + this.#sessions.size
  }

  /** The method and path of each open request. Queries are left out, because they can hold secrets. */
  get unanswered(): string[] {
    const requests = this.#openResponses.map(({ req }) => `${req.method} ${req.url?.split('?')[0]}`)
    return [...requests, ...Array.from(this.#sessions, () => 'an HTTP/2 session')]
  }

  get #openResponses(): ServerResponse[] {
    return [...this.#responses.values()].filter(
      (each) => !each.writableFinished && !this.#polls.has(each) && !isEventFeed(each),
    )
  }

  /** From now on each answer tells its client not to use the connection again. */
  endKeepAlive(): void {
    this.#isEnding = true
    for (const response of this.#responses.values()) makeLast(response)
  }

  /**
   * Resolves when the requests have their answers. The signal ends the wait. The server accepts no more
   * connections, unless polling clients need them until {@link finishPolls}.
   */
  async finish(signal: AbortSignal): Promise<void> {
    this.#listensForPolls = this.#isPolled
    if (!this.#listensForPolls) return await this.#finishRequests(signal)
    const isAnswered = (): boolean => this.#openResponses.length === 0
    await pollUntil(this.#world, isAnswered, { everyMs: pollMs, timeoutMs: Infinity, signal })
  }

  /** Serves socket.io's polling clients until they have left, or for `timeoutMs`. */
  async finishPolls(timeoutMs: number, signal: AbortSignal): Promise<void> {
    if (!this.#listensForPolls) return
    await pollUntil(this.#world, () => !this.#isPolled, { everyMs: pollMs, timeoutMs, signal })
    for (const poll of this.#polls) poll.socket?.destroySoon()
    this.closeResumable()
    await this.#finishRequests(signal)
  }

  get #isPolled(): boolean {
    return this.#polls.size > 0 || this.#world.clock.monotonicMs() - this.#pollEndedMs < idleMs
  }

  /** Stops listening, gives idle connections `idleMs` to send a last request, and then waits for all answers. */
  async #finishRequests(signal: AbortSignal): Promise<void> {
    await this.#stopListening()
    for (const session of this.#sessions) session.close()
    const isEmpty = (): Promise<boolean> =>
      new Promise((resolve) => this.#server.getConnections((_, count) => resolve(count === 0)))
    await pollUntil(this.#world, isEmpty, { everyMs: pollMs, timeoutMs: idleMs, signal })
    const isAnswered = (): boolean => {
      // Node.js calls a connection idle once its answer has ended, even if most of that is still to be sent.
      if (this.requests > 0) return false
      this.#server.closeIdleConnections?.()
      return true
    }
    await pollUntil(this.#world, isAnswered, { everyMs: pollMs, timeoutMs: Infinity, signal })
    // Not `response.end()`: the handler's next write would then be an uncaught error.
    for (const [socket, response] of this.#responses) if (isEventFeed(response)) socket.destroySoon()
  }

  /** Closes the answers that their clients can resume elsewhere. */
  closeResumable(): void {
    for (const response of this.#openResponses)
      if (/\r\nx-althing-resumable:/i.test(headOf(response))) response.socket?.destroySoon()
  }

  /** Closes all connections that are left, WebSockets too. */
  cut(): void {
    if (this.#server.listening) this.#server.close()
    this.#server.closeAllConnections?.()
    for (const socket of this.#sockets) socket.destroy()
  }

  /** Accepts the connections that wait in the kernel, one in each turn of the event loop. Closing would reset them. */
  async #stopListening(): Promise<void> {
    for (let turn = 0, quietTurns = 0; quietTurns < 2 && turn < maxAcceptTurns; turn++) {
      const before = this.#accepted
      await new Promise<void>((resolve) => this.#world.timers.immediate(resolve))
      quietTurns = before === this.#accepted ? quietTurns + 1 : 0
    }
    if (this.#server.listening) Server.prototype.close.call(this.#server)
  }

  #follow({ socket, httpVersionMajor, method, url = '' }: IncomingMessage, response: ServerResponse): void {
    // The HTTP cache renews pages by requests that have no connection.
    if (httpVersionMajor !== 1 || !(socket instanceof Socket)) return
    if (!this.#responses.has(socket)) socket.once('close', () => this.#responses.delete(socket))
    this.#responses.set(socket, response)
    if (this.#isEnding) makeLast(response)
    if (method !== 'GET' || socketIoRequest(url) === undefined) return
    this.#polls.add(response)
    response.once('close', () => {
      this.#polls.delete(response)
      this.#pollEndedMs = this.#world.clock.monotonicMs()
    })
  }
}

/** Closes the connection after this response. It sets no header, which caches and idempotency keys would store. */
function makeLast(response: ServerResponse): void {
  if (!response.headersSent) response.shouldKeepAlive = false
}

/** Whether this is an `EventSource` feed, which reconnects. Events in reply to other methods cannot be resumed. */
function isEventFeed(response: ServerResponse): boolean {
  if (response.req.method !== 'GET') return false
  return /\r\ncontent-type: *text\/event-stream/i.test(headOf(response))
}

/** `getHeader` does not know the fields that were given to `writeHead`. Only the text of the head has them all. */
function headOf(response: ServerResponse): string {
  return String(Reflect.get(response, '_header'))
}
