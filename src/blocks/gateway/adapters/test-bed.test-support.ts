import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import {
  type AddressInfo,
  connect,
  createServer as createTcpServer,
  type Server as TcpServer,
  type Socket,
} from 'node:net'
import { onTestFinished } from 'vitest'
import { refusal } from '../../../core/contracts/errors.ts'
import type {
  AttemptFailure,
  HttpProxyOptions,
  HttpProxyServer,
  ProxyExchange,
  ProxyHandler,
  ProxyRequest,
  ProxyStep,
} from '../../../core/contracts/http.ts'
import { NodeHttpProxyHost } from './http-proxy.ts'

/** Runs when the current test has ended, the last first. */
export function cleanUp(action: () => unknown): void {
  onTestFinished(async () => void (await action()))
}

/** Tries the given addresses in turn, then refuses; writes down all that it is told. */
export class ScriptedHandler implements ProxyHandler {
  readonly calls: string[] = []
  readonly requests: ProxyRequest[] = []
  readonly failures: AttemptFailure[] = []
  readonly ended = Promise.withResolvers<void>()
  readonly #addresses: readonly string[]

  constructor(...addresses: string[]) {
    this.#addresses = addresses
  }

  begin(request: ProxyRequest): ProxyExchange {
    this.requests.push(request)
    let attempt = 0
    return {
      next: (): ProxyStep => {
        const address = this.#addresses[attempt++]
        this.calls.push(`next ${attempt}`)
        if (address === undefined) {
          const error = refusal('unavailable', 'nobody left')
          return { kind: 'refuse', status: 503, error, replyHeaders: { 'retry-after': '1' } }
        }
        const requestHeaders = { 'x-forwarded-for': '9.9.9.9', 'x-secret': undefined }
        return { kind: 'forward', address, requestHeaders, replyHeaders: { 'x-althing-node': `n${attempt}` } }
      },
      failed: (failure): void => {
        this.failures.push(failure)
        this.calls.push(`failed ${failure.phase} ${failure.kind} ${failure.canReplay}`)
      },
      answered: (status): void => void this.calls.push(`answered ${status}`),
      ended: (end): void => {
        this.calls.push(`ended ${end}`)
        this.ended.resolve()
      },
    }
  }
}

export async function listening(server: Server | TcpServer): Promise<string> {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  cleanUp(() => {
    if ('closeAllConnections' in server) server.closeAllConnections()
    server.close()
  })
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

export async function upstream(
  listener: (request: IncomingMessage, response: ServerResponse) => void,
): Promise<string> {
  return listening(createServer(listener))
}

/** Answers each connection as told, without knowing HTTP. */
export async function rawUpstream(onConnection: (socket: Socket) => void): Promise<string> {
  const sockets = new Set<Socket>()
  cleanUp(() => sockets.forEach((socket) => socket.destroy()))
  return listening(
    createTcpServer((socket) => {
      sockets.add(socket)
      socket.on('error', () => {})
      onConnection(socket)
    }),
  )
}

export async function proxyTo(
  handler: ProxyHandler,
  options: Partial<HttpProxyOptions> = {},
): Promise<HttpProxyServer> {
  const proxy = await new NodeHttpProxyHost().listen({ address: '127.0.0.1:0', ...options }, handler)
  cleanUp(() => proxy.close())
  return proxy
}

/** The near end of a connection: nobody listens there, and nobody else is given it, as could happen to a port that is let go. */
export async function deadAddress(): Promise<string> {
  const server = createTcpServer()
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const held = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [far] = (await once(server, 'connection')) as [Socket]
  cleanUp(() => {
    held.destroy()
    far.destroy()
    server.close()
  })
  return `127.0.0.1:${held.localPort}`
}

/** Sends bytes as they are; resolves with all that comes back until the other side closes. */
export async function exchangeBytes(address: string, ...parts: (string | Buffer)[]): Promise<string> {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1')
  cleanUp(() => socket.destroy())
  let received = ''
  socket.on('data', (chunk) => {
    received += chunk.toString('latin1')
  })
  socket.on('error', () => {})
  for (const part of parts) socket.write(typeof part === 'string' ? Buffer.from(part, 'latin1') : part)
  await once(socket, 'close')
  return received
}

export function echo(request: IncomingMessage, response: ServerResponse): void {
  const chunks: Buffer[] = []
  request.on('error', () => {})
  request.on('data', (chunk: Buffer) => chunks.push(chunk))
  response.setHeader('set-cookie', ['a=1', 'b=2'])
  request.on('end', () => response.end(Buffer.concat(chunks)))
}

export const opaque = (bytes: number): Buffer =>
  Buffer.from(Array.from({ length: bytes }, (_, i) => (i * 31) % 251))
