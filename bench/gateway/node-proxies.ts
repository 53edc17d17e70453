import { createServer, type IncomingMessage, Agent, type Server, type ServerResponse } from 'node:http'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { Pool } from 'undici'
import { createGateway } from '../../src/blocks/gateway/gateway.ts'
import { GivenLiveSet } from '../../src/blocks/gateway/balancing/given-live-set.test-support.ts'
import { instanceOf } from '../../src/blocks/gateway/sim/instance-of.ts'
import { NodeHttpProxyHost } from '../../src/blocks/gateway/adapters/http-proxy.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'

/** Listens before the upstreams, to which it sends requests in turn; resolves with its address. */
type StartProxy = (upstreams: readonly string[]) => Promise<string>

const load = createRequire(import.meta.url)
const maxConnections = 256

export const nodeProxies = {
  /** With its defaults: consistent hashing, sessions, retries, ejection, metrics and recent routes. */
  althing: async (upstreams) => {
    const liveSet = new GivenLiveSet()
    liveSet.set(upstreams.map((address, i) => instanceOf(`n${i}`, { address })))
    const gateway = await createGateway(
      {
        world: createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') }),
        http: new NodeHttpProxyHost(),
        directory: { watch: () => liveSet },
      },
      { service: 'shop', listen: '127.0.0.1:0' },
    )
    return gateway.address
  },
  'http-proxy': (upstreams) => {
    const { createProxyServer } = load('http-proxy') as HttpProxyPackage
    const agent = new Agent({ keepAlive: true, maxSockets: maxConnections })
    const next = inTurn(upstreams.map((address) => createProxyServer({ target: `http://${address}`, agent })))
    const server = createServer((request, response) => next().web(request, response, fail(response)))
    server.on('upgrade', (request, socket, head) => next().ws(request, socket, head, () => socket.destroy()))
    return listen(server)
  },
  'fast-proxy': (upstreams) => {
    const fastProxy = load('fast-proxy') as FastProxyPackage
    const undici = { connections: maxConnections, pipelining: 1 }
    const next = inTurn(upstreams.map((address) => fastProxy({ base: `http://${address}`, undici })))
    return listen(
      createServer((request, response) => next().proxy(request, response, request.url as string, {})),
    )
  },
  '@fastify/http-proxy': async (upstreams) => {
    const { default: fastify } = await import('fastify')
    const { default: httpProxy } = await import('@fastify/http-proxy')
    const next = inTurn(upstreams.map((address) => `http://${address}`))
    const app = fastify()
    await app.register(httpProxy, {
      upstream: '',
      undici: { connections: maxConnections, pipelining: 1 },
      replyOptions: { getUpstream: next },
    })
    return (await app.listen({ host: '127.0.0.1', port: 0 })).replace('http://', '')
  },
  /** What one would write oneself in a few lines: no field is looked at. */
  undici: (upstreams) => {
    const next = inTurn(
      upstreams.map((address) => new Pool(`http://${address}`, { connections: maxConnections })),
    )
    return listen(
      createServer((request, response) => {
        const { method = 'GET', url = '/', headers } = request
        const { connection: _, ...passedOn } = headers
        const hasBody = headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined
        const options = { method, path: url, headers: passedOn, body: hasBody ? request : null }
        next()
          .stream({ ...options, opaque: response }, ({ statusCode, headers: fields, opaque }) =>
            (opaque as ServerResponse).writeHead(statusCode, fields),
          )
          .catch(fail(response))
      }),
    )
  },
} as const satisfies Readonly<Record<string, StartProxy>>

export type NodeProxyName = keyof typeof nodeProxies

interface HttpProxyPackage {
  createProxyServer(options: { readonly target: string; readonly agent: Agent }): {
    web(request: IncomingMessage, response: ServerResponse, onError: () => void): void
    ws(request: IncomingMessage, socket: Duplex, head: Buffer, onError: () => void): void
  }
}

type FastProxyPackage = (options: { readonly base: string; readonly undici: object }) => {
  proxy(request: IncomingMessage, response: ServerResponse, url: string, options: object): void
}

function inTurn<T>(all: readonly T[]): () => T {
  let turn = 0
  return () => all[turn++ % all.length] as T
}

function fail(response: ServerResponse): () => void {
  return () => {
    if (response.headersSent) response.destroy()
    else response.writeHead(502).end()
  }
}

function listen(server: Server): Promise<string> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ host: '127.0.0.1', port: 0, backlog: 4_096 }, () =>
      resolve(`127.0.0.1:${(server.address() as AddressInfo).port}`),
    )
  })
}
