import type { Socket } from 'node:net'
import { afterEach, describe, expect, test } from 'vitest'
import { hasOpenssl } from '../../world/certificates.test-support.ts'
import { GatewayTestBed } from './gateway-test-bed.test-support.ts'
import { type Http2Answer, type Http2Case, http2Case } from './http2-case.test-support.ts'

const bed = new GatewayTestBed()
const secureBed = new GatewayTestBed(true)
afterEach(() => Promise.all([bed.close(), secureBed.close()]))

const utf8 = (text: string): string => Buffer.from(text).toString('latin1')
const ask = (method = 'GET', version = '1.1'): string =>
  `${method} / HTTP/${version}\r\nHost: shop\r\nConnection: close\r\n\r\n`
const length = 'Content-Length: 2\r\n'
const chunked = 'Transfer-Encoding: chunked\r\n'
const hello = '5\r\nhello\r\n0\r\n\r\n'

interface Passed {
  readonly section: string
  readonly title: string
  readonly request?: string
  /** What the instance sends. */
  readonly reply: string
  /** The instance closes after it. */
  readonly closes?: boolean
  readonly has: readonly (string | RegExp)[]
  readonly not?: RegExp
}

const passed: readonly Passed[] = [
  // RFC 9112, 4: the status line.
  {
    section: '9112 4',
    title: 'words in UTF-8',
    reply: `HTTP/1.1 404 ${utf8('Не найдено')}\r\n${length}\r\nno`,
    has: [`HTTP/1.1 404 ${utf8('Не найдено')}\r\n`, /no$/],
  },
  {
    section: '9112 4',
    title: 'words in Latin-1',
    reply: `HTTP/1.1 404 Non trouv\xe9\r\n${length}\r\nno`,
    has: ['HTTP/1.1 404 Non trouv\xe9\r\n', /no$/],
  },
  {
    section: '9112 4',
    title: 'a status without words',
    reply: `HTTP/1.1 200 \r\n${length}\r\nok`,
    has: ['HTTP/1.1 200 \r\n', /ok$/],
  },
  {
    section: '9112 4',
    title: 'a status without words or blank',
    reply: `HTTP/1.1 200\r\n${length}\r\nok`,
    has: ['HTTP/1.1 200 \r\n', /ok$/],
  },
  {
    section: '9110 15',
    title: 'a status that nobody knows',
    reply: `HTTP/1.1 799 Odd\r\n${length}\r\nok`,
    has: ['HTTP/1.1 799 Odd\r\n', /ok$/],
  },
  {
    section: '9110 2.5',
    title: 'an older version',
    reply: `HTTP/1.0 200 OK\r\n${length}\r\nok`,
    has: ['HTTP/1.1 200 OK\r\n', /ok$/],
  },
  // RFC 9110, 15.2: replies before the reply.
  {
    section: '9110 15.2',
    title: 'early hints',
    reply: `HTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload\r\nConnection: X\r\nX: 1\r\n\r\nHTTP/1.1 200 OK\r\n${length}\r\nok`,
    has: [/^HTTP\/1\.1 103 Early Hints\r\nLink: <\/a\.css>; rel=preload\r\n\r\nHTTP\/1\.1 200 OK\r\n/, /ok$/],
  },
  {
    section: '9110 15.2',
    title: 'several of them',
    reply: `HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 199 Odd\r\n\r\nHTTP/1.1 200 OK\r\n${length}\r\nok`,
    has: [/^HTTP\/1\.1 102 Processing\r\n\r\nHTTP\/1\.1 199 Odd\r\n\r\nHTTP\/1\.1 200 OK\r\n/],
  },
  {
    section: '9110 15.2',
    title: 'early hints for HTTP/1.0',
    request: ask('GET', '1.0'),
    reply: `HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\n${length}\r\nok`,
    has: [/^HTTP\/1\.1 200 OK\r\n/],
  },
  {
    section: '9110 10.1.1',
    title: 'a 100 that nobody waits for',
    reply: `HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n${length}\r\nok`,
    has: [/^HTTP\/1\.1 200 OK\r\n/, /ok$/],
  },
  // Replies without a body.
  {
    section: '9110 9.3.2',
    title: 'HEAD with a length',
    request: ask('HEAD'),
    reply: 'HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n',
    has: ['Content-Length: 12\r\n', /\r\n\r\n$/],
  },
  {
    section: '9110 9.3.2',
    title: 'HEAD with chunks',
    request: ask('HEAD'),
    reply: `HTTP/1.1 200 OK\r\n${chunked}Trailer: X\r\n\r\n`,
    has: [/^HTTP\/1\.1 200 OK[^]*\r\n\r\n$/],
  },
  {
    section: '9110 15.3.5',
    title: '204 with a length',
    reply: 'HTTP/1.1 204 No Content\r\nContent-Length: 0\r\nETag: "e"\r\n\r\n',
    has: ['HTTP/1.1 204 No Content\r\nETag: "e"\r\n', /\r\n\r\n$/],
    not: /length|chunked/i,
  },
  {
    section: '9110 15.3.5',
    title: '204 with chunks',
    reply: `HTTP/1.1 204 No Content\r\n${chunked}\r\n0\r\n\r\n`,
    has: [/^HTTP\/1\.1 204 [^]*\r\n\r\n$/],
    not: /length|chunked|\n0/i,
  },
  {
    section: '9110 15.4.5',
    title: '304 with the length of what is not sent',
    reply: 'HTTP/1.1 304 Not Modified\r\nContent-Length: 5000\r\nETag: "e"\r\n\r\n',
    has: ['ETag: "e"\r\n', 'Content-Length: 5000\r\n', /\r\n\r\n$/],
  },
  // RFC 9112, 5: fields.
  {
    section: '9112 5',
    title: 'a file name in UTF-8, after the length',
    reply: `HTTP/1.1 200 OK\r\n${length}Content-Disposition: attachment; filename="${utf8('背景.pdf')}"\r\n\r\nok`,
    has: [`filename="${utf8('背景.pdf')}"\r\n`, /ok$/],
  },
  {
    section: '9112 5',
    title: 'a file name in Latin-1, after the length',
    reply: `HTTP/1.1 200 OK\r\n${length}Content-Disposition: attachment; filename="r\xe9sum\xe9"\r\n\r\nok`,
    has: ['filename="r\xe9sum\xe9"\r\n', /ok$/],
  },
  {
    section: '9112 5',
    title: 'a file name in UTF-8, before the length',
    reply: `HTTP/1.1 200 OK\r\nContent-Disposition: attachment; filename="${utf8('é')}"\r\n${length}\r\nok`,
    has: [`filename="${utf8('é')}"\r\n`, /ok$/],
  },
  {
    section: '9112 5',
    title: 'names in their own letters, and repeated fields in order',
    reply: `HTTP/1.1 200 OK\r\n${length}Set-COOKIE: a=1\r\nX: 1\r\nSet-Cookie: b=2; Expires=Wed, 21 Oct 2026 07:28:00 GMT\r\n\r\nok`,
    has: ['Set-COOKIE: a=1\r\nX: 1\r\nSet-Cookie: b=2; Expires=Wed, 21 Oct 2026 07:28:00 GMT\r\n'],
  },
  {
    section: '9112 5',
    title: 'more fields than Node.js reads by itself',
    reply: `HTTP/1.1 200 OK\r\n${length}${'A: b\r\n'.repeat(1_500)}X-Last: 1\r\n\r\nok`,
    has: ['X-Last: 1\r\n', /ok$/],
  },
  {
    section: '9112 5',
    title: 'a head of 200 KiB',
    reply: `HTTP/1.1 200 OK\r\n${length}Content-Security-Policy: ${'x'.repeat(200 * 1024)}\r\n\r\nok`,
    has: [/^HTTP\/1\.1 200 OK\r\n/, /x{204800}\r\n/, /ok$/],
  },
  {
    section: '9110 7.6.1',
    title: 'fields of the connection',
    reply: `HTTP/1.1 200 OK\r\n${length}Connection: X-Mine\r\nX-Mine: 1\r\nKeep-Alive: timeout=9\r\nUpgrade: h2c\r\nX-Kept: 1\r\n\r\nok`,
    has: ['X-Kept: 1\r\n'],
    not: /x-mine|timeout=9|h2c/i,
  },
  {
    section: '9110 6.6.1',
    title: 'its own date',
    reply: `HTTP/1.1 200 OK\r\n${length}Date: Wed, 21 Oct 2015 07:28:00 GMT\r\n\r\nok`,
    has: ['Date: Wed, 21 Oct 2015 07:28:00 GMT\r\n'],
    not: /Date[^]*Date/i,
  },
  // RFC 9112, 6 to 8: where a body ends.
  {
    section: '9112 7.1',
    title: 'chunks',
    reply: `HTTP/1.1 200 OK\r\n${chunked}\r\n${hello}`,
    has: ['Transfer-Encoding: chunked\r\n', /\r\n\r\n5\r\nhello\r\n0\r\n\r\n$/],
  },
  {
    section: '9112 7.1',
    title: 'chunks for HTTP/1.0',
    request: ask('GET', '1.0'),
    reply: `HTTP/1.1 200 OK\r\n${chunked}Trailer: X-Sum\r\n\r\n5\r\nhello\r\n0\r\nX-Sum: 1\r\n\r\n`,
    has: [/\r\n\r\nhello$/],
    not: /chunked|x-sum/i,
  },
  {
    section: '9110 6.5',
    title: 'fields after the body',
    reply: `HTTP/1.1 200 OK\r\n${chunked}Trailer: X-Sum\r\n\r\n5\r\nhello\r\n0\r\nX-Sum: 1\r\nX-Althing-Node: forged\r\n\r\n`,
    has: ['Trailer: X-Sum\r\n', /\r\n0\r\nX-Sum: 1\r\n\r\n$/],
  },
  {
    section: '9112 6.3',
    title: 'a body that ends with the connection',
    reply: 'HTTP/1.1 200 OK\r\n\r\nhello',
    closes: true,
    has: ['Transfer-Encoding: chunked\r\n', /\r\n\r\n5\r\nhello\r\n0\r\n\r\n$/],
  },
  {
    section: '9112 6.3',
    title: 'a body that ends with the connection, for HTTP/1.0',
    request: ask('GET', '1.0'),
    reply: 'HTTP/1.0 200 OK\r\n\r\nhello',
    closes: true,
    has: [/\r\n\r\nhello$/],
    not: /chunked/i,
  },
]

