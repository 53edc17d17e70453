import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { Agent, type Dispatcher, request } from 'undici'
import type { HttpProxyOptions, HttpProxyServer, ProxyHandler } from '../../../core/contracts/http.ts'
import { hasOpenssl, testTls } from '../../../world/certificates.test-support.ts'
import { cleanUp, proxyTo } from './test-bed.test-support.ts'

type SendOptions = Omit<Parameters<typeof request>[1] & object, 'dispatcher'>

/** A way from a client to the proxy: the same cases run over each. */
export class Wire {
  readonly name: string
  readonly isSecure: boolean
  readonly isHttp2: boolean
  /** The proxy leaves requests with this field to the server of Node.js, and does not pass it on. */
  readonly #extra: Readonly<Record<string, string>>

  constructor(
    name: string,
    isSecure: boolean,
    isHttp2: boolean,
    extra: Readonly<Record<string, string>> = {},
  ) {
    this.name = name
    this.isSecure = isSecure
    this.isHttp2 = isHttp2
    this.#extra = extra
  }

  proxyTo(handler: ProxyHandler, options: Partial<HttpProxyOptions> = {}): Promise<HttpProxyServer> {
    return proxyTo(handler, this.isSecure ? { ...options, tls: testTls().tls } : options)
  }

  /** A new client each time; its connection stays open until the end of the test. */
  send(
    proxy: HttpProxyServer,
    path: string,
    options: SendOptions = {},
  ): Promise<Dispatcher.ResponseData<unknown>> {
    const connectOptions = this.isSecure ? { connect: { ca: testTls().ca } } : {}
    const dispatcher = new Agent({ allowH2: this.isHttp2, ...connectOptions })
    cleanUp(() => dispatcher.destroy())
    return request(`${this.isSecure ? 'https' : 'http'}://${proxy.address}${path}`, {
      ...options,
      headers: { ...options.headers, ...this.#extra } as Record<string, string>,
      dispatcher,
    })
  }

  /** Sends bytes of HTTP/1.1 as they are; resolves with all that comes back until the other side closes. */
  async exchangeBytes({ address }: HttpProxyServer, ...parts: (string | Buffer)[]): Promise<string> {
    const port = Number(address.split(':')[1])
    const socket = this.isSecure
      ? connectTls({ port, host: '127.0.0.1', ca: testTls().ca })
      : connect(port, '127.0.0.1')
    cleanUp(() => socket.destroy())
    let received = ''
    socket.on('data', (chunk: Buffer) => {
      received += chunk.toString('latin1')
    })
    socket.on('error', () => {})
    const lines = Object.entries(this.#extra).map(([name, value]) => `${name}: ${value}\r\n`)
    for (const [i, part] of parts.entries()) {
      const text = typeof part === 'string' ? part : part.toString('latin1')
      const whole = i === 0 ? text.replace('HTTP/1.1\r\n', `HTTP/1.1\r\n${lines.join('')}`) : text
      socket.write(whole, 'latin1')
    }
    await once(socket, 'close')
    return received
  }
}

const plain = new Wire('HTTP/1.1', false, false)
const byNode = new Wire('HTTP/1.1 by the server of Node.js', false, false, { te: 'trailers' })
const secure = new Wire('HTTP/1.1 over TLS', true, false)
const http2 = new Wire('HTTP/2', true, true)

/** Without openssl there is no certificate: then only the plain one. */
export const wires: readonly Wire[] = hasOpenssl ? [plain, byNode, secure, http2] : [plain, byNode]
export const http1Wires: readonly Wire[] = wires.filter((wire) => !wire.isHttp2)
