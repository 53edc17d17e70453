import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { connect } from 'node:net'
import { Agent, request as send } from 'undici'
import { describe, expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import { WebSocket, WebSocketServer } from 'ws'
import type { HttpProxyServer } from '../../../core/contracts/http.ts'
import {
  cleanUp,
  deadAddress,
  echo,
  exchangeBytes,
  listening,
  opaque,
  proxyTo,
  rawUpstream,
  ScriptedHandler,
  upstream,
} from './test-bed.test-support.ts'
import { http1Wires, wires } from './wires.test-support.ts'

describe.each(wires)('requests and replies over $name', (wire) => {
  test.each([0, 1, 1_000, 65_536, 65_537, 3_000_000])(
    'carries a body of %i bytes both ways',
    async (size) => {
      const handler = new ScriptedHandler(await upstream(echo))
      const proxy = await wire.proxyTo(handler)
      const body = opaque(size)
      const reply = await wire.send(proxy, '/echo?x=1', { method: 'POST', body })
      expect(Buffer.from(await reply.body.arrayBuffer()).equals(body)).toBe(true)
      expect(reply.statusCode).toBe(200)
      expect(reply.headers['set-cookie']).toEqual(['a=1', 'b=2'])
      expect(reply.headers['x-althing-node']).toBe('n1')
      await handler.ended.promise
      expect(handler.calls).toEqual(['next 1', 'answered 200', 'ended replied'])
      const httpVersion = wire.isHttp2 ? '2' : '1.1'
      expect(handler.requests).toMatchObject([{ isSecure: wire.isSecure, httpVersion, target: '/echo?x=1' }])
    },
  )

  test('carries a body of unknown length', async () => {
    const proxy = await wire.proxyTo(new ScriptedHandler(await upstream(echo)))
    const parts = Array.from({ length: 40 }, (_, i) => Buffer.alloc(10_000, i))
    const reply = await wire.send(proxy, '/', {
      method: 'PUT',
      body: (async function* () {
        yield* parts
      })() as never,
    })
    expect(Buffer.from(await reply.body.arrayBuffer()).equals(Buffer.concat(parts))).toBe(true)
  })

  test('passes on the fields of the message and not those of the connection', async () => {
    let seen: IncomingMessage['headers'] = {}
    const address = await upstream((request, response) => {
      seen = request.headers
      response.writeHead(200, { 'x-kept': 'yes', 'x-althing-node': 'forged', 'proxy-authenticate': 'Basic' })
      response.end()
    })
    const proxy = await wire.proxyTo(new ScriptedHandler(address))
    const text = await wire.exchangeBytes(
      proxy,
      'GET / HTTP/1.1\r\nHost: h\r\nConnection: close, X-Mine\r\nX-Mine: 1\r\nTE: trailers\r\nProxy-Authorization: s\r\n' +
        'X-Forwarded-For: 1.1.1.1\r\nX-Secret: s\r\nX-Kept: \xe9\r\n\r\n',
    )
    expect(seen).toMatchObject({ host: 'h', 'x-kept': '\xe9', 'x-forwarded-for': '9.9.9.9' })
    for (const name of ['x-mine', 'te', 'proxy-authorization', 'x-secret'])
      expect(seen).not.toHaveProperty(name)
    expect(text).toMatch(/x-kept: yes/i)
    expect(text).toMatch(/x-althing-node: n1/)
    expect(text).not.toMatch(/forged|proxy-authenticate/i)
  })

  test('carries replies that have no body, and heads of HEAD', async () => {
    const address = await upstream((request, response) => {
      if (request.url === '/304') response.writeHead(304, { etag: '"e"' }).end()
      else
        response
          .writeHead(200, { 'content-length': '12' })
          .end(request.method === 'HEAD' ? '' : 'twelve bytes')
    })
    const proxy = await wire.proxyTo(new ScriptedHandler(address))
    const unchanged = await wire.send(proxy, '/304')
    expect([unchanged.statusCode, unchanged.headers.etag, await unchanged.body.text()]).toEqual([
      304,
      '"e"',
      '',
    ])
    const head = await wire.send(proxy, '/', { method: 'HEAD' })
    expect([head.headers['content-length'], await head.body.text()]).toEqual(['12', ''])
  })

  test('a reader that stops reading stops the writer', async () => {
    const total = effort(80, 256) * 1024 * 1024
    let written = 0
    const address = await upstream((request, response) => {
      if (request.url === '/other') {
        response.end()
        return
      }
      const chunk = Buffer.alloc(64 * 1024)
      const write = (): void => {
        while (written < total) {
          written += chunk.length
          if (!response.write(chunk)) {
            response.once('drain', write)
            return
          }
        }
        response.end()
      }
      write()
    })
    const proxy = await wire.proxyTo(new ScriptedHandler(address))
    const reply = await wire.send(proxy, '/')
    let before = -1
    while (written !== before) {
      before = written
      for (let i = 0; i < 20; i++) await (await wire.send(proxy, '/other')).body.dump()
    }
    expect(written).toBeLessThan(64 * 1024 * 1024)
    let received = 0
    for await (const chunk of reply.body) received += (chunk as Buffer).length
    expect(received).toBe(total)
  })

  test('events reach the client as they are sent, and a client that leaves frees the instance', async () => {
    const events = Promise.withResolvers<ServerResponse>()
    const left = Promise.withResolvers<void>()
    const address = await upstream((_request, response) => {
      response.writeHead(200, { 'content-type': 'text/event-stream' }).flushHeaders()
      response.once('close', () => left.resolve())
      events.resolve(response)
    })
    const handler = new ScriptedHandler(address)
    const proxy = await wire.proxyTo(handler)
    const { headers, body } = await wire.send(proxy, '/events')
    expect(headers['content-type']).toBe('text/event-stream')
    const instance = await events.promise
    const received = body[Symbol.asyncIterator]()
    for (const event of ['data: 1\n\n', 'data: 2\n\n']) {
      instance.write(event)
      expect(String((await received.next()).value)).toBe(event)
    }
    body.on('error', () => {}).destroy()
    await left.promise
    await handler.ended.promise
    expect(handler.calls.at(-1)).toBe('ended abandoned')
  })

  test('a body over the bound is refused, announced or not', async () => {
    const handler = new ScriptedHandler(await upstream(echo), await upstream(echo))
    const proxy = await wire.proxyTo(handler, { maxRequestBodyBytes: 100_000 })
    const announced = await wire.send(proxy, '/', { method: 'POST', body: Buffer.alloc(100_001) })
    expect(announced.statusCode).toBe(413)
    expect(await announced.body.json()).toMatchObject({ error: { code: 'too-large', outcome: 'none' } })
    const chunk = 'x'.repeat(0x8000)
    const chunked = await wire.exchangeBytes(
      proxy,
      'POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n',
      ...Array.from({ length: 5 }, () => `8000\r\n${chunk}\r\n`),
    )
    expect(chunked).toMatch(/^HTTP\/1.1 413 /)
    expect(handler.calls).not.toContain('answered 200')
  })

  test('a request that waits for 100 is told to go on, or is refused', async () => {
    const proxy = await wire.proxyTo(new ScriptedHandler(await upstream(echo)), { maxRequestBodyBytes: 10 })
    const head = 'POST / HTTP/1.1\r\nHost: h\r\nConnection: close\r\nExpect: 100-continue\r\n'
    expect(await wire.exchangeBytes(proxy, `${head}Content-Length: 5\r\n\r\nhello`)).toMatch(
      /^HTTP\/1.1 100 Continue\r\n\r\nHTTP\/1.1 200 OK[^]*hello/,
    )
    expect(await wire.exchangeBytes(proxy, `${head}Content-Length: 50\r\n\r\n`)).toMatch(/^HTTP\/1.1 413 /)
  })
})

describe.each(wires)('failing instances, over $name', (wire) => {
  test('a refused connection is a failure before anything was sent, and the body goes whole to the next', async () => {
    const handler = new ScriptedHandler(await deadAddress(), await upstream(echo))
    const proxy = await wire.proxyTo(handler)
    const reply = await wire.send(proxy, '/', { method: 'POST', body: 'once' })
    expect(await reply.body.text()).toBe('once')
    expect(reply.headers['x-althing-node']).toBe('n2')
    await handler.ended.promise
    expect(handler.calls).toEqual([
      'next 1',
      'failed connect refused true',
      'next 2',
      'answered 200',
      'ended replied',
    ])
  })

  test('when the handler has no more to try, its refusal reaches the client as JSON', async () => {
    const proxy = await wire.proxyTo(new ScriptedHandler(await deadAddress()))
    const reply = await wire.send(proxy, '/')
    expect([reply.statusCode, reply.headers['retry-after']]).toEqual([503, '1'])
    expect(await reply.body.json()).toEqual({
      error: { code: 'unavailable', message: 'nobody left', retryable: true, outcome: 'none' },
    })
  })

  test('an instance that dies after the request was sent is a failure in doubt', async () => {
    const handler = new ScriptedHandler(
      await rawUpstream((socket) => socket.once('data', () => socket.destroy())),
    )
    const proxy = await wire.proxyTo(handler)
    expect((await wire.send(proxy, '/')).statusCode).toBe(503)
    expect(handler.calls).toContain('failed reply reset true')
  })

  test('a body that was too long to be held cannot be sent again', async () => {
    const handler = new ScriptedHandler(
      await rawUpstream((socket) => socket.once('data', () => socket.destroy())),
    )
    const proxy = await wire.proxyTo(handler)
    const reply = await wire.send(proxy, '/', { method: 'POST', body: Buffer.alloc(1_000_000) })
    expect(reply.statusCode).toBe(503)
    expect(handler.failures).toMatchObject([{ phase: 'reply', canReplay: false }])
  })

  test('an instance that dies inside a reply breaks the client off: never a short reply that looks whole', async () => {
    const handler = new ScriptedHandler(
      await rawUpstream((socket) =>
        socket.once('data', () => {
          socket.write('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n', () =>
            socket.destroy(),
          )
        }),
      ),
    )
    const proxy = await wire.proxyTo(handler)
    const reply = await wire.send(proxy, '/')
    await expect(reply.body.text()).rejects.toThrow()
    await handler.ended.promise
    expect(handler.calls).toEqual(['next 1', 'answered 200', 'ended broken'])
  })

  test('no reply in time is a timeout', async () => {
    const handler = new ScriptedHandler(await rawUpstream(() => {}))
    const proxy = await wire.proxyTo(handler, { replyTimeout: 100 })
    expect((await wire.send(proxy, '/')).statusCode).toBe(503)
    expect(handler.calls).toContain('failed reply timeout true')
  })

  test.each([
    ['no HTTP', 'SSH-2.0-OpenSSH_9.2\r\n'],
    ['two lengths', 'HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab'],
  ])('a reply that is %s is a malformed one', async (_title, reply) => {
    const handler = new ScriptedHandler(
      await rawUpstream((socket) => socket.once('data', () => socket.write(reply, 'latin1'))),
    )
    const proxy = await wire.proxyTo(handler)
    expect((await wire.send(proxy, '/')).statusCode).toBe(503)
    expect(handler.failures).toMatchObject([{ phase: 'reply', kind: 'malformed' }])
  })

  test.each(['nonsense', 'a b:80', '', '127.0.0.1:99999'])(
    'an instance that gave %j as its address is skipped',
    async (bad) => {
      const handler = new ScriptedHandler(bad, await upstream(echo))
      const proxy = await wire.proxyTo(handler)
      expect((await wire.send(proxy, '/')).statusCode).toBe(200)
      expect(handler.calls[1]).toMatch(/^failed connect/)
    },
  )

  test('a client that leaves ends the request at the instance too', async () => {
    const arrived = Promise.withResolvers<void>()
    const left = Promise.withResolvers<void>()
    const address = await upstream((_request, response) => {
      response.once('close', () => left.resolve())
      arrived.resolve()
    })
    const handler = new ScriptedHandler(address)
    const proxy = await wire.proxyTo(handler)
    const abort = new AbortController()
    const reply = wire.send(proxy, '/', { signal: abort.signal })
    await arrived.promise
    abort.abort()
    await expect(reply).rejects.toThrow()
    await left.promise
    await handler.ended.promise
    expect(handler.calls).toEqual(['next 1', 'ended abandoned'])
  })
})

describe('WebSocket', () => {
  async function echoSockets(): Promise<string> {
    const server = createServer((_request, response) => response.writeHead(426).end('upgrade, please'))
    const sockets = new WebSocketServer({
      server,
      verifyClient: ({ req }: { req: IncomingMessage }) => req.url !== '/no',
    })
    sockets.on('connection', (socket) => {
      socket.on('message', (data, isBinary) => socket.send(data as Buffer, { binary: isBinary }))
    })
    return listening(server)
  }

  async function opened(proxy: HttpProxyServer, path = '/'): Promise<WebSocket> {
    const socket = new WebSocket(`ws://${proxy.address}${path}`)
    cleanUp(() => socket.terminate())
    await once(socket, 'open')
    return socket
  }

  test('carries frames both ways, and the end', async () => {
    const handler = new ScriptedHandler(await deadAddress(), await echoSockets())
    const proxy = await proxyTo(handler)
    const socket = new WebSocket(`ws://${proxy.address}/chat`)
    const open = once(socket, 'open')
    const [reply] = (await once(socket, 'upgrade')) as [IncomingMessage]
    expect(reply.headers['x-althing-node']).toBe('n2')
    await open
    for (const message of [opaque(5), opaque(200_000)]) {
      socket.send(message)
      const [back] = (await once(socket, 'message')) as [Buffer]
      expect(back.equals(message)).toBe(true)
    }
    socket.close(1000)
    expect((await once(socket, 'close'))[0]).toBe(1000)
    await handler.ended.promise
    expect(handler.requests[0]).toMatchObject({ isUpgrade: true, target: '/chat' })
    expect(handler.calls).toEqual([
      'next 1',
      'failed connect refused true',
      'next 2',
      'answered 101',
      'ended replied',
    ])
  })

  test('an instance that says no is heard', async () => {
    const proxy = await proxyTo(new ScriptedHandler(await echoSockets()))
    const socket = new WebSocket(`ws://${proxy.address}/no`)
    const [, reply] = (await once(socket, 'unexpected-response')) as [unknown, IncomingMessage]
    expect(reply.statusCode).toBe(401)
    reply.resume()
    await once(reply, 'end')
  })

  test('the death of the instance closes the client', async () => {
    const handler = new ScriptedHandler(
      await rawUpstream((socket) =>
        socket.once('data', () => {
          socket.write(
            'HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\nbytes',
          )
          socket.once('data', () => socket.destroy())
        }),
      ),
    )
    const proxy = await proxyTo(handler)
    const text = await exchangeBytes(
      proxy.address,
      'GET / HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nearly bytes',
    )
    expect(text).toMatch(/^HTTP\/1.1 101 [^]*\r\n\r\nbytes$/)
    await handler.ended.promise
  })

  test.each([
    ['closes', ''],
    ['answers without HTTP', 'hello there\r\n\r\n'],
    ['answers without end', `HTTP/1.1 101 X\r\nA: ${'a'.repeat(20_000)}`],
    ['smuggles a line break', 'HTTP/1.1 101 X\r\nA: b\nC: d\r\n\r\n'],
  ])('an instance that %s is a failed attempt', async (_title, reply) => {
    const bad = await rawUpstream((socket) => socket.once('data', () => socket.end(reply)))
    const handler = new ScriptedHandler(bad, await echoSockets())
    const proxy = await proxyTo(handler)
    await opened(proxy)
    expect(handler.failures).toHaveLength(1)
    expect(handler.failures[0]?.phase).toBe('reply')
  })
})

describe.each(http1Wires)('hostile input over $name', (wire) => {
  const upgrade = 'Connection: Upgrade\r\nUpgrade: websocket\r\n'
  test.each([
    ['bytes that are no HTTP', '\x16\x03\x01\x02\x00garbage\r\n\r\n', 400],
    [
      'a length and chunks',
      'POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
      400,
    ],
    ['a negative length', 'POST / HTTP/1.1\r\nHost: h\r\nContent-Length: -1\r\n\r\n', 400],
    ['two lengths', 'POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nContent-Length: 5\r\n\r\nabcde', 400],
    ['a list of lengths', 'POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 5, 5\r\n\r\nabcde', 400],
    [
      'chunks inside another coding',
      'POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n',
      400,
    ],
    ['a blank before the colon', 'POST / HTTP/1.1\r\nHost: h\r\nContent-Length : 5\r\n\r\nabcde', 400],
    ['a folded field', 'GET / HTTP/1.1\r\nHost: h\r\nX: a\r\n b: c\r\n\r\n', 400],
    ['two hosts', 'GET / HTTP/1.1\r\nHost: h\r\nHost: i\r\n\r\n', 400],
    ['an upgrade with two hosts', `GET / HTTP/1.1\r\nHost: h\r\nhost: i\r\n${upgrade}\r\n`, 400],
    ['no host', 'GET / HTTP/1.1\r\n\r\n', 400],
    ['a head over its bound', `GET / HTTP/1.1\r\nHost: h\r\nX: ${'x'.repeat(20_000)}\r\n\r\n`, 431],
    ['a tunnel to anywhere', 'CONNECT example.org:443 HTTP/1.1\r\nHost: h\r\n\r\n', 405],
  ])(
    '%s gets an error and a closed connection, and nothing reaches an instance',
    async (_title, bytes, status) => {
      const handler = new ScriptedHandler(await upstream(echo))
      const proxy = await wire.proxyTo(handler)
      const text = await wire.exchangeBytes(proxy, Buffer.from(bytes, 'latin1'))
      expect(text).toMatch(new RegExp(`^HTTP/1.1 ${status} `))
      expect(handler.calls).toEqual([])
      if (status !== 405 && !/Host/.test(bytes)) expect(text).not.toBe('')
      expect((await wire.send(proxy, '/')).statusCode).toBe(200)
    },
  )

  test('garbage after a request does not end up inside its reply', async () => {
    const release = Promise.withResolvers<void>()
    const address = await upstream((_request, response) => {
      response.writeHead(200, { 'content-length': '10' })
      response.write('01234')
      void release.promise.then(() => response.end('56789'))
    })
    const proxy = await wire.proxyTo(new ScriptedHandler(address))
    const bytes = wire.exchangeBytes(proxy, 'GET / HTTP/1.1\r\nHost: h\r\n\r\n\x00\x01garbage\r\n\r\n')
    const text = await bytes
    release.resolve()
    expect(text).not.toMatch(/01234.*HTTP\/1.1 400/s)
  })

  test('a client that never finishes its head is cut off', async () => {
    const proxy = await wire.proxyTo(new ScriptedHandler(), { requestTimeout: 200 })
    expect(await wire.exchangeBytes(proxy, 'GET / HT')).toMatch(/^HTTP\/1.1 408 /)
  })
})

describe('drain and close', () => {
  test('what is under way is finished, and nothing new is taken', async () => {
    const arrived = Promise.withResolvers<void>()
    const release = Promise.withResolvers<void>()
    const address = await upstream((_request, response) => {
      arrived.resolve()
      void release.promise.then(() => response.end('late'))
    })
    const proxy = await proxyTo(new ScriptedHandler(address))
    const reply = send(`http://${proxy.address}/`)
    reply.catch(() => {})
    await arrived.promise
    const drained = proxy.drain(30_000)
    const isRefused = (): Promise<boolean> =>
      new Promise((resolve) => {
        const socket = connect(Number(proxy.address.split(':')[1]), '127.0.0.1', () => {
          socket.destroy()
          resolve(false)
        })
        socket.on('error', () => resolve(true))
      })
    await expect.poll(isRefused).toBe(true)
    release.resolve()
    const { headers, body } = await reply
    expect([headers.connection, await body.text()]).toEqual(['close', 'late'])
    await drained
  })

  test('a request on a kept connection is answered, and told to be the last there', async () => {
    const proxy = await proxyTo(new ScriptedHandler(await upstream(echo), await upstream(echo)))
    const dispatcher = new Agent({ connections: 1 })
    cleanUp(() => dispatcher.destroy())
    const first = await send(`http://${proxy.address}/`, { dispatcher })
    await first.body.dump()
    expect(first.headers.connection).toBe('keep-alive')
    const drained = proxy.drain(30_000)
    const last = await send(`http://${proxy.address}/`, { dispatcher })
    await last.body.dump()
    expect([last.statusCode, last.headers.connection]).toEqual([200, 'close'])
    await drained
  })

  test('a reply that a slow reader has not taken yet is not cut short', async () => {
    const size = 8 * 1024 * 1024
    const address = await upstream((_request, response) => response.end(Buffer.alloc(size)))
    const handler = new ScriptedHandler(address)
    const proxy = await proxyTo(handler)
    const { body } = await send(`http://${proxy.address}/`)
    const drained = proxy.drain(30_000)
    expect((await body.arrayBuffer()).byteLength).toBe(size)
    await drained
  })

  test('connections that wait to be accepted are served', async () => {
    const proxy = await proxyTo(new ScriptedHandler(await upstream(echo)))
    const port = Number(proxy.address.split(':')[1])
    const replies = Array.from({ length: 50 }, async () => {
      const socket = connect(port, '127.0.0.1')
      socket.write('GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n')
      const chunks: Buffer[] = []
      for await (const chunk of socket) chunks.push(chunk as Buffer)
      return Buffer.concat(chunks).toString('latin1').slice(0, 12)
    })
    // The system has taken them by the next turn, and the proxy at most one of them.
    await new Promise((resolve) => setImmediate(resolve))
    const drained = proxy.drain(20_000)
    expect(new Set(await Promise.all(replies))).toEqual(new Set(['HTTP/1.1 200']))
    await drained
  })

  test('what does not end in time is cut, tunnels too', async () => {
    const server = createServer()
    const sockets = new WebSocketServer({ server })
    cleanUp(() => sockets.close())
    const handler = new ScriptedHandler(await listening(server))
    const proxy = await proxyTo(handler)
    const socket = new WebSocket(`ws://${proxy.address}/`)
    await once(socket, 'open')
    const closed = once(socket, 'close')
    await proxy.drain(20)
    expect((await closed)[0]).toBe(1006)
    expect(handler.calls.at(-1)).toBe('ended replied')
  })

  test('close does not wait for a drain that is under way', async () => {
    const arrived = Promise.withResolvers<void>()
    const address = await upstream(() => arrived.resolve())
    const proxy = await proxyTo(new ScriptedHandler(address))
    const reply = send(`http://${proxy.address}/`)
    const failed = expect(reply).rejects.toThrow()
    await arrived.promise
    const drained = proxy.drain(1_000_000)
    await proxy.close()
    await drained
    await failed
  })

  test('an address that is taken is refused', async () => {
    const address = await upstream(echo)
    await expect(proxyTo(new ScriptedHandler(), { address })).rejects.toMatchObject({ code: 'unavailable' })
    await expect(proxyTo(new ScriptedHandler(), { address: 'nowhere' })).rejects.toMatchObject({
      code: 'invalid-argument',
    })
  })

  test('connections to instances that are gone are closed when idle', async () => {
    const closed = Promise.withResolvers<void>()
    const server = createServer(echo)
    server.on('connection', (socket) => socket.once('close', () => closed.resolve()))
    const address = await listening(server)
    const proxy = await proxyTo(new ScriptedHandler(address))
    await (await send(`http://${proxy.address}/`)).body.dump()
    proxy.retain(new Set([address]))
    await (await send(`http://${proxy.address}/`)).body.dump()
    proxy.retain(new Set())
    await closed.promise
  })
})
