import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { runCommand } from '../../../programs/command/command-run.test-support.ts'
import { type Althing, open } from '../../althing.ts'
import { operations } from '../server/gateway-operations.ts'
import { type GatewayServer, startGatewayServer } from './gateway-server.ts'
import { type HttpTestBed, openHttpTestBed } from '../../../programs/http/http-test-bed.test-support.ts'
import { readKeyFiles } from './key-files.ts'
import { exportSPKI, generateKeyPair, SignJWT } from 'jose'
import { tmpdir } from 'node:os'

let bed: HttpTestBed
let althing: Althing
let server: GatewayServer
const url = (): string => `althing://${bed.server.node.address}`
const instance = createServer((request, response) => response.end(request.url))

beforeAll(async () => {
  bed = await openHttpTestBed()
  althing = await open(url())
  await new Promise<void>((resolve) => instance.listen(0, '127.0.0.1', resolve))
  const { port } = instance.address() as AddressInfo
  await althing.discovery.register({ service: 'orders', id: 'orders-1', address: `127.0.0.1:${port}` })
  server = await startGatewayServer({ url: url(), config: 'edge', listen: '127.0.0.1:0' })
})

afterAll(async () => {
  await server?.close()
  await althing?.close()
  instance.closeAllConnections()
  instance.close()
  await bed?.[Symbol.asyncDispose]()
})

async function requestVia(path: string): Promise<{ readonly status: number; readonly id: string }> {
  const reply = await fetch(`http://${server.gateway.address}${path}`, { headers: { 'x-user-id': '42' } })
  await reply.arrayBuffer()
  return { status: reply.status, id: reply.headers.get('x-request-id') as string }
}

test('rules are checked when they are written, and followed', async () => {
  const author = 'ada'
  await expect.poll(async () => (await althing.config.get('edge')).schema).toBeDefined()
  const wrong = althing.config.set('edge', { routes: [{ service: 'orders', pth: '/' }] }, { author })
  await expect(wrong).rejects.toMatchObject({ code: 'invalid-argument' })
  expect(await requestVia('/orders')).toMatchObject({ status: 503 })
  await althing.config.set('edge', { routes: [{ service: 'orders', path: '/orders' }] }, { author })
  await expect.poll(async () => (await requestVia('/orders')).status).toBe(200)
})

test('key files rotate without a restart, and a broken one keeps its last keys', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'althing-keys-'))
  onTestFinished(() => rm(folder, { recursive: true }))
  const keyFiles = { cookie: join(folder, 'cookie'), token: join(folder, 'token') }
  const rotateToken = async () => {
    const { publicKey, privateKey } = await generateKeyPair('ES256')
    await writeFile(keyFiles.token, await exportSPKI(publicKey))
    return {
      authorization: `Bearer ${await new SignJWT({ sub: 'ada' }).setProtectedHeader({ alg: 'ES256' }).sign(privateKey)}`,
    }
  }
  const oldToken = await rotateToken()
  await writeFile(keyFiles.cookie, 'a'.repeat(16))
  const place = { url: url(), service: 'orders', listen: '127.0.0.1:0' }
  const { gateway, close } = await startGatewayServer({ ...place, ...readKeyFiles(keyFiles), keyFiles })
  onTestFinished(close)
  const clientOf = async (headers: Record<string, string>) => {
    await fetch(`http://${gateway.address}`, { method: 'HEAD', headers })
    return gateway.recentRoutes()[0]?.client
  }
  // A client with a valid cookie gets no new one.
  const newCookie = async (headers: Record<string, string>) =>
    (await fetch(`http://${gateway.address}`, { method: 'HEAD', headers })).headers
      .get('set-cookie')
      ?.split(';')[0]
  const cookie = (await newCookie({})) as string
  expect(await clientOf(oldToken)).toBe('user:ada')
  await writeFile(keyFiles.cookie, 'short')
  const newToken = await rotateToken()
  await expect.poll(() => clientOf(newToken)).toBe('user:ada')
  expect(await clientOf(oldToken)).not.toBe('user:ada')
  expect(await newCookie({ cookie })).toBeUndefined()
  await writeFile(keyFiles.cookie, 'b'.repeat(16))
  await expect.poll(() => newCookie({ cookie })).toBeDefined()
})

test.each(['gateway', 'sidecar'])('althing %s hides --compatibility, and takes only 0.7', async (command) => {
  const run = (value: string) =>
    runCommand([
      command,
      '--compatibility',
      value,
      '--grace',
      'soon',
      ...(command === 'gateway' ? ['--service', 'a'] : []),
    ])
  expect((await run('0.7')).err).toContain('--grace is')
  expect((await run('0.6')).err).toContain('docs/operations/upgrades.md')
  const { out } = await runCommand([command, '--help'])
  expect([out.includes('--grace'), out.includes('compatibility')]).toEqual([true, false])
})

test('HTTP API and command tell where a request went, and where the next would go', async () => {
  const { id } = await requestVia('/orders/7?secret=1')
  const answer = operations.why.answer.parse(await bed.json(`/api/v1/gateway/why?request=${id}`))
  expect(answer).toMatchObject({
    requestId: id,
    path: '/orders/7',
    rule: '/orders',
    service: 'orders',
    status: 200,
  })
  expect(answer.attempts).toMatchObject([{ instanceId: 'orders-1', reason: 'session' }])
  const unknown = await bed.json('/api/v1/gateway/why?request=no-such', {}, 404)
  expect(unknown).toMatchObject({ error: { code: 'not-found' } })

  const shown = await runCommand(['gateway', 'why', id, '--url', url()])
  expect(shown).toMatchObject({ code: 0, err: '' })
  expect(shown.out).toContain("orders-1: the client's session is there; answered after")
  const next = await runCommand(['gateway', 'next', '--user', '42', '--path', '/orders', '--url', url()])
  expect(next.out).toContain('goes to  orders-1')
  const nowhere = await runCommand(['gateway', 'next', '--user', '42', '--path', '/cart', '--url', url()])
  expect(nowhere.out).toContain('refused  no rule matches')
})

