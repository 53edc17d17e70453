import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { afterEach, expect, test } from 'vitest'
import { NodeHttpProxyHost } from './adapters/http-proxy.ts'
import type { Gateway } from './gateway.ts'
import { GatewayTestBed, HandTimers, type RawClient } from './gateway-test-bed.test-support.ts'

const bed = new GatewayTestBed()
afterEach(() => bed.close())

const part = 'x'.repeat(100_000)
const upload = (parts: number): string =>
  `POST / HTTP/1.1\r\nHost: shop\r\nConnection: close\r\nContent-Length: ${parts * part.length}\r\n\r\n`

/** A gateway whose time stands still, and the request that its instance has received so far. */
async function begun(parts: number): Promise<{
  timers: HandTimers
  gateway: Gateway
  client: RawClient
  request: IncomingMessage
  response: ServerResponse
}> {
  const timers = new HandTimers()
  const server = createServer()
  const gateway = await bed.gatewayBefore(server, new NodeHttpProxyHost(timers))
  const client = await bed.client(gateway)
  const arrived = once(server, 'request') as Promise<[IncomingMessage, ServerResponse]>
  client.write(upload(parts) + part)
  const [request, response] = await arrived
  return { timers, gateway, client, request, response }
}

test('an upload takes as long as it needs while bytes come', async () => {
  const { timers, client, request, response } = await begun(10)
  let received = 0
  request.on('data', (chunk: Buffer) => {
    received += chunk.length
  })
  for (let sent = 1; sent <= 10; sent++) {
    while (received < sent * part.length) await once(request, 'data')
    timers.pass(25_000)
    if (sent < 10) client.write(part)
  }
  response.end('stored')
  await client.closed
  expect(client.received).toMatch(/^HTTP\/1\.1 200 [^]*stored$/)
})

test('an upload that falls silent is told so, and the instance is not blamed', async () => {
  const { timers, gateway, client, request } = await begun(10)
  let received = 0
  for await (const chunk of request) {
    received += (chunk as Buffer).length
    if (received === part.length) break
  }
  timers.pass(60_000)
  await client.until('60000 ms')
  expect(client.received).toMatch(/^HTTP\/1\.1 408 /)
  expect(gateway.metrics().failures).toMatchObject({ timeout: 0, reset: 0 })
})

test('a short body that falls silent is told so', async () => {
  const timers = new HandTimers()
  const gateway = await bed.gatewayBefore(createServer(), new NodeHttpProxyHost(timers))
  const client = await bed.client(gateway)
  client.write('POST / HTTP/1.1\r\nHost: shop\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n')
  await client.until('100 Continue')
  timers.pass(60_000)
  await client.until('HTTP/1.1 408 ')
})

test('an instance that takes no more of an upload has run out of time, not the client', async () => {
  const { timers, gateway, client, request } = await begun(150)
  request.pause()
  for (let sent = 1; sent < 150; sent++) client.write(part)
  // The buffers on the way fill up; from then on it is the instance's turn.
  while (!client.received.includes('HTTP')) {
    timers.pass(100)
    await new Promise((resolve) => setImmediate(resolve))
  }
  expect(client.received).toMatch(/^HTTP\/1\.1 504 /)
  expect(gateway.metrics().failures).toMatchObject({ timeout: 1 })
})

test('a reply may be slow, but when it falls silent the client is broken off', async () => {
  const { timers, gateway, client, response } = await begun(1)
  for (const word of ['one', 'two', 'three']) {
    response.write(word)
    await client.until(word)
    timers.pass(200_000)
  }
  timers.pass(100_000)
  await client.closed
  expect(client.received).toMatch(/^HTTP\/1\.1 200 [^]*three\r\n$/)
  expect(gateway.metrics()).toMatchObject({ broken: 1 })
})
