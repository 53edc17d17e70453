// Serves what is not gRPC on etcd's client port: the health probes, and the v3 API as JSON, which it passes to the
// gRPC handlers. It tells HTTP/1.1 from HTTP/2 by a connection's first bytes.
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { CallerOrigin } from '../../../cluster/access/access-control.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { EndpointHost } from '../../endpoints/endpoint-host.ts'
import { GrpcError } from '../grpc/grpc-error.ts'
import type { GrpcServer } from '../grpc/grpc-server.ts'
import { type Exchange, Http1Exchange } from './exchange.ts'
import { probes } from './http-probes.ts'
import { JsonForm, type JsonMethod, refuse } from './json-form.ts'
import { JsonMessage } from './json-message.ts'
import { jsonRoutes, streams } from './json-schema.ts'

/** An HTTP/2 client begins with `PRI`, which is not a method of HTTP/1.1. */
const prefaceStart = 'PRI'
/** The time limit for the headers of a connection's first request. */
const maxOpeningMs = 10_000
const maxPipelined = 100
const closeWithinMs = 3_000
/** The protobuf packages of the services that are not in `etcdserverpb`. */
const packages: Readonly<Record<string, string>> = { Lock: 'v3lockpb', Election: 'v3electionpb' }

export const jsonMethods: ReadonlyMap<string, JsonMethod> = new Map(
  Object.entries(jsonRoutes).map(([path, [method, request, response = 'header:Header']]) => [
    path,
    {
      path: `/${packages[method.slice(0, method.indexOf('/'))] ?? 'etcdserverpb'}.${method}`,
      request: new JsonMessage(request),
      response: new JsonMessage(response),
      takesStream: streams[path] === true,
      givesStream: path in streams,
    },
  ]),
)

interface Http1Connection {
  readonly origin: CallerOrigin
  readonly opening: Timer
  /** The requests that are not fully answered yet. */
  readonly exchanges: Set<Exchange>
}

export class JsonGateway {
  readonly #endpointHost: EndpointHost
  readonly #grpc: GrpcServer
  readonly #http: Server
  readonly #connections = new Map<Socket, Http1Connection>()
  #isClosing = false

  constructor(endpointHost: EndpointHost, grpc: GrpcServer) {
    this.#endpointHost = endpointHost
    this.#grpc = grpc
    // As in etcd, an idle connection stays. Closing it would race with the client's next write.
    this.#http = createServer({ keepAliveTimeout: 0 }, (request, response) =>
      this.#serveHttp1(request, response),
    )
  }

  /** Serves a connection that speaks HTTP/1.1, and hands any other to gRPC with nothing read. */
  accept(socket: Socket, origin: CallerOrigin): void {
    const opening = this.#endpointHost.world.timers.after(maxOpeningMs, () => socket.destroy())
    const exchanges = new Set<Exchange>()
    socket.once('close', () => {
      opening.cancel()
      this.#connections.delete(socket)
      for (const exchange of exchanges) exchange.listener?.closed()
    })
    const sniffProtocol = (): void => {
      const start = socket.read(prefaceStart.length) as Buffer | null
      if (start === null) return
      socket.off('readable', sniffProtocol)
      if (start.length < prefaceStart.length || this.#isClosing) return void socket.destroy()
      socket.unshift(start)
      if (start.toString('latin1') === prefaceStart) {
        opening.cancel()
        this.#grpc.accept(socket, origin)
      } else {
        this.#connections.set(socket, { origin, opening, exchanges })
        this.#http.emit('connection', socket)
      }
    }
    socket.on('readable', sniffProtocol)
  }

  /** Answers one request, with a probe or a method of the API. Never rejects. */
  async serve(exchange: Exchange, origin: CallerOrigin): Promise<void> {
    const [path = '', query] = exchange.url.split('?', 2)
    const probe = probes.get(path)
    const method = jsonMethods.get(/^\/v3(?:beta)?\/(.*)/.exec(path)?.[1] ?? '')
    const verbs = probe === undefined ? ['POST'] : ['GET', 'HEAD']
    const unknownPath = "althing: only etcd's v3 API, /health and /version are served here"
    if ((probe ?? method) === undefined) return refuse(exchange, new GrpcError('notFound', unknownPath))
    if (!verbs.includes(exchange.method))
      return refuse(exchange, new GrpcError('unimplemented', `althing: ${path} takes ${verbs[0]}`), 405)
    if (probe !== undefined)
      return exchange.answer(...(await probe(this.#endpointHost, new URLSearchParams(query))))
    // Any web site could post to this machine. Browsers send the page's origin, and other clients send none.
    if (exchange.headers.get('origin') !== undefined)
      return refuse(
        exchange,
        new GrpcError('permissionDenied', 'althing: web pages may not call the etcd API'),
      )
    if (method === undefined) return
    const form = new JsonForm(exchange, method, this.#grpc.messageBytesMax)
    await this.#grpc.run(method.path, exchange, origin, form)
  }

  /** Ends each connection of HTTP/1.1 once its requests are answered. */
  async close(): Promise<void> {
    this.#isClosing = true
    const closed = [...this.#connections].map(([socket, { exchanges }]) => {
      if (exchanges.size === 0) socket.destroySoon()
      return new Promise((resolve) => socket.once('close', resolve))
    })
    await settledWithin(this.#endpointHost.world, Promise.all(closed), closeWithinMs)
  }

  #serveHttp1(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request
    const connection = this.#connections.get(socket)
    if (connection === undefined || connection.exchanges.size >= maxPipelined) return void socket.destroy()
    const { origin, opening, exchanges } = connection
    const exchange = new Http1Exchange(request, response)
    opening.cancel()
    exchanges.add(exchange)
    response.once('finish', () => {
      exchanges.delete(exchange)
      if (this.#isClosing) socket.destroySoon()
    })
    void this.serve(exchange, origin)
  }
}
