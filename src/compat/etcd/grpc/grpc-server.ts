import type { Duplex } from 'node:stream'
import type { CallerOrigin } from '../../../cluster/access/access-control.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { type CallHost, GrpcCall } from './grpc-call.ts'
import { GrpcError } from './grpc-error.ts'
import { encodeHeaders } from './http2/hpack.ts'
import { Http2Connection } from './http2/http2-connection.ts'
import type { Http2Stream } from './http2/http2-stream.ts'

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
/** Past this many bytes of unsent replies, a connection gets no new calls. */
const unsentBytesMax = 256 * mebibyte
const closeWithinMs = 3_000

function ignore(): void {}

/** gRPC over HTTP/2, on connections that are accepted and secured elsewhere. */
export class GrpcServer {
  readonly #options: GrpcServerOptions
  readonly #host: CallHost
  readonly #routes: ReadonlyMap<string, GrpcRoute>
  readonly #connections = new Map<Duplex, Http2Connection>()
  readonly #endless = new Set<GrpcCall>()
  #closed: Promise<void> | undefined

  constructor(options: GrpcServerOptions) {
    this.#options = options
    this.#host = { world: options.world, messageBytesMax: options.messageBytesMax, roomBytes: unreadBytesMax }
    this.#routes = new Map(options.routes.map((route) => [route.path, route]))
  }

  accept(socket: Duplex, origin: CallerOrigin): void {
    if (this.#closed !== undefined || socket.destroyed) {
      socket.destroy()
      return
    }
    const connection = new Http2Connection(socket, {
      world: this.#options.world,
      streamsMax: callsPerConnectionMax,
      unsentBytesMax,
      serve: (stream, done) => {
        const { headers } = stream
        const isCall =
          headers.get(':method') === 'POST' && headers.get('content-type')?.startsWith('application/grpc')
        void (isCall ? this.#serve(stream, origin, done) : this.#servePlain(stream).finally(done))
      },
    })
    this.#connections.set(socket, connection)
    socket.on('close', () => this.#connections.delete(socket))
  }

  /** Tells clients to go elsewhere, and lets the calls under way finish. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#drain()
    return this.#closed
  }

  async #drain(): Promise<void> {
    const sockets = [...this.#connections.keys()]
    const closed = sockets.map((socket) => new Promise((resolve) => socket.once('close', resolve)))
    for (const connection of this.#connections.values()) connection.close()
    for (const call of this.#endless) call.fail(this.#options.closing)
    await settledWithin(this.#options.world, Promise.all(closed), closeWithinMs)
    for (const connection of this.#connections.values()) connection.destroy()
  }

  async #servePlain(stream: Http2Stream): Promise<void> {
    const isWhole = await new Promise((resolve) => {
      stream.listener = {
        received: ignore,
        drained: ignore,
        inputEnded: () => resolve(true),
        closed: () => resolve(false),
      }
    })
    if (!isWhole) return
    const method = stream.headers.get(':method')
    const { status = 415, body = '' } =
      (await this.#options.answerPlain?.(method, stream.headers.get(':path'))) ?? {}
    stream.respond(encodeHeaders({ ':status': String(status), 'content-type': 'application/json' }))
    if (body !== '' && method !== 'HEAD') stream.write(Buffer.from(body))
    stream.end()
  }

  async #serve(stream: Http2Stream, origin: CallerOrigin, done: () => void): Promise<void> {
    const call = new GrpcCall(this.#host, stream, origin)
    const path = stream.headers.get(':path') ?? ''
    const route = this.#routes.get(path)
    const startedMs = this.#options.world.clock.monotonicMs()
    try {
      if (route === undefined) throw new GrpcError('unimplemented', `unknown method ${path}`)
      call.keepDeadline()
      if (route.isEndless) this.#endless.add(call)
      call.finish(await route.serve(call))
    } catch (error) {
      if (!call.isEnded) call.fail(this.#options.statusOf(error))
    } finally {
      done()
      if (route?.isEndless) this.#endless.delete(call)
      if (route !== undefined) this.#options.answered(route.path, call.outcome, startedMs)
    }
  }
}