test.each(passed)('$title: passed on ($section)', async ({ request = ask(), reply, closes, has, not }) => {
  const gateway = await bed.before((socket) => {
    socket.write(reply, 'latin1')
    if (closes === true) socket.end()
  })
  // Twice, since the second may meet what the first has left on the connection to the instance.
  for (const text of [await bed.exchange(gateway, request), await bed.exchange(gateway, request)]) {
    for (const part of has) {
      if (typeof part === 'string') expect(text).toContain(part)
      else expect(text).toMatch(part)
    }
    if (not !== undefined) expect(text).not.toMatch(not)
  }
  expect(gateway.metrics()).toMatchObject({ broken: 0, failures: { malformed: 0, reset: 0, 'too-large': 0 } })
})

/** What a client of HTTP/1.1 has read, in the form of HTTP/2. */
function readOf(text: string): Omit<Http2Answer, 'trailers'> {
  const early: number[] = []
  let rest = text
  for (let hint = earlyReply.exec(rest); hint !== null; hint = earlyReply.exec(rest)) {
    early.push(Number(hint[1]))
    rest = rest.slice(hint[0].length)
  }
  const [head = '', ...bodies] = rest.split('\r\n\r\n')
  const [line = '', ...lines] = head.split('\r\n')
  const fields: Record<string, string> = {}
  for (const field of lines) {
    const [, name = '', value = ''] = /^([^:]+): ?(.*)$/.exec(field) ?? []
    const lower = name.toLowerCase()
    fields[lower] = fields[lower] === undefined ? value : `${fields[lower]}, ${value}`
  }
  const body = bodies.join('\r\n\r\n')
  const chunk =
    fields['transfer-encoding'] === undefined ? body : (/^\d+\r\n([^]*?)\r\n0/.exec(body)?.[1] ?? '')
  return { status: Number(line.split(' ')[1]), early, fields: ofMessage(fields), body: chunk }
}

