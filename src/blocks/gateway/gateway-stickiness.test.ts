import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { SignJWT } from 'jose'
import { request } from 'undici'
import { afterEach, expect, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { NodeHttpProxyHost } from './adapters/http-proxy.ts'
import { NodeLogger } from '../../world/logger.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { createGateway, type Gateway, type GatewayOptions } from './gateway.ts'
import { HandTimers } from './gateway-test-bed.test-support.ts'
import { GivenLiveSet } from './balancing/given-live-set.test-support.ts'
import { instanceOf } from './sim/instance-of.ts'

const cleanups: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
})

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
const greets: RequestListener = (_request, response) => {
  response.setHeader('set-cookie', ['theme=dark', 'lang=en'])
  response.end('ok')
}

/** Instances a, b, c... that any number of gateways can be put before. */
async function instances(count: number, listener = greets): Promise<GivenLiveSet> {
  const liveSet = new GivenLiveSet()
  const started = Array.from({ length: count }, async (_, i) => {
    const server = createServer(listener)
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    cleanups.push(() => {
      server.closeAllConnections()
      server.close()
    })
    return instanceOf(String.fromCodePoint(97 + i), {
      address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    })
  })
  liveSet.set(await Promise.all(started))
  return liveSet
}

async function gatewayTo(
  liveSet: GivenLiveSet,
  options: Partial<GatewayOptions>,
  http = new NodeHttpProxyHost(),
): Promise<Gateway> {
  const gateway = await createGateway(
    { world, http, directory: { watch: () => liveSet } },
    { service: 'shop', listen: '127.0.0.1:0', ...options },
  )
  cleanups.push(() => gateway.close())
  return gateway
}

async function get(
  { address }: Gateway,
  headers: Record<string, string> = {},
): Promise<{ status: number; node: unknown; cookies: string[]; retryAfter: unknown; body: string }> {
  const { statusCode, headers: fields, body } = await request(`http://${address}/`, { headers })
  const cookies = [fields['set-cookie'] ?? []].flat()
  const text = await body.text()
  return {
    status: statusCode,
    node: fields['x-althing-node'],
    cookies,
    retryAfter: fields['retry-after'],
    body: text,
  }
}

test('a cookie leads a browser to its instance through any gateway, beside the cookies of the instance', async () => {
  const liveSet = await instances(4)
  const options = { cookie: { secrets: ['a secret of gateways'] } }
  const [one, other] = [await gatewayTo(liveSet, options), await gatewayTo(liveSet, options)]
  const nodes = new Set<unknown>()
  for (let i = 0; i < 20; i++) {
    const first = await get(one)
    expect(first.cookies.slice(0, 2)).toEqual(['theme=dark', 'lang=en'])
    const cookie = first.cookies.map((each) => each.split(';', 1)[0]).join('; ')
    const second = await get(other, { cookie })
    expect(second).toMatchObject({ node: first.node, cookies: ['theme=dark', 'lang=en'] })
    nodes.add(first.node)
  }
  expect(nodes.size).toBeGreaterThan(1)
})

test('a client gets no new limit from another address of its IPv6 network', async () => {
  const options = { trustedProxies: ['127.0.0.1'], clientRequestsPerSecond: 0.001 }
  const gateway = await gatewayTo(await instances(1), options)
  const statuses = []
  for (const client of ['2001:db8::1', '2001:db8::2', '2001:db8:0:1::1'])
    statuses.push((await get(gateway, { 'x-forwarded-for': client })).status)
  expect(statuses).toEqual([200, 429, 200])
})

test("an error does not tell the client an instance's address", async () => {
  const liveSet = await instances(1)
  await cleanups.pop()?.()
  const gateway = await gatewayTo(liveSet, {})
  const { status, body } = await get(gateway)
  expect([status, body]).toEqual([502, expect.stringContaining('could not be reached (refused)')])
  expect(body).not.toContain('127.0.0.1')
  expect(JSON.stringify(gateway.recentRoutes())).toContain('ECONNREFUSED 127.0.0.1')
})

