import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from 'node:http'
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type OutgoingHttpHeaders,
} from 'node:http2'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import { describe, expect, test } from 'vitest'
import { WebSocketServer } from 'ws'
import type { HttpProxyOptions, HttpProxyServer, ProxyHandler } from '../../../core/contracts/http.ts'
import { hasOpenssl, testTls } from '../../../world/certificates.test-support.ts'
import {
  cleanUp,
  deadAddress,
  echo,
  listening,
  proxyTo,
  rawUpstream,
  ScriptedHandler,
  upstream,
} from './test-bed.test-support.ts'

interface Connected {
  readonly proxy: HttpProxyServer
  readonly session: ClientHttp2Session
}

async function connected(handler: ProxyHandler, options: Partial<HttpProxyOptions> = {}): Promise<Connected> {
  const proxy = await proxyTo(handler, { ...options, tls: testTls().tls })
  const session = connect(`https://${proxy.address}`, { ca: testTls().ca })
  session.on('error', () => {})
  cleanUp(() => session.destroy())
  await once(session, 'remoteSettings')
  return { proxy, session }
}

function ask(session: ClientHttp2Session, headers: OutgoingHttpHeaders = {}): ClientHttp2Stream {
  const stream = session.request({ ':path': '/', ...headers })
  stream.on('error', () => {})
  return stream
}

async function statusOf(stream: ClientHttp2Stream): Promise<number | undefined> {
  const [headers] = (await once(stream, 'response')) as [{ ':status'?: number }]
  return headers[':status']
}

async function textOf(stream: ClientHttp2Stream): Promise<string> {
  let text = ''
  for await (const chunk of stream) text += String(chunk)
  return text
}

const goAway = 7

/** Writes frames as it likes: Node's own client ends an upload properly before it cancels it. */
class FrameClient {
  readonly socket: TLSSocket

  static async connect({ address }: HttpProxyServer): Promise<FrameClient> {
    const port = Number(address.split(':')[1])
    const socket = connectTls({ port, host: '127.0.0.1', ca: testTls().ca, ALPNProtocols: ['h2'] })
    cleanUp(() => socket.destroy())
    socket.on('error', () => {})
    await once(socket, 'secureConnect')
    socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
    const client = new FrameClient(socket)
    client.frame(4, 0, 0, Buffer.alloc(0))
    return client
  }

  private constructor(socket: TLSSocket) {
    this.socket = socket
  }

  frame(type: number, flags: number, stream: number, payload: Buffer): void {
    const head = Buffer.alloc(9)
    head.writeUIntBE(payload.length, 0, 3)
    head.writeUInt8(type, 3)
    head.writeUInt8(flags, 4)
    head.writeUInt32BE(stream, 5)
    this.socket.write(Buffer.concat([head, payload]))
  }

  /** The head of `POST https://shop/`. */
  post(stream: number): void {
    this.frame(1, 4, stream, Buffer.from('\x83\x87\x84\x01\x04shop', 'latin1'))
  }

  data(stream: number, bytes: number): void {
    this.frame(0, 0, stream, Buffer.alloc(bytes))
  }

  reset(stream: number, code: number): void {
    this.frame(3, 0, stream, Buffer.from([0, 0, 0, code]))
  }

  /** Resolves once a frame of this type has come. */
  async received(type: number): Promise<void> {
    let bytes = Buffer.alloc(0)
    for await (const chunk of this.socket) {
      bytes = Buffer.concat([bytes, chunk as Buffer])
      while (bytes.length >= 9 && bytes.length >= 9 + bytes.readUIntBE(0, 3)) {
        if (bytes[3] === type) return
        bytes = bytes.subarray(9 + bytes.readUIntBE(0, 3))
      }
    }
    throw new Error(`the connection ended without a frame of type ${type}`)
  }
}