const earlyReply = /^HTTP\/1\.1 (1\d\d)[^]*?\r\n\r\n/

function ofMessage(fields: Http2Answer['fields']): Record<string, string> {
  const { connection: _, 'transfer-encoding': __, date: ___, 'x-request-id': ____, ...others } = fields
  return Object.fromEntries(Object.entries(others).map(([name, value]) => [name, [value].flat().join(', ')]))
}

/** Clients of HTTP/2, Node's own among them, take no heads as long as those of HTTP/1.1. */
const passedInHttp2 = passed.filter(
  ({ request = ask(), reply }) => http2Case(request) !== undefined && reply.length < 64 * 1024,
)

test.skipIf(!hasOpenssl).each(passedInHttp2)(
  '$title: the same by HTTP/2 as by HTTP/1.1 ($section)',
  async ({ request = ask(), reply, closes }) => {
    const gateway = await secureBed.before((socket) => {
      socket.write(reply, 'latin1')
      if (closes === true) socket.end()
    })
    const known = readOf(await secureBed.exchange(gateway, request))
    const { trailers, ...answer } = await secureBed.exchangeHttp2(gateway, http2Case(request) as Http2Case)
    const status = (known.status as number) > 599 ? 500 : known.status
    expect({ ...answer, fields: ofMessage(answer.fields) }).toEqual({ ...known, status })
    expect(Object.entries(trailers)).toEqual(/\nX-Sum/.test(reply) ? [['x-sum', '1']] : [])
  },
)

