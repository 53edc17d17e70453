import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type Althing, open } from 'althing'
import { SessionSocket } from 'althing/client'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { type GatewayServer, startGatewayServer } from '../../src/blocks/gateway/cli/gateway-server.ts'
import type { Sessions } from '../../src/blocks/sessions/session-types.ts'
import { TestBrowser } from './browser.test-support.ts'
import { UpCluster } from './local-cluster.test-support.ts'

let cluster: UpCluster
let althing: Althing
let gateway: GatewayServer
let browser: TestBrowser
/** Where the clients' connections go. */
let worker: Sessions<null>
const clients: SessionSocket[] = []

const server = createServer((_, response) => response.end('hello'))
new WebSocketServer({ server }).on('connection', (socket) => worker.accept(socket))

const openWorker = (): Sessions<null> =>
  althing.sessions.open('chat', { state: () => null, receive: () => {} })

beforeAll(async () => {
  cluster = await UpCluster.start(1)
  althing = await open(cluster.url)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  await althing.discovery.register({ service: 'shop', id: 'worker-1', address })
  worker = openWorker()
  gateway = await startGatewayServer({ url: cluster.url, service: 'shop', listen: '127.0.0.1:0' })
  browser = await TestBrowser.start()
})

afterAll(async () => {
  for (const client of clients) client.close()
  await browser?.close()
  await gateway?.close()
  await althing?.close()
  server.closeAllConnections()
  server.close()
  await cluster?.stop()
})

test('the page of traffic tells where a request went, and why', async () => {
  const { page } = browser
  await page.goto(`${cluster.consoleOf(1)}#/traffic`)
  const { address } = gateway.gateway
  const reply = await fetch(`http://${address}/cart?card=1`, { headers: { 'x-user-id': 'ada' } })
  expect(reply.status).toBe(200)
  const row = page.locator('.routes tr', { hasText: 'user:ada' })
  await row.locator('td', { hasText: 'worker-1' }).waitFor()
  await row.getByRole('button').click()
  await page.locator('[data-test=explained]', { hasText: 'GET' }).waitFor()
  expect(await page.locator('[data-test=explained]').textContent()).toContain('user:ada')
})

test('it shows the WebSocket sessions of each worker, and moves them', async () => {
  const { page } = browser
  for (let i = 0; i < 3; i++)
    clients.push(new SessionSocket(`ws://${gateway.gateway.address}/`, { WebSocket }))
  const panel = page.locator('[data-sessions=chat]')
  await panel.locator('.panel-head', { hasText: '3' }).waitFor()
  await panel.getByRole('button', { name: 'Workers' }).click()
  const before = worker
  worker = openWorker()
  await panel.getByRole('button', { name: 'Move all' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Move all' }).click()
  await expect.poll(() => [before.size, worker.size], { timeout: 60_000 }).toEqual([0, 3])
})

test('it fits a phone, in Chinese too', async () => {
  const { page } = browser
  await page.setViewportSize({ width: 390, height: 800 })
  const overflow = () =>
    page.locator('html').evaluate((html) => {
      const { scrollWidth, clientWidth } = html as unknown as Readonly<Record<string, number>>
      return (scrollWidth as number) - (clientWidth as number)
    })
  expect(await overflow()).toBe(0)
  await page.getByRole('button', { name: '切换到中文' }).click()
  await page.locator('[data-sessions=chat]', { hasText: 'chat 的 WebSocket 会话' }).waitFor()
  expect(await overflow()).toBe(0)
  expect(browser.errors).toEqual([])
  expect(browser.foreign).toEqual([])
})