describe.skipIf(!hasOpenssl)('HTTP/2', () => {
  test('an instance receives what it would of HTTP/1.1', async () => {
    let seen: IncomingMessage['headers'] = {}
    const address = await upstream((request, response) => {
      seen = request.headers
      response.writeHead(200, { 'x-a': ['1', '2'], 'set-cookie': ['a=1', 'b=2'], 'x-latin': 'r\xe9' }).end()
    })
    const handler = new ScriptedHandler(address)
    const { session } = await connected(handler)
    const stream = ask(session, {
      ':authority': 'shop.example:8443',
      cookie: ['a=1', 'b=2'],
      te: 'trailers',
      'x-many': ['1', '2'],
    })
    const [headers] = (await once(stream, 'response')) as [IncomingHttpHeaders]
    expect(headers).toMatchObject({ 'x-a': '1, 2', 'set-cookie': ['a=1', 'b=2'], 'x-latin': 'r\xe9' })
    expect(headers).not.toHaveProperty('connection')
    expect(seen).toMatchObject({
      host: 'shop.example:8443',
      cookie: 'a=1; b=2',
      'x-many': '1, 2',
      via: '2 althing',
    })
    for (const name of ['te', 'transfer-encoding', ':authority']) expect(seen).not.toHaveProperty(name)
    expect(handler.requests).toMatchObject([
      { headers: { host: 'shop.example:8443' }, httpVersion: '2', remoteAddress: '127.0.0.1' },
    ])
  })

  test('fields after a body pass both ways, and replies before the reply', async () => {
    let trailers: IncomingMessage['trailers'] = {}
    const address = await upstream((request, response) => {
      response.writeEarlyHints({ link: '</a.css>; rel=preload' })
      request.resume().on('end', () => {
        trailers = request.trailers
        response.writeHead(200, { trailer: 'x-sum' })
        response.write('body')
        response.addTrailers({ 'x-sum': '2' })
        response.end()
      })
    })
    const { session } = await connected(new ScriptedHandler(address))
    const stream = session.request({ ':path': '/', ':method': 'POST' }, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ 'x-sum': '1' }))
    const hints = once(stream, 'headers')
    const received = once(stream, 'trailers')
    stream.end('hello')
    expect((await hints)[0]).toMatchObject({ ':status': 103, link: '</a.css>; rel=preload' })
    expect(await textOf(stream)).toBe('body')
    expect(trailers).toEqual({ 'x-sum': '1' })
    expect((await received)[0]).toMatchObject({ 'x-sum': '2' })
  })

  test('a request that waits for 100 is told to go on', async () => {
    const { session } = await connected(new ScriptedHandler(await upstream(echo)))
    const stream = ask(session, { ':method': 'POST', expect: '100-continue', 'content-length': '5' })
    await once(stream, 'continue')
    stream.end('hello')
    expect(await textOf(stream)).toBe('hello')
  })

  test('an instance that takes no more stops the client', async () => {
    const arrived = Promise.withResolvers<IncomingMessage>()
    const address = await upstream((request, response) => {
      arrived.resolve(request.pause())
      request.on('end', () => response.end('all'))
    })
    const { session } = await connected(new ScriptedHandler(address), { maxRequestBodyBytes: 1 << 30 })
    const stream = ask(session, { ':method': 'POST' })
    const total = 32 * 1024 * 1024
    const chunk = Buffer.alloc(64 * 1024)
    let written = 0
    const write = (): void => {
      while (written < total) {
        written += chunk.length
        if (!stream.write(chunk)) {
          stream.once('drain', write)
          return
        }
      }
      stream.end()
    }
    write()
    const request = await arrived.promise
    let before = -1
    while (written !== before) {
      before = written
      for (let i = 0; i < 10; i++) await new Promise((resolve) => session.ping(resolve))
    }
    expect(written).toBeLessThan(total / 2)
    request.resume()
    expect(await textOf(stream)).toBe('all')
  })

  test.each<[string, (client: FrameClient) => void]>([
    ['cancels', (client) => client.reset(1, constants.NGHTTP2_CANCEL)],
    ['stops without an error', (client) => client.reset(1, constants.NGHTTP2_NO_ERROR)],
    ['breaks off', (client) => client.socket.destroy()],
  ])('a client that %s inside its upload ends the request at the instance too', async (_title, leave) => {
    const arrived = Promise.withResolvers<IncomingMessage>()
    const address = await upstream((request) => arrived.resolve(request))
    const handler = new ScriptedHandler(address)
    const { proxy } = await connected(handler)
    const client = await FrameClient.connect(proxy)
    client.post(1)
    for (let i = 0; i < 10; i++) client.data(1, 10_000)
    const request = await arrived.promise
    const left = Promise.withResolvers<void>()
    request.resume().on('error', () => {})
    request.on('close', () => left.resolve())
    let wasWhole = false
    request.on('end', () => {
      wasWhole = true
    })
    leave(client)
    await left.promise
    await handler.ended.promise
    expect(handler.calls).toEqual(['next 1', 'ended abandoned'])
    expect(wasWhole).toBe(false)
  })

  test('a short upload that is cancelled reaches no instance', async () => {
    const handler = new ScriptedHandler(await upstream(echo))
    const { proxy } = await connected(handler)
    const client = await FrameClient.connect(proxy)
    client.post(1)
    client.data(1, 10)
    client.reset(1, constants.NGHTTP2_NO_ERROR)
    await handler.ended.promise
    expect(handler.calls).toEqual(['ended abandoned'])
  })

  test('a reply that breaks off is seen as broken off', async () => {
    const address = await rawUpstream((socket) =>
      socket.once('data', () => {
        socket.write('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n', () =>
          socket.destroy(),
        )
      }),
    )
    const { session } = await connected(new ScriptedHandler(address))
    await expect(textOf(ask(session))).rejects.toThrow('NGHTTP2_INTERNAL_ERROR')
  })

  test.each<[string, OutgoingHttpHeaders, number]>([
    ['a head over its bound', { x: 'x'.repeat(20_000) }, 431],
    [
      'a tunnel to anywhere',
      { ':method': 'CONNECT', ':authority': 'example.org:443', ':path': undefined },
      405,
    ],
    ['an unknown expectation', { expect: 'a-present' }, 417],
    ['TRACE that ends here', { ':method': 'TRACE', 'max-forwards': '0' }, 405],
  ])('%s reaches no instance, and the connection goes on', async (_title, headers, status) => {
    const handler = new ScriptedHandler(await upstream(echo))
    const { session } = await connected(handler)
    const stream = ask(session, headers)
    stream.end()
    expect(await statusOf(stream)).toBe(status)
    expect(JSON.parse(await textOf(stream))).toHaveProperty('error.code')
    expect(handler.calls).toEqual([])
    expect(await statusOf(ask(session))).toBe(200)
  })

  test('a drain sends clients elsewhere first, and answers what they have sent', async () => {
    const arrived = Promise.withResolvers<ServerResponse>()
    const address = await upstream((_request, response) => arrived.resolve(response))
    const { proxy, session } = await connected(new ScriptedHandler(address))
    const stream = ask(session)
    const response = await arrived.promise
    const left = once(session, 'goaway')
    const drained = proxy.drain(30_000)
    expect((await left)[0]).toBe(constants.NGHTTP2_NO_ERROR)
    response.end('late')
    expect(await textOf(stream)).toBe('late')
    await drained
  })

  test('a client that only opens and cancels is sent away', async () => {
    const { proxy } = await connected(new ScriptedHandler(await upstream(() => {})))
    const client = await FrameClient.connect(proxy)
    let isSentAway = false
    void client.received(goAway).then(() => {
      isSentAway = true
    })
    let stream = 1
    const reset = (): void => {
      for (let i = 0; i < 100; i++, stream += 2) {
        client.post(stream)
        client.reset(stream, constants.NGHTTP2_CANCEL)
      }
    }
    while (!isSentAway) {
      reset()
      await new Promise((resolve) => setImmediate(resolve))
    }
  })
})