const malformed: readonly (readonly [section: string, title: string, reply: string])[] = [
  [
    '9110 7.8',
    'another protocol, unasked',
    'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n',
  ],
  ['9110 7.8', 'another protocol that it does not name', 'HTTP/1.1 101 Switching Protocols\r\n\r\n'],
  ['9112 4', 'a status that is none', `HTTP/1.1 20 OK\r\n${length}\r\nok`],
  ['9112 5.1', 'a blank before the colon', `HTTP/1.1 200 OK\r\n${length}X : 1\r\n\r\nok`],
  [
    '9112 6.1',
    'a coding that nobody asked for',
    `HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n${hello}`,
  ],
  ['9112 6.1', 'a length and chunks', `HTTP/1.1 200 OK\r\n${length}${chunked}\r\n${hello}`],
  ['9112 6.3', 'two lengths', `HTTP/1.1 200 OK\r\n${length}Content-Length: 3\r\n\r\nok`],
]

test.each(malformed)('%s: %s is a 502 that counts against the instance', async (_section, _title, reply) => {
  const gateway = await bed.before((socket) => socket.write(reply, 'latin1'))
  expect(await bed.exchange(gateway, ask())).toMatch(/^HTTP\/1\.1 502 /)
  expect(gateway.metrics().failures.malformed).toBe(1)
})

const short: readonly (readonly [title: string, reply: string, ending: 'end' | 'reset'])[] = [
  ['chunks without the last', `HTTP/1.1 200 OK\r\n${chunked}\r\n5\r\nhello\r\n`, 'end'],
  [
    'chunks without the last, on a connection that was to close',
    `HTTP/1.1 200 OK\r\nConnection: close\r\n${chunked}\r\n5\r\nhello\r\n`,
    'end',
  ],
  ['less than its length', 'HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 10\r\n\r\nhello', 'end'],
  ['a body that ends with the connection, which breaks', 'HTTP/1.1 200 OK\r\n\r\nhello', 'reset'],
]

