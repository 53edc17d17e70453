// A gRPC server over HTTP/2. Its connections are accepted and secured elsewhere.
import type { Duplex } from 'node:stream'
import type { CallerOrigin } from '../../../cluster/access/access-control.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { type CallForm, GrpcForm } from './call-form.ts'
import { type CallHost, type CallInput, GrpcCall } from './grpc-call.ts'
import { GrpcError } from './grpc-error.ts'
import { Http2Connection } from './http2/http2-connection.ts'
import type { Http2Stream } from './http2/http2-stream.ts'

export interface GrpcRoute {
  /** `/package.Service/Method`. */
  readonly path: string
  /** True if a call may go on for ever, so that a closing server ends it at once. */
  readonly isEndless: boolean
  /** Resolves with the last message, if there is one. */
  serve(call: GrpcCall): Promise<Uint8Array | undefined>
}

export interface GrpcServerOptions {
  readonly world: World
  readonly routes: readonly GrpcRoute[]
  readonly messageBytesMax: number
  /** Returns the status for an error that a route has thrown. */
  statusOf(error: unknown): GrpcError
  /** Called when a route's call is over. `outcome` is `ok` or a code of gRPC. */
  answered(path: string, outcome: string, startedMs: number): void
  /** The status of calls that are ended because the server closes. */
  readonly closing: GrpcError
  /** Answers a request that is not a gRPC call. Never rejects. */
  servePlain(stream: Http2Stream, origin: CallerOrigin): Promise<void>
}

const mebibyte = 1024 * 1024
const maxCallsPerConnection = 10_000
const maxUnreadBytes = 256 * mebibyte
/** Past this many bytes of unsent replies, a connection gets no new calls. */
const maxUnsentBytes = 256 * mebibyte
const closeWithinMs = 3_000

export class GrpcServer {
  readonly messageBytesMax: number
  readonly #options: GrpcServerOptions
  readonly #host: CallHost
  readonly #routes: ReadonlyMap<string, GrpcRoute>
  readonly #connections = new Map<Duplex, Http2Connection>()
  readonly #endlessCalls = new Set<GrpcCall>()
  #closed: Promise<void> | undefined

  constructor(options: GrpcServerOptions) {
    this.#options = options
    this.#host = { world: options.world, roomBytes: maxUnreadBytes }
    this.messageBytesMax = options.messageBytesMax
    this.#routes = new Map(options.routes.map((route) => [route.path, route]))
  }

  accept(socket: Duplex, origin: CallerOrigin): void {
    if (this.#closed !== undefined || socket.destroyed) return void socket.destroy()
    const connection = new Http2Connection(socket, {
      world: this.#options.world,
      maxStreams: maxCallsPerConnection,
      maxUnsentBytes,
      serve: (stream, done) => {
        const { headers } = stream
        const isCall =
          headers.get(':method') === 'POST' && headers.get('content-type')?.startsWith('application/grpc')
        if (!isCall) return void this.#options.servePlain(stream, origin).finally(done)
        const form = new GrpcForm(stream, this.messageBytesMax)
        void this.run(headers.get(':path') ?? '', stream, origin, form, done)
      },
    })
    this.#connections.set(socket, connection)
    socket.on('close', () => this.#connections.delete(socket))
  }

  /** Tells clients to go elsewhere, and lets the calls in flight finish. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#drain()
    return this.#closed
  }

  async #drain(): Promise<void> {
    const sockets = [...this.#connections.keys()]
    const closed = sockets.map((socket) => new Promise((resolve) => socket.once('close', resolve)))
    for (const connection of this.#connections.values()) connection.close()
    for (const call of this.#endlessCalls) call.fail(this.#options.closing)
    await settledWithin(this.#options.world, Promise.all(closed), closeWithinMs)
    for (const connection of this.#connections.values()) connection.destroy()
  }

  /** Serves one call, over HTTP/2 or the JSON gateway. Never rejects. */
  async run(
    path: string,
    input: CallInput,
    origin: CallerOrigin,
    form: CallForm,
    done?: () => void,
  ): Promise<void> {
    const call = new GrpcCall(this.#host, input, origin, form)
    const route = this.#routes.get(path)
    const startedMs = this.#options.world.clock.monotonicMs()
    try {
      if (route === undefined) throw new GrpcError('unimplemented', `unknown method ${path}`)
      if (route.isEndless && this.#closed !== undefined) throw this.#options.closing
      call.startDeadline()
      if (route.isEndless) this.#endlessCalls.add(call)
      call.finish(await route.serve(call))
    } catch (error) {
      if (!call.isEnded) call.fail(this.#options.statusOf(error))
    } finally {
      done?.()
      if (route?.isEndless) this.#endlessCalls.delete(call)
      if (route !== undefined) this.#options.answered(route.path, call.outcome, startedMs)
    }
  }
}