describe.skipIf(!hasOpenssl)('WebSocket over HTTP/2', () => {
  const opening = { ':method': 'CONNECT', ':protocol': 'websocket', ':path': '/chat', ':scheme': 'https' }
  const version = { 'sec-websocket-version': '13', 'sec-websocket-protocol': 'news' }
  /** A text frame of a client whose mask is zero. */
  const frame = (text: string): Buffer =>
    Buffer.concat([Buffer.from([0x81, 0x80 | text.length, 0, 0, 0, 0]), Buffer.from(text)])

  async function echoSockets(): Promise<string> {
    const server = createServer((_request, response) => response.writeHead(426).end('upgrade, please'))
    const sockets = new WebSocketServer({ server, handleProtocols: () => 'news' })
    sockets.on('connection', (socket) => {
      socket.on('message', (data) => socket.send(String(data)))
    })
    return listening(server)
  }

  test('carries frames both ways, and the end', async () => {
    const handler = new ScriptedHandler(await deadAddress(), await echoSockets())
    const { session } = await connected(handler)
    expect(session.remoteSettings.enableConnectProtocol).toBe(true)
    const stream = ask(session, { ...opening, ...version })
    const [headers] = (await once(stream, 'response')) as [IncomingHttpHeaders]
    expect(headers).toMatchObject({
      ':status': 200,
      'sec-websocket-protocol': 'news',
      'x-althing-node': 'n2',
    })
    expect(headers).not.toHaveProperty('sec-websocket-accept')
    for (const word of ['hello', 'again']) {
      stream.write(frame(word))
      expect((await once(stream, 'data'))[0]).toEqual(Buffer.from(`\x81\x05${word}`, 'latin1'))
    }
    stream.end(Buffer.from([0x88, 0x80, 0, 0, 0, 0]))
    await once(stream.resume(), 'close')
    await handler.ended.promise
    expect(handler.requests).toMatchObject([{ isUpgrade: true, method: 'GET', target: '/chat' }])
    expect(handler.calls.slice(-2)).toEqual(['answered 101', 'ended replied'])
  })

  test('an instance that says no is heard', async () => {
    const address = await upstream((_request, response) => response.writeHead(403).end('no'))
    const { session } = await connected(new ScriptedHandler(address))
    const stream = ask(session, { ...opening, ...version })
    expect(await statusOf(stream)).toBe(403)
    expect(await textOf(stream)).toBe('no')
  })

  test('an instance that has not understood the handshake is a failed attempt', async () => {
    const head =
      'HTTP/1.1 101 X\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: x\r\n\r\n'
    const handler = new ScriptedHandler(
      await rawUpstream((socket) => socket.once('data', () => socket.write(head))),
    )
    const { session } = await connected(handler)
    expect(await statusOf(ask(session, { ...opening, ...version }))).toBe(503)
    expect(handler.failures).toMatchObject([{ kind: 'malformed' }])
  })

  test('the death of the instance ends the stream', async () => {
    const server = createServer()
    const sockets = new WebSocketServer({ server })
    sockets.on('connection', (socket) => socket.terminate())
    const { session } = await connected(new ScriptedHandler(await listening(server)))
    const stream = ask(session, { ...opening, ...version })
    await once(stream.resume(), 'end')
  })
})
