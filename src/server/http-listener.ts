import { createServer, type RequestListener, type Server, type ServerOptions } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { getRequestListener } from '@hono/node-server'
import { formatAddress, parseAddress } from '../core/contracts/address.ts'
import type { Logger } from '../core/contracts/world.ts'
import { listenOn, sharedPort } from '../world/listen-options.ts'
import { ServerCertificate } from './server-certificate.ts'

export interface HttpListenerOptions {
  readonly server?: ServerOptions
  /** Connections beyond this number are closed at once. Default: no limit. */
  readonly connectionsMax?: number
  /** Serves HTTPS with these files; they are read again when they have changed. */
  readonly tls?: HttpTls
  readonly logger?: Logger
  /** The handler answers `Expect: 100-continue` itself, so it can refuse a body before it is sent. */
  readonly asksForBodies?: boolean
}

export interface HttpTls {
  /** The path of a PEM file, like `keyFile`. */
  readonly certFile: string
  readonly keyFile: string
}

/** A small HTTP server for one app, on one address. */
export class HttpListener {
  /** `host:port` as bound. */
  readonly address: string
  readonly #server: Server

  /** Serves a Fetch handler. Rejects with `unavailable` if the address is taken. */
  static async start(
    fetch: (request: Request) => Response | Promise<Response>,
    address: string,
    options: HttpListenerOptions = {},
  ): Promise<HttpListener> {
    const { host } = parseAddress(address, 'listen')
    const listener = getRequestListener(fetch, { hostname: host })
    return await HttpListener.serve((request, response) => void listener(request, response), address, options)
  }

  /** Like {@link start}, for a handler that needs Node's raw request. */
  static async serve(
    handler: RequestListener,
    address: string,
    options: HttpListenerOptions,
  ): Promise<HttpListener> {
    const { host, port } = parseAddress(address, 'listen')
    const { tls, logger = silent } = options
    const server: Server =
      tls === undefined
        ? createServer(options.server ?? {}, handler)
        : new ServerCertificate('the HTTP address', tls, logger).serve((pems) =>
            createHttpsServer({ ...options.server, ...pems }, handler),
          )
    if (options.asksForBodies === true) server.on('checkContinue', handler)
    if (options.connectionsMax !== undefined) server.maxConnections = options.connectionsMax
    // With the default backlog of 511, a burst of connections loses packets and waits a second for each.
    const bound = await listenOn(server, { ...sharedPort(host, port), backlog: 4_096 })
    return new HttpListener(server, formatAddress(host, bound.port))
  }

  private constructor(server: Server, address: string) {
    this.#server = server
    this.address = address
  }

  /** Stops listening, and destroys the open connections. Idempotent. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve())
      this.#server.closeAllConnections()
    })
  }
}

const silent: Logger = { log: () => {} }
