import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { open } from '../althing.ts'
import { NodeHttpProxyHost } from './adapters/http-proxy.ts'
import {
  createGateway,
  type Gateway,
  type GatewayOptions,
  type RoutedGatewayOptions,
  type RuleSource,
} from './gateway.ts'
import type { GatewayRule } from './rules/gateway-rule.ts'
import { gatewayRules } from './rules/gateway-rule-schema.ts'

const cleanups: (() => unknown)[] = []

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
})

type Answer = (request: IncomingMessage, response: ServerResponse) => void

/** A store with an instance of each service, which answers with its name and what it was asked. */
async function bed(services: readonly string[], answer?: Answer) {
  const althing = await open('memory:')
  cleanups.push(() => althing.close())
  for (const service of services) {
    const server = createServer((request, response) => {
      if (answer !== undefined) return answer(request, response)
      response.setHeader('x-powered-by', service)
      response.end(JSON.stringify({ service, url: request.url, headers: request.headers }))
    })
    const sockets = new WebSocketServer({ server })
    sockets.on('connection', (socket) =>
      socket.on('message', (data) => socket.send(`${service}: ${String(data)}`)),
    )
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    cleanups.push(() => {
      sockets.close()
      server.closeAllConnections()
      server.close()
    })
    const { port } = server.address() as AddressInfo
    await althing.discovery.register({ service, id: `${service}-1`, address: `127.0.0.1:${port}` })
  }
  const gatewayWith = async (options: Partial<GatewayOptions & RoutedGatewayOptions>): Promise<Gateway> => {
    const parts = { world: althing.world, http: new NodeHttpProxyHost(), directory: althing.discovery }
    const gateway = await createGateway(parts, { ...options, listen: '127.0.0.1:0' } as GatewayOptions)
    cleanups.push(() => gateway.close())
    return gateway
  }
  return { althing, gatewayWith }
}

interface Reply {
  readonly status: number
  readonly fields: Headers
  readonly body: {
    readonly service: string
    readonly url: string
    readonly headers: Readonly<Record<string, string>>
    readonly error: { readonly code: string; readonly message: string }
  }
}

async function ask(gateway: Gateway, path: string, headers: Record<string, string> = {}): Promise<Reply> {
  const reply = await fetch(`http://${gateway.address}${path}`, { headers })
  return { status: reply.status, fields: reply.headers, body: (await reply.json()) as Reply['body'] }
}

/** Until discovery has told the gateway of an instance of each service. */
async function ready(gateway: Gateway): Promise<Gateway> {
  await expect.poll(() => gateway.services().map(({ instances }) => instances.length)).not.toContain(0)
  return gateway
}

const twoServices: readonly GatewayRule[] = [{ service: 'site' }, { service: 'orders', path: '/orders' }]

test('requests go to the service of the most specific rule, changed as it says', async () => {
  const { gatewayWith } = await bed(['site', 'orders'])
  const own = {
    stripPrefix: true,
    setRequestHeaders: { 'X-Tenant': 'north', cookie: null },
    setReplyHeaders: { 'x-powered-by': null, 'cache-control': 'no-store' },
  }
  const gateway = await ready(
    await gatewayWith({ routes: [{ service: 'site' }, { service: 'orders', path: '/api/orders', ...own }] }),
  )
  expect((await ask(gateway, '/home')).body).toMatchObject({ service: 'site', url: '/home' })
  const { body, fields } = await ask(gateway, '/api//orders/7?x=1', { cookie: 'secret=1' })
  expect(body).toMatchObject({ service: 'orders', url: '/7?x=1', headers: { 'x-tenant': 'north' } })
  expect(body.headers).toMatchObject({ 'x-forwarded-prefix': '/api/orders' })
  expect(body.headers).not.toHaveProperty('cookie')
  expect([fields.get('x-powered-by'), fields.get('cache-control')]).toEqual([null, 'no-store'])
  expect(gateway.services().map(({ service, metrics }) => [service, metrics.requests])).toEqual([
    ['orders', 1],
    ['site', 1],
  ])
  expect(gateway.metrics()).toMatchObject({ requests: 2, replies: { '2xx': 2 } })
})

