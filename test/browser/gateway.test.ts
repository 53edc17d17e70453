import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type Althing, open } from 'althing'
import { createGateway, type Gateway } from 'althing/traffic'
import { NodeHttpProxyHost } from 'althing/world'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type WebSocket, WebSocketServer } from 'ws'
import { testTls } from '../../src/world/certificates.test-support.ts'
import { TestBrowser } from './browser.test-support.ts'

const html = `<!doctype html><title>Shop</title><p id=parts></p><p id=events></p><p id=socket></p><script type=module>
const show = (id, text) => { document.getElementById(id).textContent += text }
const parts = await Promise.all(Array.from({ length: 50 }, (_, i) => fetch('/part/' + i).then((reply) => reply.text())))
show('parts', parts.join(' '))
const events = new EventSource('/events')
events.onmessage = ({ data }) => { show('events', data); events.close() }
const socket = new WebSocket(location.href.replace('https', 'wss') + 'chat')
socket.onopen = () => socket.send('hello')
socket.onmessage = ({ data }) => { show('socket', data); socket.close(1000) }
socket.onclose = ({ code }) => show('socket', ' ' + code)
</script>`

const server = createServer((request, response) => {
  const { url = '' } = request
  if (url === '/') response.setHeader('content-type', 'text/html').end(html)
  else if (url === '/events') {
    response.writeHead(200, { 'content-type': 'text/event-stream' })
    response.write('data: first event\n\n')
  } else if (url.startsWith('/part/')) response.end(url.slice(6))
  else response.writeHead(404).end()
})
const handshakes: IncomingMessage[] = []
let althing: Althing
let gateway: Gateway
let browser: TestBrowser

beforeAll(async () => {
  new WebSocketServer({ server }).on('connection', (socket: WebSocket, request: IncomingMessage) => {
    handshakes.push(request)
    socket.on('message', (data) => socket.send(`${String(data)} back`))
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  althing = await open('memory:')
  const { world, discovery: directory } = althing
  const { port } = server.address() as AddressInfo
  await directory.register({ service: 'shop', address: `127.0.0.1:${port}` })
  gateway = await createGateway(
    { world, http: new NodeHttpProxyHost(), directory },
    { service: 'shop', listen: '127.0.0.1:0', tls: testTls().tls },
  )
  browser = await TestBrowser.start('--ignore-certificate-errors')
})

afterAll(async () => {
  await browser?.close()
  await gateway?.close()
  await althing?.close()
  server.closeAllConnections()
  server.close()
})

test('a page loads over HTTP/2, gets its events, and talks over a WebSocket on the same connection', async () => {
  const { page } = browser
  await page.goto(`https://${gateway.address}/`)
  await page.locator('#parts', { hasText: /^0 1 2 .* 48 49$/ }).waitFor()
  await page.locator('#events', { hasText: 'first event' }).waitFor()
  await page.locator('#socket', { hasText: 'hello back 1000' }).waitFor()
  const protocols = await page.evaluate(() =>
    performance
      .getEntries()
      .filter((entry) => 'nextHopProtocol' in entry)
      .map((entry) => (entry as { nextHopProtocol?: string }).nextHopProtocol),
  )
  expect(new Set(protocols)).toEqual(new Set(['h2']))
  expect(handshakes.map(({ headers }) => headers.via)).toEqual(['2 althing'])
})
