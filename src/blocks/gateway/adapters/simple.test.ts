import { connect } from 'node:net'
import { describe, expect, test } from 'vitest'
import { compareRequest, requestSeeds } from '../../../../test/fuzz/targets/request-target.ts'
import type { ProxyHandler, ProxyRequest } from '../../../core/contracts/http.ts'
import {
  cleanUp,
  echo,
  exchangeBytes,
  proxyTo,
  rawUpstream,
  ScriptedHandler,
  upstream,
} from './test-bed.test-support.ts'

describe('a simple request', () => {
  test('is read as Node.js reads it', () => {
    const verdicts = requestSeeds.map((seed) => compareRequest(Buffer.from(seed, 'latin1')))
    expect(verdicts).toEqual([
      'accepted GET false',
      'accepted POST true',
      'accepted HEAD false',
      ...Array.from({ length: 3 }, () => 'left to Node.js'),
    ])
  })

  test.each([
    ['the end is missing', 'GET / HTTP/1.1\r\nHost: a\r\n'],
    ['a part of the body is missing', 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhell'],
    ['more follows', 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello!'],
    ['a GET has a body', 'GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\na'],
    ['a length has a sign', 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: +1\r\n\r\na'],
    ['a length comes twice', 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\na'],
    [
      'the body is over the bound',
      `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2000\r\n\r\n${'a'.repeat(2_000)}`,
    ],
    ['a line ends without CR', 'GET / HTTP/1.1\nHost: a\r\n\r\n'],
    ['a field is folded', 'GET / HTTP/1.1\r\nHost: a\r\n b\r\n\r\n'],
    ['there is no host', 'GET / HTTP/1.1\r\nAccept: a\r\n\r\n'],
    ['the host is none', 'GET / HTTP/1.1\r\nHost: a/b\r\n\r\n'],
    ['the target names a host', 'GET http://a/ HTTP/1.1\r\nHost: a\r\n\r\n'],
    ['the connection is to close', 'GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n'],
    ['it is older', 'GET / HTTP/1.0\r\nHost: a\r\n\r\n'],
    ['a field is one of every object', 'GET / HTTP/1.1\r\nHost: a\r\nValueOf: a\r\nConstructor: a\r\n\r\n'],
  ])('is none when %s', (_title, text) => {
    expect(compareRequest(Buffer.from(text, 'latin1'))).toBe('left to Node.js')
  })
})

/** Sends every request to the same instance. */
function toOne(address: string): ProxyHandler & { readonly requests: ProxyRequest[] } {
  const requests: ProxyRequest[] = []
  const step = { kind: 'forward', address, requestHeaders: {}, replyHeaders: { 'x-node': 'n' } } as const
  const exchange = { next: () => step, failed: () => {}, answered: () => {}, ended: () => {} }
  return {
    requests,
    begin(request) {
      requests.push(request)
      return exchange
    },
  }
}

describe('a connection', () => {
  test('serves requests cut at any byte, one after the other, in their order', async () => {
    const handler = toOne(await upstream(echo))
    const proxy = await proxyTo(handler)
    const first = 'POST /1 HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\none'
    const text = `${first}${first.replace('/1', '/2').replace('one', 'two')}GET /3 HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n`
    const port = Number(proxy.address.split(':')[1])
    const bodies = async (cut: number): Promise<string> => {
      const socket = connect({ port, host: '127.0.0.1', noDelay: true })
      cleanUp(() => socket.destroy())
      await new Promise<void>((resolve) => socket.write(text.slice(0, cut), () => resolve()))
      // The proxy has read the first part when it has answered another client.
      await exchangeBytes(proxy.address, 'GET /other HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n')
      socket.write(text.slice(cut))
      let received = ''
      for await (const chunk of socket) received += String(chunk)
      return received.replace(/HTTP\/1\.1 200 OK[^]*?\r\n\r\n/g, '|').replace(/\r\n/g, '')
    }
    const all = await Promise.all(Array.from({ length: text.length - 1 }, (_, i) => bodies(i + 1)))
    expect(new Set(all)).toEqual(new Set(['|one|two|']))
  })

  test.each([
    ['a length', 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\nDate: now\r\n\r\nhi'],
    ['no length', 'HTTP/1.1 200 Fine\r\nContent-Disposition: \xe9\r\n\r\nhi'],
    [
      'chunks',
      'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: X\r\n\r\n2\r\nhi\r\n0\r\nX: 1\r\n\r\n',
    ],
    [
      'hints before it',
      'HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 404 No\r\nContent-Length: 0\r\n\r\n',
    ],
    ['status 204', 'HTTP/1.1 204 No Content\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\n\r\n'],
    ['status 304', 'HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n'],
    ['a long body', `HTTP/1.1 200 OK\r\nContent-Length: 50000\r\n\r\n${'a'.repeat(50_000)}`],
  ])('carries a reply with %s as the server of Node.js writes it', async (_title, reply) => {
    const proxy = await proxyTo(
      toOne(await rawUpstream((socket) => socket.on('data', () => socket.end(reply, 'latin1')))),
    )
    const ask = async (method: string, field: string): Promise<string> => {
      const request = `${method} / HTTP/1.1\r\nHost: a\r\n${field}\r\n`
      const end = 'GET http://[ HTTP/1.1\r\n\r\n'
      const text = await new Promise<string>((resolve) => {
        const socket = connect(Number(proxy.address.split(':')[1]), '127.0.0.1')
        let received = ''
        socket.on('data', (chunk) => {
          received += chunk.toString('latin1')
          // Whatever came, the connection is still one for another request.
          if (/\r\n\r\n/.test(received)) socket.write(end)
        })
        socket.on('close', () => resolve(received)).on('error', () => {})
        socket.write(request)
      })
      return text.replace(/Date: \w{3},.*/g, 'Date: some').replace(/HTTP\/1\.1 400[^]*/, '')
    }
    for (const method of ['GET', 'HEAD'])
      expect(await ask(method, '')).toBe(await ask(method, 'TE: trailers\r\n'))
  })

  test('tells of a client that leaves while it waits', async () => {
    const handler = new ScriptedHandler(
      await rawUpstream((socket) => socket.on('data', () => client.destroy())),
    )
    const proxy = await proxyTo(handler)
    const client = connect(Number(proxy.address.split(':')[1]), '127.0.0.1')
    client.write('GET / HTTP/1.1\r\nHost: a\r\n\r\n')
    await handler.ended.promise
    expect(handler.calls).toEqual(['next 1', 'ended abandoned'])
  })
})
