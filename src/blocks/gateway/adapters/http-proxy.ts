import { Server as NetServer } from 'node:net'
import { withDefaults } from '../../../core/base/with-defaults.ts'
import { formatAddress, parseAddress } from '../../../core/contracts/address.ts'
import type {
  HttpProxyHost,
  HttpProxyOptions,
  HttpProxyServer,
  ProxyHandler,
} from '../../../core/contracts/http.ts'
import type { Logger, Timers } from '../../../core/contracts/world.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { NodeClock } from '../../../world/clock.ts'
import { Exchanges } from './exchanges.ts'
import { Http1Clients } from './http1.ts'
import { Http2Clients } from './http2.ts'
import { InstanceConnections } from './instances.ts'
import { NodeLogger } from '../../../world/logger.ts'
import { ServerCertificates } from './server-certificates.ts'
import { listenOn, sharedPort } from '../../../world/listen-options.ts'
import { NodeTimers } from '../../../world/timers.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'

export const httpProxyDefaults = {
  maxRequestBodyBytes: 16 * 1024 * 1024,
  maxReplayBytes: 64 * 1024,
  maxClientConnections: 65_536,
  // Each event stream and long poll holds a connection, so this exceeds the gateway's limit of requests per instance.
  maxInstanceConnections: 4_096,
  connectTimeout: '2s',
  replyTimeout: '30s',
  bodyTimeout: '5m',
  requestTimeout: '1m',
} as const

type Bounds = ReturnType<typeof boundsOf>

const maxReplyHeadBytes = 256 * 1024
/** While draining, how long to wait for a request that may already be on its way over a keep-alive connection. */
const quietMs = 1_000

/** The gateway's HTTP and WebSocket transport on Node.js. Pass it to `createGateway` as `http`. */
export class NodeHttpProxyHost implements HttpProxyHost {
  readonly #timers: Timers
  readonly #logger: Logger

  constructor(timers: Timers = new NodeTimers(new NodeClock()), logger: Logger = new NodeLogger()) {
    this.#timers = timers
    this.#logger = logger
  }

