import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, request as httpRequest, type Server } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { type Althing, open } from '../../althing.ts'
import { type HttpTestBed, openHttpTestBed } from '../../../programs/http/http-test-bed.test-support.ts'
import { Sidecar } from './sidecar.ts'

interface Seen {
  readonly method: string
  readonly url: string
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

let bed: HttpTestBed
let althing: Althing
let sidecar: Sidecar
const ends: (() => Promise<void>)[] = []

beforeAll(async () => {
  bed = await openHttpTestBed()
  const url = `althing://${bed.server.node.address}`
  althing = await open(url)
  sidecar = await Sidecar.start({ url, listen: '127.0.0.1:0' })
})

afterEach(async () => {
  for (const end of ends.splice(0)) await end()
})

afterAll(async () => {
  await sidecar?.close()
  await althing?.close()
  await bed?.[Symbol.asyncDispose]()
})

/** Answers with what it saw, unless `status` says otherwise; `undefined`: never. */
async function instance(service: string, id: string, status: () => number | 'cut' | undefined) {
  const seen: Seen[] = []
  let isKnown = false
  const server: Server = createServer(async (request, response) => {
    let body = ''
    for await (const chunk of request) body += String(chunk)
    const { method = '', url = '', headers } = request
    const said = { method, url, headers, body }
    if (url === '/ready') isKnown = true
    else seen.push(said)
    const answer = status()
    if (answer === 'cut') response.destroy()
    else if (answer !== undefined) response.writeHead(answer).end(JSON.stringify(said))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const registration = await althing.discovery.register({ service, id, address: `127.0.0.1:${port}` })
  ends.push(async () => {
    await registration.deregister()
    server.closeAllConnections()
    server.close()
  })
  const reach = async (): Promise<boolean> => {
    await ask(`/${service}/ready`)
    return isKnown
  }
  await expect.poll(reach, { timeout: 20_000 }).toBe(true)
  return { seen, server }
}

async function ask(path: string, init: RequestInit = {}) {
  const reply = await fetch(`http://${sidecar.address}${path}`, init)
  const text = await reply.text()
  return { status: reply.status, said: text.startsWith('{') ? JSON.parse(text) : text }
}

test('a service is the beginning of the path, or the host', async () => {
  await instance('orders', 'a', () => 201)
  const posted = await ask('/orders/list?customer=7', { method: 'POST', body: 'hello' })
  expect(posted).toMatchObject({
    status: 201,
    said: { method: 'POST', url: '/list?customer=7', body: 'hello' },
  })
  expect((await ask('/orders')).said.url).toBe('/')
  expect((await ask('/orders?x=1')).said.url).toBe('/?x=1')
  const [host, port] = sidecar.address.split(':')
  const named = httpRequest({ host, port, path: '/orders/1', headers: { host: 'orders' } }).end()
  const [reply] = await once(named, 'response')
  expect(JSON.parse(String(await reply.toArray())).url).toBe('/orders/1')
})

test('tells the instance how much time and how many retries are left', async () => {
  const { seen } = await instance('orders', 'a', () => 200)
  await ask('/orders/1', { headers: { 'althing-deadline-ms': '3000', 'althing-retries-left': '1' } })
  const headers = seen[0]?.headers ?? {}
  expect(Number(headers['althing-deadline-ms'])).toBeLessThanOrEqual(3_000)
  expect(Number(headers['althing-deadline-ms'])).toBeGreaterThan(0)
  expect(headers['althing-retries-left']).toBe('1')
})

test('a read is repeated at another instance, a write that may have been done is not', async () => {
  let isWell = true
  const answer = () => (isWell ? 200 : 'cut')
  const { seen: first } = await instance('stock', 'a', answer)
  const { seen: second } = await instance('stock', 'b', answer)
  isWell = false
  const written = await ask('/stock/1', { method: 'POST' })
  expect(written).toMatchObject({ status: 503, said: { error: { code: 'unavailable', outcome: 'unknown' } } })
  expect(first.length + second.length).toBe(1)
  const read = await ask('/stock/1')
  expect(read).toMatchObject({ status: 503 })
  expect(first.filter(({ method }) => method === 'GET').length).toBeGreaterThan(0)
  expect(second.filter(({ method }) => method === 'GET').length).toBeGreaterThan(0)
  const once = await ask('/stock/1', { headers: { 'althing-retries-left': '0' } })
  expect(once.status).toBe(503)
  expect(first.length + second.length).toBe(5)
})

test('ends when the time of the caller is up', async () => {
  let isSilent = false
  await instance('slow', 'a', () => (isSilent ? undefined : 200))
  isSilent = true
  const late = await ask('/slow/1', { headers: { 'althing-deadline-ms': '50' } })
  expect(late).toMatchObject({ status: 504, said: { error: { code: 'timeout' } } })
})

test('keeps to the rules that operators set for the service', async () => {
  const { seen } = await instance('prices', 'a', () => 200)
  const author = 'ada'
  await althing.config.set('resilience', { level: 5, 'calls.prices': { offFrom: 3 } }, { author })
  await expect.poll(async () => (await ask('/prices/1')).status).toBe(503)
  const before = seen.length
  expect((await ask('/prices/1')).said.error.message).toContain('switched off at degradation level 5')
  expect(seen).toHaveLength(before)
  await althing.config.set('resilience', { level: 0 }, { author })
  await expect.poll(async () => (await ask('/prices/1')).status).toBe(200)
})

test('carries WebSockets', async () => {
  const { server } = await instance('chat', 'a', () => 200)
  server.on('upgrade', ({ url, headers }, socket: Socket) => {
    const key = `${headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`
    const accept = createHash('sha1').update(key).digest('base64')
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`,
    )
    socket.end(`at ${url}`)
  })
  const [host, port] = sidecar.address.split(':')
  const headers = {
    connection: 'Upgrade',
    upgrade: 'websocket',
    'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
    'sec-websocket-version': '13',
  }
  const asked = httpRequest({ host, port, path: '/chat/room', headers }).end()
  const [, socket, early] = (await once(asked, 'upgrade')) as [unknown, Socket, Buffer]
  expect(String(early) + String(await socket.toArray())).toBe('at /room')
})

test('refuses names that are no service, and pages in a browser', async () => {
  await instance('orders', 'a', () => 200)
  expect(await ask('/favicon.ico')).toMatchObject({ status: 503, said: { error: { code: 'unavailable' } } })
  const page = await ask('/orders/1', { headers: { 'sec-fetch-site': 'cross-site' } })
  expect(page).toMatchObject({ status: 403, said: { error: { code: 'permission-denied' } } })
  const [host, port] = sidecar.address.split(':')
  const foreign = httpRequest({ host, port, path: '/orders/1', headers: { host: 'example.com' } }).end()
  const [reply] = await once(foreign, 'response')
  expect(reply.statusCode).toBe(503)
  reply.resume()
})