test('a request for which there is no rule gets 404, and why tells of it', async () => {
  const { gatewayWith } = await bed(['orders'])
  const gateway = await gatewayWith({ routes: [{ service: 'orders', path: '/orders' }] })
  const { status, body, fields } = await ask(gateway, '/cart?secret=1')
  expect({ status, ...body.error }).toMatchObject({ status: 404, code: 'not-found' })
  expect(body.error.message).toBe(`no gateway rule matches ${gateway.address}/cart`)
  const requestId = fields.get('x-request-id') as string
  expect(gateway.why({ requestId })).toMatchObject({
    path: '/cart',
    status: 404,
    refusal: body.error.message,
  })
  expect(gateway.metrics()).toMatchObject({ requests: 1, unrouted: 1 })
  expect(gateway.why({ userId: '42', path: '/cart' })).toMatchObject({ route: { cause: 'no-rule' } })
  expect(gateway.why({ userId: '42', path: '/orders' })).toMatchObject({
    rule: '/orders',
    service: 'orders',
    identity: { key: 'user:42' },
  })
})

test('one id names a request for client, gateway and instance; only a trusted proxy may choose it', async () => {
  const { gatewayWith } = await bed(['site'])
  const open = await ready(await gatewayWith({ service: 'site' }))
  const behind = await ready(await gatewayWith({ service: 'site', trustedProxies: ['127.0.0.1'] }))
  const made = await ask(open, '/', { 'x-request-id': 'mine' })
  const requestId = made.fields.get('x-request-id') as string
  expect(requestId).toMatch(/^[\da-f]{12}-\w+$/)
  expect(made.body.headers['x-request-id']).toBe(requestId)
  expect(open.why({ requestId })).toMatchObject({
    service: 'site',
    status: 200,
    end: 'replied',
    attempts: [{ instanceId: 'site-1', reason: 'balanced' }],
  })
  expect(open.why({ requestId: 'mine' })).toBeUndefined()
  const taken = await ask(behind, '/', { 'x-request-id': 'mine' })
  expect([taken.fields.get('x-request-id'), taken.body.headers['x-request-id']]).toEqual(['mine', 'mine'])
  expect(behind.why({ requestId: 'mine' })).toMatchObject({ requestId: 'mine', status: 200 })
})

test('rules that change cut nothing: requests and WebSockets go on as they began', async () => {
  let release = (): void => {}
  const { gatewayWith } = await bed(['site', 'orders'], (_request, response) => {
    response.write('[')
    release = () => response.end(']')
  })
  const gateway = await ready(await gatewayWith({ routes: twoServices }))
  const socket = new WebSocket(`ws://${gateway.address}/orders/live`)
  cleanups.push(() => socket.terminate())
  await once(socket, 'open')
  const reply = await fetch(`http://${gateway.address}/orders/slow`)
  const slow = gateway.why({ requestId: reply.headers.get('x-request-id') as string })
  expect(slow).toMatchObject({ service: 'orders', status: 200 })
  expect(slow).not.toHaveProperty('end')

  gateway.setRoutes([{ service: 'site' }])
  expect(gateway.services().map(({ service }) => service)).toEqual(['site'])
  expect(gateway.why({ userId: '1', path: '/orders' })).toMatchObject({ service: 'site' })
  socket.send('still there')
  const [data] = await once(socket, 'message')
  expect(String(data)).toBe('orders: still there')
  release()
  expect(await reply.json()).toEqual([])
})

