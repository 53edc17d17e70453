import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import {
  type AddressInfo,
  connect,
  createServer as createTcpServer,
  type Server,
  type Socket,
} from 'node:net'
import { connect as connectHttp2 } from 'node:http2'
import { connect as connectTls } from 'node:tls'
import { testTls } from '../../world/certificates.test-support.ts'
import { answerTo, type Http2Answer, type Http2Case } from './http2-case.test-support.ts'
import type { Timer, Timers } from '../../core/contracts/world.ts'
import { NodeHttpProxyHost } from './adapters/http-proxy.ts'
import { NodeLogger } from '../../world/logger.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { createGateway, type Gateway } from './gateway.ts'
import { GivenLiveSet } from './balancing/given-live-set.test-support.ts'
import { instanceOf } from './sim/instance-of.ts'

/** A request as an instance received it. Bytes outside ASCII stand as Latin-1. */
export interface SeenRequest {
  readonly method: string
  readonly target: string
  readonly fields: IncomingMessage['headers']
  readonly body: string
  readonly trailers: IncomingMessage['trailers']
}

/** A client whose bytes are its own. */
export class RawClient {
  /** All that came, as Latin-1. */
  received = ''
  readonly closed: Promise<unknown>
  readonly #socket: Socket

  constructor(socket: Socket) {
    this.#socket = socket
    this.closed = once(socket, 'close')
    socket.on('error', () => {})
    socket.on('data', (chunk) => {
      this.received += chunk.toString('latin1')
    })
  }

  write(bytes: string): void {
    this.#socket.write(bytes, 'latin1')
  }

  async until(text: string): Promise<void> {
    while (!this.received.includes(text)) await once(this.#socket, 'data')
  }
}

/** Time that passes only when it is told to. */
export class HandTimers implements Timers {
  #nowMs = 0
  readonly #pending = new Set<{ readonly dueMs: number; readonly callback: () => void }>()

  after(delayMs: number, callback: () => void): Timer {
    const timer = { dueMs: this.#nowMs + delayMs, callback }
    this.#pending.add(timer)
    return { cancel: () => void this.#pending.delete(timer) }
  }

  immediate(callback: () => void): void {
    setImmediate(callback)
  }

  pass(ms: number): void {
    this.#nowMs += ms
    for (const timer of this.#pending) {
      if (timer.dueMs > this.#nowMs) continue
      this.#pending.delete(timer)
      timer.callback()
    }
  }
}

/** Gateways before servers of this process, and clients that write what they like. */
export class GatewayTestBed {
  readonly #cleanups: (() => unknown)[] = []
  readonly #isSecure: boolean

  constructor(isSecure = false) {
    this.#isSecure = isSecure
  }

  async close(): Promise<void> {
    for (const cleanup of this.#cleanups.splice(0).reverse()) await cleanup()
  }

  /** Before an instance that writes down what it receives, and answers with method and target. */
  async recorder(): Promise<{ gateway: Gateway; requests: SeenRequest[] }> {
    const requests: SeenRequest[] = []
    const server = createServer({ maxHeaderSize: 1 << 20 }, (request, response) => {
      const chunks: Buffer[] = []
      request.on('data', (chunk: Buffer) => chunks.push(chunk))
      request.on('end', () => {
        const { method = '', url = '', headers, trailers } = request
        requests.push({
          method,
          target: url,
          fields: headers,
          trailers,
          body: Buffer.concat(chunks).toString('latin1'),
        })
        response.end(`${method} ${url}`)
      })
    })
    server.maxHeadersCount = 0
    return { gateway: await this.gatewayBefore(server), requests }
  }

  /** Before an instance that answers the head of each request with bytes of its own. */
  async before(answer: (socket: Socket, head: string) => void): Promise<Gateway> {
    const sockets = new Set<Socket>()
    this.#cleanups.push(() => sockets.forEach((socket) => socket.destroy()))
    const server = createTcpServer((socket) => {
      sockets.add(socket)
      let head = ''
      socket.on('error', () => {})
      socket.on('data', (chunk) => {
        const isInBody = head.includes('\r\n\r\n') && !/^[A-Z]+ \S+ HTTP/.test(chunk.toString('latin1'))
        if (isInBody) return
        head = (head.includes('\r\n\r\n') ? '' : head) + chunk.toString('latin1')
        if (head.includes('\r\n\r\n')) answer(socket, head)
      })
    })
    return this.gatewayBefore(server)
  }

  async client(gateway: Gateway): Promise<RawClient> {
    const target = { port: Number(gateway.address.split(':')[1]), host: '127.0.0.1' }
    const socket = this.#isSecure ? connectTls({ ...target, ca: testTls().ca }) : connect(target)
    this.#cleanups.push(() => socket.destroy())
    const client = new RawClient(socket)
    await once(socket, this.#isSecure ? 'secureConnect' : 'connect')
    return client
  }

  /** Sends bytes; resolves with all that came back once the gateway has closed. */
  async exchange(gateway: Gateway, bytes: string): Promise<string> {
    const client = await this.client(gateway)
    client.write(bytes)
    await client.closed
    return client.received
  }

  /** The same request by HTTP/2. */
  async exchangeHttp2(gateway: Gateway, request: Http2Case): Promise<Http2Answer> {
    const session = connectHttp2(`https://${gateway.address}`, {
      ca: testTls().ca,
      maxHeaderListPairs: 10_000,
      settings: { maxHeaderListSize: 1 << 20 },
    })
    this.#cleanups.push(() => session.destroy())
    return answerTo(session, request)
  }

  /** Before a server that does not listen yet. */
  async gatewayBefore(server: Server, host = new NodeHttpProxyHost()): Promise<Gateway> {
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    this.#cleanups.push(() => server.close())
    const liveSet = new GivenLiveSet()
    liveSet.set([instanceOf('a', { address: `127.0.0.1:${(server.address() as AddressInfo).port}` })])
    const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
    const gateway = await createGateway(
      { world, http: host, directory: { watch: () => liveSet } },
      {
        service: 'shop',
        listen: '127.0.0.1:0',
        ...(this.#isSecure ? { tls: testTls().tls } : {}),
      },
    )
    this.#cleanups.push(() => gateway.close())
    return gateway
  }
}