test.each(short)('9112 8: %s does not look whole', async (_title, reply, ending) => {
  let instance: Socket | undefined
  const gateway = await bed.before((socket) => {
    instance = socket
    socket.write(reply, 'latin1')
  })
  const client = await bed.client(gateway)
  client.write(ask())
  await client.until('hello')
  if (ending === 'end') instance?.end()
  else instance?.resetAndDestroy()
  await client.closed
  expect(client.received).not.toMatch(/0\r\n\r\n$/)
  expect(gateway.metrics()).toMatchObject({ broken: 1 })
})

describe('bounds', () => {
  test('a reply whose head is over the bound blames nobody, and is not asked for again', async () => {
    let asked = 0
    const gateway = await bed.before((socket) => {
      asked += 1
      socket.write(`HTTP/1.1 200 OK\r\n${length}X: ${'x'.repeat(300 * 1024)}\r\n\r\nok`)
    })
    const text = await bed.exchange(gateway, ask())
    expect(text).toMatch(/^HTTP\/1\.1 502 /)
    expect(text).toContain('the response headers exceed 262144 bytes')
    expect(asked).toBe(1)
    expect(gateway.metrics()).toMatchObject({ failures: { malformed: 0, 'too-large': 1 }, ejections: 0 })
    expect(gateway.instances()).toMatchObject([{ state: 'up' }])
  })
})

test('a head whose body is not there yet reaches the client at once', async () => {
  const gateway = await bed.before((socket) => {
    socket.write(`HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n${chunked}\r\n`)
  })
  const client = await bed.client(gateway)
  client.write(ask())
  await client.until('text/event-stream\r\n')
  expect(client.received).toMatch(/^HTTP\/1\.1 200 OK\r\n/)
})

test('an instance that answers before it has the whole body, and closes, is heard', async () => {
  const gateway = await bed.before((socket) => {
    socket.end('HTTP/1.1 401 Unauthorized\r\nContent-Length: 2\r\nConnection: close\r\n\r\nno')
  })
  const client = await bed.client(gateway)
  client.write(`POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: 1000000\r\n\r\n${'x'.repeat(100_000)}`)
  await client.until('\r\n\r\nno')
  expect(client.received).toMatch(/^HTTP\/1\.1 401 /)
  client.write('x'.repeat(900_000))
  client.write(ask())
  await client.closed
  expect(client.received.match(/HTTP\/1\.1 401/g)).toHaveLength(2)
})

test('a WebSocket that the instance opens without saying so is a 502 with the reason', async () => {
  const gateway = await bed.before((socket) => {
    socket.write('HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\nframes')
  })
  const handshake =
    'Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n'
  const text = await bed.exchange(gateway, `GET / HTTP/1.1\r\nHost: shop\r\n${handshake}\r\n`)
  expect(text).toMatch(/^HTTP\/1\.1 502 /)
  expect(text).toContain('101 came without Connection: Upgrade')
})

test.each([
  ['GET', /^HTTP\/1\.1 200 /],
  ['POST', /^HTTP\/1\.1 502 [^]*"outcome":"unknown"/],
])('9112 9.3.1: %s on a kept connection that the instance closes just then', async (method, answer) => {
  const used = new Set<Socket>()
  const gateway = await bed.before((socket) => {
    if (used.has(socket)) socket.destroy()
    else socket.write(`HTTP/1.1 200 OK\r\n${length}\r\nok`)
    used.add(socket)
  })
  expect(await bed.exchange(gateway, ask())).toMatch(/^HTTP\/1\.1 200 /)
  expect(await bed.exchange(gateway, ask(method))).toMatch(answer)
  expect(gateway.metrics().failures).toMatchObject({ reset: 1, refused: 0 })
})