test('services that stay keep their sessions, and wrong rules change nothing', async () => {
  const { gatewayWith } = await bed(['site', 'orders'])
  const gateway = await ready(await gatewayWith({ routes: twoServices }))
  await ask(gateway, '/orders/1', { 'x-user-id': '42' })
  const why = (): unknown => gateway.why({ userId: '42', path: '/orders' }).route
  expect(why()).toMatchObject({ reason: 'session' })
  gateway.setRoutes([{ service: 'orders', path: '/orders', maxRequests: 50 }])
  expect(why()).toMatchObject({ reason: 'session' })
  const wrong: readonly (readonly [string, readonly GatewayRule[]])[] = [
    ['routes[0].service is missing', [{ path: '/' } as unknown as GatewayRule]],
    ['"servce"', [{ service: 'a', servce: 'b' } as GatewayRule]],
    ['maxRequests', [{ service: 'orders', maxRequests: 0 }]],
    [
      'routes[1].balancer',
      [
        { service: 'a', balancer: 'random' },
        { service: 'a', path: '/b', balancer: 'two-choices' },
      ],
    ],
    ['neither is more specific', [{ service: 'a' }, { service: 'b' }]],
  ]
  for (const [message, rules] of wrong) expect(() => gateway.setRoutes(rules)).toThrow(message)
  expect(why()).toMatchObject({ reason: 'session' })
})

test('rules come from the configuration centre, and the last good ones stay', async () => {
  const { althing, gatewayWith } = await bed(['site', 'orders'])
  const { config } = althing
  const reader = config.open('edge', { schema: gatewayRules })
  const gateway = await gatewayWith({ routes: reader })
  expect(await ask(gateway, '/')).toMatchObject({ status: 503, body: { error: { code: 'unavailable' } } })

  const author = 'ada'
  await config.setSchema('edge', gatewayRules, { author })
  await config.set('edge', { routes: twoServices }, { author })
  await expect.poll(() => gateway.services().length).toBe(2)
  await ready(gateway)
  expect((await ask(gateway, '/orders')).body.service).toBe('orders')

  await expect(config.set('edge', { routes: [{ path: '/' }] }, { author })).rejects.toMatchObject({
    code: 'invalid-argument',
  })
  // What JSON Schema cannot say is refused by writers who have the schema itself, and by the gateway.
  const both = { routes: [{ service: 'site' }, { service: 'orders' }] }
  await expect(config.set('edge', both, { author, schema: gatewayRules })).rejects.toThrow('more specific')
  await config.set('edge', both, { author })
  await expect.poll(() => reader.problem?.kind).toBe('schema')
  expect((await ask(gateway, '/orders')).body.service).toBe('orders')

  await config.set('edge', { routes: [{ service: 'site' }] }, { author })
  await expect.poll(async () => (await ask(gateway, '/orders')).body.service).toBe('site')
})

test('a gateway opens with the rules that are still being read', async () => {
  const { gatewayWith } = await bed(['site', 'orders'])
  const read = Promise.withResolvers<void>()
  const subscribe: RuleSource['subscribe'] = (listener) => {
    setImmediate(() => {
      listener({ values: { routes: twoServices } })
      read.resolve()
    })
    return () => {}
  }
  expect((await gatewayWith({ routes: { ready: read.promise, subscribe } })).services()).toHaveLength(2)
})

test('a gateway routes nothing once its rules are removed, but keeps them if the store loses all', async () => {
  const { gatewayWith } = await bed(['site', 'orders'])
  let publish: Parameters<RuleSource['subscribe']>[0] = () => {}
  const subscribe: RuleSource['subscribe'] = (listener) => {
    publish = listener
    return () => {}
  }
  const gateway = await gatewayWith({ routes: { subscribe } })
  const statuses = []
  for (const version of [1, 0, 2]) {
    publish({ version, values: version === 1 ? { routes: twoServices } : {} })
    statuses.push((await ask(gateway, '/orders')).status)
  }
  expect(statuses).toEqual([200, 200, 404])
})

test('one of service and routes is given', async () => {
  const { gatewayWith } = await bed([])
  await expect(gatewayWith({})).rejects.toThrow('service')
  await expect(gatewayWith({ service: 'a', routes: twoServices })).rejects.toThrow('service')
})