test('an error explains an address of the wrong form, without its password', async () => {
  const liveSet = new GivenLiveSet()
  liveSet.set([instanceOf('a', { address: 'http://ada:hunter2@127.0.0.1:8080' })])
  const { status, body } = await get(await gatewayTo(liveSet, {}))
  expect([status, body]).toEqual([502, expect.stringMatching(/127\.0\.0\.1:8080.*HOST:PORT/)])
  expect(body).not.toContain('hunter2')
})

test('a user is known by a token from its first request on, HTTP and WebSocket', async () => {
  const secret = 'a secret of tokens'
  const gateway = await gatewayTo(await instances(4), { token: { secrets: [secret] } })
  const tokens = ['ada', 'grace', 'edsger'].map((sub) =>
    new SignJWT({ sub }).setProtectedHeader({ alg: 'HS256' }).sign(new TextEncoder().encode(secret)),
  )
  for (const token of await Promise.all(tokens))
    expect(await get(gateway, { authorization: `Bearer ${token}` })).toMatchObject({ status: 200 })
  expect(gateway.recentRoutes().map(({ client }) => client)).toEqual([
    'user:edsger',
    'user:grace',
    'user:ada',
  ])
  // The instance takes no WebSockets, but who asked is known before that.
  const authorization = `Bearer ${await tokens[0]}`
  const socket = new WebSocket(`ws://${gateway.address}`, { headers: { authorization } })
  await once(socket, 'error')
  await expect.poll(() => gateway.recentRoutes()[0]?.client).toBe('user:ada')
  await get(gateway, { authorization: `${authorization}x` })
  expect(gateway.recentRoutes()[0]?.client).toBe('address:127.0.0.1')
})

test('a WebSocket that an instance leaves without an answer opens at another, and its session goes along', async () => {
  const silent = new Set<string>()
  const timers = new HandTimers()
  const liveSet = new GivenLiveSet()
  liveSet.set(
    await Promise.all(
      ['a', 'b'].map(async (id) => {
        const server = createServer(greets)
        const sockets = new WebSocketServer({ noServer: true })
        server.on('upgrade', (incoming, socket, head) => {
          cleanups.push(() => socket.destroy())
          if (silent.has(id)) timers.pass(5_000)
          else sockets.handleUpgrade(incoming, socket, head, (opened) => opened.send(id))
        })
        server.listen(0, '127.0.0.1')
        await once(server, 'listening')
        cleanups.push(() => server.close())
        return instanceOf(id, { address: `127.0.0.1:${(server.address() as AddressInfo).port}` })
      }),
    ),
  )
  const gateway = await gatewayTo(liveSet, {}, new NodeHttpProxyHost(timers))
  const headers = { 'x-user-id': 'ada' }
  const home = (await get(gateway, headers)).node as string
  silent.add(home)
  const socket = new WebSocket(`ws://${gateway.address}`, { headers })
  const [greeting] = (await once(socket, 'message')) as [Buffer]
  const other = home === 'a' ? 'b' : 'a'
  expect(greeting.toString()).toBe(other)
  expect((await get(gateway, headers)).node).toBe(other)
  socket.terminate()
})

test('a client past its rate gets 429 and the time to come back, and why tells the reason', async () => {
  const gateway = await gatewayTo(await instances(1), { clientRequestsPerSecond: 0.1, clientBurst: 2 })
  expect([(await get(gateway)).status, (await get(gateway)).status]).toEqual([200, 200])
  const refused = await get(gateway)
  expect(refused).toMatchObject({ status: 429, retryAfter: '10' })
  expect(JSON.parse(refused.body)).toMatchObject({
    error: { code: 'overloaded', retryable: true, details: { cause: 'client-rate' } },
  })
  expect(gateway.recentRoutes()[0]).toMatchObject({
    status: 429,
    refusal: 'this client is at its limit of 0.1 requests per second',
  })
})

test('requests under way are counted until they end', async () => {
  const waiting: (() => void)[] = []
  const liveSet = await instances(1, (_request, response) => void waiting.push(() => response.end('ok')))
  const gateway = await gatewayTo(liveSet, { maxClientRequests: 1 })
  for (let i = 0; i < 3; i++) {
    const first = get(gateway)
    await expect.poll(() => waiting.length).toBe(1)
    expect((await get(gateway)).status).toBe(429)
    waiting.pop()?.()
    expect((await first).status).toBe(200)
  }
})
