import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { expect, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { NodeHttpProxyHost } from './adapters/http-proxy.ts'
import { cleanUp } from './adapters/test-bed.test-support.ts'
import { GatewayTestBed, HandTimers } from './gateway-test-bed.test-support.ts'

test('a drain closes idle WebSockets and event streams, but waits for active ones and for answers', async () => {
  const bed = new GatewayTestBed()
  cleanUp(() => bed.close())
  const responses = new Map<string | undefined, ServerResponse>()
  const server = createServer(({ url }, response) => {
    responses.set(url, response)
    response.writeHead(200, { 'content-type': url === '/file' ? 'text/plain' : 'text/event-stream' })
    response.write('first')
  })
  new WebSocketServer({ server }).on('connection', (peer) => peer.on('message', (data) => peer.send(data)))
  const timers = new HandTimers()
  const gateway = await bed.gatewayBefore(server, new NodeHttpProxyHost(timers))
  const request = async (line: string) => {
    const client = await bed.client(gateway)
    client.write(`${line} HTTP/1.1\r\nHost: shop\r\n\r\n`)
    await client.until('first')
    return client
  }
  const connect = async () => {
    const socket = new WebSocket(`ws://${gateway.address}`)
    await once(socket, 'open')
    return socket
  }
  const [idleFeed, feed] = [await request('GET /idle'), await request('GET /feed')]
  const answers = [await request('POST /answer'), await request('GET /file')]
  const [idleSocket, socket] = [await connect(), await connect()]
  const talk = async (text: string) => {
    socket.send(text)
    responses.get('/feed')?.write(text)
    await Promise.all([once(socket, 'message'), feed.until(text)])
  }

  const drained = gateway.drain({ within: '1h', idle: '5s' })
  await talk('second')
  timers.pass(5_000)
  await Promise.all([idleFeed.closed, once(idleSocket, 'close')])
  await talk('third')
  timers.pass(5_000)
  timers.pass(5_000)
  await Promise.all([feed.closed, once(socket, 'close')])

  for (const path of ['/answer', '/file']) responses.get(path)?.end('last')
  await Promise.all([drained, ...answers.map(({ closed }) => closed)])
  for (const { received } of answers) expect(received).toMatch(/last\r\n0\r\n\r\n$/)
})
