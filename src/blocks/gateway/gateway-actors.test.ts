import { once } from 'node:events'
import { createServer } from 'node:http'
import { expect, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { open } from '../althing.ts'
import { NodeHttpProxyHost } from './adapters/http-proxy.ts'
import { cleanUp, listening } from './adapters/test-bed.test-support.ts'
import { createGateway } from './gateway.ts'
import type { ActorRouting } from './rules/gateway-rule.ts'

const ids = [...Array.from({ length: 16 }, (_, i) => `agent-${i}`), 'zoë/1 +%']
const listen = '127.0.0.1:0'

/** Two instances that host actors. The gateway starts before the actor type exists. */
async function start(idFrom?: ActorRouting['idFrom']) {
  const althing = await open('memory:')
  cleanUp(() => althing.close())
  const { world, discovery: directory, raw: store } = althing
  const dependencies = { world, http: new NodeHttpProxyHost(), directory }
  const routes = [
    { service: 'app' },
    { service: 'app', path: '/v1/agents', stripPrefix: true, actor: { type: 'agent', idFrom } },
  ]
  const gateway = await createGateway({ ...dependencies, store }, { listen, routes, routeHeaders: 'route' })
  cleanUp(() => gateway.close())
  const join = async (id: string) => {
    const actors = althing.actors.open('agent', { state: {}, partitions: 4, methods: { where: () => id } })
    const host = await actors.host({ instance: id })
    const server = createServer((_, response) => response.end(id))
    new WebSocketServer({ server }).on('connection', (socket) => socket.send(id))
    const registration = await directory.register({ service: 'app', id, address: await listening(server) })
    return { actors, host, server, registration }
  }
  const [a, b] = [await join('a'), await join('b')]
  await expect.poll(() => [a.host.partitions, b.host.partitions], { timeout: 30_000 }).toEqual([2, 2])
  const owners = await Promise.all(ids.map((id) => a.actors.call(id, 'where')))
  expect(new Set(owners).size).toBe(2)
  const get = async (path: string, headers = {}) => {
    const reply = await fetch(`http://${gateway.address}${path}`, { headers })
    const reason = /reason=(\w+)/.exec(reply.headers.get('x-althing-route') ?? '')?.[1]
    return { instance: await reply.text(), reason }
  }
  return { althing, dependencies, routes, gateway, b, owners, get, idOnB: ids[owners.indexOf('b')] }
}

test.each<[ActorRouting['idFrom'], (id: string) => [string, object?]]>([
  [undefined, (id) => [`/v1//agents/${encodeURIComponent(id)}/feed?x=1`]],
  ['query:id', (id) => [`/v1/agents?x=1&id=${encodeURIComponent(id)}`]],
  ['header:X-Agent', (id) => ['/v1/agents', { 'x-agent': id }]],
  ['user', (id) => ['/v1/agents', { 'x-user-id': id }]],
])('requests reach the host that runs their actor, with idFrom %s', async (idFrom, requestFor) => {
  const { owners, get } = await start(idFrom)
  await expect
    .poll(() => Promise.all(ids.map((id) => get(...requestFor(id)))))
    .toEqual(owners.map((instance) => ({ instance, reason: 'owner' })))
  expect((await get('/v1/agents')).reason).toMatch(/balanced|session/)
})

test('WebSockets and explanations follow the owner, and the client keeps its sticky session', async () => {
  const { gateway, owners, get } = await start()
  const { instance } = await get('/')
  const index = owners.findIndex((owner) => owner !== instance)
  const path = `/v1/agents/${ids[index]}`
  await expect.poll(() => gateway.why({ path }).route).toMatchObject({ reason: 'owner' })
  const socket = new WebSocket(`ws://${gateway.address}${path}`)
  expect(String(await once(socket, 'message').then(([data]) => data))).toBe(owners[index])
  socket.close()
  expect(await get('/')).toEqual({ instance, reason: 'session' })
  expect(await get('/v1/agents/%FF')).toEqual({ instance, reason: 'session' })
})

test('requests follow an actor that moves', async () => {
  const { b, get, idOnB } = await start()
  await b.host.close()
  await expect.poll(() => get(`/v1/agents/${idOnB}`)).toEqual({ instance: 'a', reason: 'owner' })
})

test('another instance serves while the owner is draining', async () => {
  const { b, get, idOnB } = await start()
  await b.registration.drain()
  await expect.poll(() => get(`/v1/agents/${idOnB}`)).toMatchObject({ instance: 'a' })
})

test('another instance serves while the owner refuses connections', async () => {
  const { b, get, idOnB } = await start()
  b.server.close()
  expect(await get(`/v1/agents/${idOnB}`)).toEqual({ instance: 'a', reason: 'retry' })
})

test('invalid settings are refused', async () => {
  const { althing, dependencies, routes, gateway } = await start()
  await expect(createGateway(dependencies, { listen, routes })).rejects.toThrow('needs store')
  expect(() => gateway.setRoutes([{ service: 'app', actor: { type: 'agent', idFrom: 'header:' } }])).toThrow(
    'routes[0].actor.idFrom',
  )
  const other = althing.actors.open('other', { state: {}, methods: {} })
  await expect(other.host({ instance: '' })).rejects.toThrow('instance')
})
