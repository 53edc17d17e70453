import {
  createServer,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Socket } from 'node:net'
import type { CallerOrigin } from '../../../../access/access-control.ts'
import { settledWithin } from '../../../../contracts/waiting.ts'
import type { Timer, World } from '../../../../contracts/world.ts'
import { type CallHost, GrpcCall } from './grpc-call.ts'
import { GrpcError } from './grpc-error.ts'

export interface GrpcRoute {
  /** `/package.Service/Method`. */
  readonly path: string
  /** It may go on for ever, so a server that closes ends it at once. */
  readonly isEndless: boolean
  /** Resolves with the last message, if there is one. */
  serve(call: GrpcCall): Promise<Uint8Array | undefined>
}

export interface GrpcServerOptions {
  readonly world: World
  readonly routes: readonly GrpcRoute[]
  readonly messageBytesMax: number
  /** The status for what a route has thrown. */
  statusOf(error: unknown): GrpcError
  /** Called when a route's call is over. `outcome` is `ok` or a code of gRPC. */
  answered(path: string, outcome: string, startedMs: number): void
  /** The status of calls that are ended because the server closes. */
  readonly closing: GrpcError
  /** Answers a request that is no call of gRPC, with JSON. Never rejects. Default: 415. */
  answerPlain?(
    method: string | undefined,
    path: string | undefined,
  ): Promise<{ status: number; body: string }>
}

const mebibyte = 1024 * 1024
const callsPerConnectionMax = 10_000
const unreadBytesMax = 256 * mebibyte
/** Past this many megabytes of unsent replies, a connection gets no new calls. */
const connectionMegabytesMax = 256
/** A connection that has not answered one ping by the time of the next is cut. */
const pingEveryMs = 30_000
const closeWithinMs = 3_000

/** gRPC over HTTP/2, on connections that are accepted and secured elsewhere. */
export class GrpcServer {
  readonly #options: GrpcServerOptions
  readonly #host: CallHost
  readonly #routes: ReadonlyMap<string, GrpcRoute>
  readonly #http2: Http2Server
  readonly #sessions = new Set<ServerHttp2Session>()
  readonly #endless = new Set<GrpcCall>()
  #closed: Promise<void> | undefined

  constructor(options: GrpcServerOptions) {
    this.#options = options
    this.#host = { world: options.world, messageBytesMax: options.messageBytesMax, roomBytes: unreadBytesMax }
    this.#routes = new Map(options.routes.map((route) => [route.path, route]))
    this.#http2 = createServer({
      maxSessionMemory: connectionMegabytesMax,
      settings: { maxConcurrentStreams: callsPerConnectionMax, initialWindowSize: mebibyte / 4 },
    })
  }

  accept(socket: Socket, origin: CallerOrigin): void {
    if (this.#closed !== undefined) {
      socket.destroy()
      return
    }
    // The session is made during `emit`, or never: not for a client that has asked TLS for another protocol.
    const adopt = (session: ServerHttp2Session): void => this.#adopt(session, origin)
    this.#http2.once('session', adopt)
    this.#http2.emit('connection', socket)
    this.#http2.off('session', adopt)
  }

  /** Tells clients to go elsewhere, and lets the calls under way finish. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#drain()
    return this.#closed
  }

  async #drain(): Promise<void> {
    const sessions = [...this.#sessions]
    const closed = sessions.map((session) => new Promise((resolve) => session.once('close', resolve)))
    for (const session of sessions) session.close()
    for (const call of this.#endless) call.fail(this.#options.closing)
    await settledWithin(this.#options.world, Promise.all(closed), closeWithinMs)
    for (const session of this.#sessions) session.destroy()
  }

  #adopt(session: ServerHttp2Session, origin: CallerOrigin): void {
    const { timers } = this.#options.world
    let isAnswered = true
    const ping = (): void => {
      if (!isAnswered || session.destroyed) {
        session.destroy()
        return
      }
      isAnswered = false
      session.ping((error) => {
        isAnswered = error === null
      })
      timer = timers.after(pingEveryMs, ping)
    }
    let timer: Timer = timers.after(pingEveryMs, ping)
    this.#sessions.add(session)
    session.on('error', () => session.destroy())
    session.on('close', () => {
      timer.cancel()
      this.#sessions.delete(session)
    })
    session.on('stream', (stream, headers) => void this.#serve(stream, headers, origin))
    session.once('remoteSettings', () => {
      if (!session.destroyed) session.setLocalWindowSize(4 * mebibyte)
    })
  }

  async #serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, origin: CallerOrigin): Promise<void> {
    if (headers[':method'] !== 'POST' || !headers['content-type']?.startsWith('application/grpc')) {
      stream.on('error', () => stream.destroy())
      const { status = 415, body } =
        (await this.#options.answerPlain?.(headers[':method'], headers[':path'])) ?? {}
      if (stream.closed || stream.destroyed) return
      stream.respond({ ':status': status, 'content-type': 'application/json' })
      if (stream.writable) stream.end(body)
      return
    }
    const call = new GrpcCall(this.#host, stream, headers, origin)
    const route = this.#routes.get(headers[':path'] ?? '')
    const startedMs = this.#options.world.clock.monotonicMs()
    try {
      if (route === undefined) throw new GrpcError('unimplemented', `unknown method ${headers[':path']}`)
      call.keepDeadline()
      if (route.isEndless) this.#endless.add(call)
      call.finish(await route.serve(call))
    } catch (error) {
      if (!call.isEnded) call.fail(this.#options.statusOf(error))
    } finally {
      if (route?.isEndless) this.#endless.delete(call)
      if (route !== undefined) this.#options.answered(route.path, call.outcome, startedMs)
    }
  }
}