test('metrics have the label service, in the form of Prometheus', async () => {
  const reply = await fetch(`http://${server.admin}/metrics`)
  const text = await reply.text()
  expect(reply.headers.get('content-type')).toContain('version=0.0.4')
  expect(text).toMatch(/^althing_gateway_requests_total\{service="orders"\} [1-9]/m)
  expect(text).toContain('althing_gateway_instances{service="orders",state="up"} 1')
  const { requests, replyTimes } = server.gateway.services()[0]?.metrics ?? {}
  expect(replyTimes?.count).toBeGreaterThan(0)
  expect(requests).toBeGreaterThanOrEqual(replyTimes?.count ?? 0)
  expect(text).toContain(
    `althing_gateway_reply_seconds_bucket{service="orders",le="+Inf"} ${replyTimes?.count}`,
  )
})

test('a gateway that registered an address elsewhere is not asked', async () => {
  const metadata = { admin: '192.0.2.1:80' }
  const registration = await althing.discovery.register({
    service: 'gateway',
    id: 'far',
    address: 'far:80',
    metadata,
  })
  const { err } = await runCommand(['gateway', 'why', 'no-such', '--url', url()])
  expect(err).toContain('far: cannot query the gateway: it has no admin address on this machine')
  await registration.deregister()
})

const rules = '[\r\n { "service": "a" },\r\n { "service": "b" } ]'
test.each([
  ['UTF-8 with a mark', Buffer.from(`\ufeff${rules}`)],
  ['UTF-16', Buffer.from(`\ufeff${rules}`, 'utf16le')],
  ['an object', Buffer.from(`{ "routes": ${rules} }`)],
])('--routes reads rules as people save them: %s', async (_, bytes) => {
  const file = join(bed.folder, 'rules.json')
  await writeFile(file, bytes)
  const { code, err } = await runCommand([
    'gateway',
    '--url',
    url(),
    '--routes',
    file,
    '--listen',
    '127.0.0.1:0',
  ])
  expect({ code, err }).toMatchObject({ code: 2, err: expect.stringContaining('neither is more specific') })
})

test.each([
  [['--service', 'a', '--config', 'b'], 'one of --service, --routes and --config'],
  [['--service', 'a', '--listen', '0.0.0.0:0'], '--cert and --key'],
  [['--config', 'b', '--actor', 'agent'], '--actor requires --service'],
  [['--service', 'a', '--actor', 'agent', '--actor-id', 'body'], 'header:NAME'],
  [['--service', 'a', '--cert', 'cert.pem'], '--key'],
  [['--service', 'a', '--admin', '0.0.0.0:0'], '--admin'],
])('%j is refused before anything starts', async (args, message) => {
  const { code, err } = await runCommand(['gateway', '--url', url(), ...args])
  expect({ code, err }).toMatchObject({ code: 2, err: expect.stringContaining(message) })
})

test('a gateway starts with the last rules and instances while the store is away', async () => {
  const own = await openHttpTestBed()
  const options = { url: `althing://${own.server.node.address}`, config: 'edge', listen: '127.0.0.1:0' }
  const data = join(bed.folder, 'gateway')
  const store = await open(options.url)
  const { port } = instance.address() as AddressInfo
  await store.discovery.register({ service: 'orders', id: 'orders-1', address: `127.0.0.1:${port}` })
  await store.config.set('edge', { routes: [{ service: 'orders', path: '/orders' }] }, { author: 'ada' })
  const first = await startGatewayServer({ ...options, data })
  await expect.poll(async () => (await fetch(`http://${first.gateway.address}/orders`)).status).toBe(200)
  await first.close()
  await store.close()
  await own[Symbol.asyncDispose]()

  const second = await startGatewayServer({ ...options, data })
  try {
    await expect
      .poll(async () => (await fetch(`http://${second.gateway.address}/orders/7`)).status, {
        timeout: 10_000,
      })
      .toBe(200)
    expect((await fetch(`http://${second.gateway.address}/cart`)).status).toBe(404)
  } finally {
    await second.close()
  }
  await expect(startGatewayServer(options)).rejects.toMatchObject({ code: 'unavailable' })
})

test('a gateway that ends lets its requests finish, even if the store refuses it', async () => {
  await using own = await openHttpTestBed()
  const at = `althing://${own.server.node.address}`
  const slow = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void slow.close())
  await once(slow, 'listening')
  const address = `127.0.0.1:${(slow.address() as AddressInfo).port}`
  const body = JSON.stringify({ address, ttl: '1h' })
  await own.json('/api/v1/services/slow/1', { method: 'PUT', body })
  const { gateway, close } = await startGatewayServer({ url: at, service: 'slow', listen: '127.0.0.1:0' })
  const asked = fetch(`http://${gateway.address}/`).then((reply) => reply.text())
  const [, response] = (await once(slow, 'request')) as [unknown, ServerResponse]
  await own.server.node.operators.call(['access.enable', null], { name: 'test', remoteAddress: 'test' })
  const drain = vi.spyOn(gateway, 'drain')
  const closed = close().catch(() => {})
  await Promise.race([asked, expect.poll(() => drain).toHaveBeenCalled()])
  response.end('whole')
  expect(await asked).toBe('whole')
  await closed
})