  /** Starts an HTTP proxy server whose requests are routed by `handler`. */
  async listen(options: HttpProxyOptions, handler: ProxyHandler): Promise<HttpProxyServer> {
    const { address, tls, ...limits } = options
    const { host, port } = parseAddress(address, 'listen')
    const bounds = boundsOf(limits)
    const certificates = tls === undefined ? undefined : new ServerCertificates(tls, this.#logger)
    const server = new NodeHttpProxyServer(bounds, handler, this.#timers, certificates)
    await server.listen(host, port)
    return server
  }
}

/** Validates the limits and applies their defaults. Throws `invalid-argument`. */
function boundsOf(given: Omit<HttpProxyOptions, 'address' | 'tls'>) {
  assertKnownOptions(given, Object.keys(httpProxyDefaults))
  const limits = withDefaults(httpProxyDefaults, given)
  const { connectTimeout, replyTimeout, bodyTimeout, requestTimeout, ...sizes } = limits
  for (const [name, size] of Object.entries(sizes))
    if (!(size >= 0)) throw invalidArgument(`limits.${name}`, size, 'a number, 0 or more')
  return {
    ...sizes,
    connectTimeoutMs: timeoutMs('connectTimeout', connectTimeout),
    replyTimeoutMs: timeoutMs('replyTimeout', replyTimeout),
    bodyTimeoutMs: timeoutMs('bodyTimeout', bodyTimeout),
    requestTimeoutMs: timeoutMs('requestTimeout', requestTimeout),
  }
}

function timeoutMs(name: string, given: Duration): number {
  return given === Infinity ? given : Math.ceil(durationArgument(`limits.${name}`, given))
}

/** A listening proxy: its clients of both HTTP versions, the requests in flight, and their graceful shutdown. */
class NodeHttpProxyServer implements HttpProxyServer {
  readonly #exchanges: Exchanges
  readonly #http1: Http1Clients
  readonly #http2: Http2Clients
  #address = ''
  #isDraining = false
  #drained: Promise<void> | undefined

  constructor(
    bounds: Bounds,
    handler: ProxyHandler,
    timers: Timers,
    certificates: ServerCertificates | undefined,
  ) {
    const context = {
      bounds: { ...bounds, maxReplyHeadBytes },
      timers,
      instances: new InstanceConnections(bounds.maxInstanceConnections, maxReplyHeadBytes),
      isDraining: () => this.#isDraining,
    }
    this.#exchanges = new Exchanges(context, handler)
    this.#http2 = new Http2Clients(this.#exchanges)
    this.#http1 = new Http1Clients(bounds, this.#exchanges, certificates, (socket) =>
      this.#http2.accept(socket),
    )
  }

  get address(): string {
    return this.#address
  }

  async listen(host: string, port: number): Promise<void> {
    const bound = await listenOn(this.#http1.server, { ...sharedPort(host, port), backlog: 4_096 })
    this.#address = formatAddress(bound.address, bound.port)
  }

  retain(addresses: ReadonlySet<string>): void {
    this.#exchanges.context.instances.retain(addresses)
  }

  drain(withinMs: number, idleMs?: number): Promise<void> {
    this.#drained ??= this.#drain(withinMs, idleMs)
    return this.#drained
  }

  async close(): Promise<void> {
    const drained = this.drain(0)
    this.#cut()
    await drained
  }

  /** Stops listening, closes idle connections once traffic is quiet, and cuts the rest after `withinMs`. */
  async #drain(withinMs: number, idleMs: number | undefined): Promise<void> {
    this.#isDraining = true
    const sweeps = idleMs === undefined ? undefined : this.#exchanges.cutIdleFeeds(idleMs)
    const { server } = this.#http1
    if (withinMs > 0) await acceptWaiting(server)
    // The HTTP server's own `close` would cut idle connections at once.
    const closed = new Promise<void>((resolve) => NetServer.prototype.close.call(server, () => resolve()))
    this.#http2.goAway()
    let timer: NodeJS.Timeout | undefined
    const deadline = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, withinMs)
    })
    await Promise.race([closed, deadline, this.#quiet()])
    this.#http1.closeIdle()
    this.#http2.closeIdle()
    await Promise.race([closed, deadline])
    clearTimeout(timer)
    sweeps?.cancel()
    this.#cut()
    await Promise.all([closed, this.#exchanges.idle()])
    server.close()
    this.#exchanges.context.instances.close()
  }

  /** Resolves once no request is in flight, and none has arrived for `quietMs`. */
  async #quiet(): Promise<void> {
    let begun: number
    do {
      begun = this.#exchanges.begun
      await this.#exchanges.idle()
      await new Promise((resolve) => setTimeout(resolve, quietMs).unref())
    } while (begun !== this.#exchanges.begun || !this.#exchanges.isIdle)
  }

  #cut(): void {
    const cut = (): void => {
      this.#http1.cut()
      this.#http2.cut()
    }
    // With nothing in flight, wait one turn, so that replies already handed to the kernel are still sent.
    if (this.#exchanges.isIdle) setImmediate(cut)
    else {
      this.#exchanges.cut()
      cut()
    }
  }
}

// Resolves once no connection waits to be accepted, since the kernel would reset it when the server closes. Node.js
// accepts one per turn of its loop, so a whole turn without one proves that. The first turn may be partial.
async function acceptWaiting(server: NetServer): Promise<void> {
  const endMs = performance.now() + quietMs
  let quietTurns = 0
  const accepted = (): void => {
    quietTurns = 0
  }
  server.on('connection', accepted)
  while (quietTurns < 2 && performance.now() < endMs) {
    quietTurns += 1
    await new Promise((resolve) => setImmediate(resolve))
  }
  server.off('connection', accepted)
}
