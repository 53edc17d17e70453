import { afterEach, describe, expect, test } from 'vitest'
import { hasOpenssl } from '../../world/certificates.test-support.ts'
import { GatewayTestBed, type SeenRequest } from './gateway-test-bed.test-support.ts'
import { type Http2Case, http2Case } from './http2-case.test-support.ts'

const bed = new GatewayTestBed()
const secureBed = new GatewayTestBed(true)
afterEach(() => Promise.all([bed.close(), secureBed.close()]))

const utf8 = (text: string): string => Buffer.from(text).toString('latin1')
const h2c =
  'Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAoAAAAAIAAAAA\r\n'
const webSocket = 'Connection: Upgrade\r\nUpgrade: websocket\r\n'
const chunked = 'Transfer-Encoding: chunked\r\n'
const hello = '5\r\nhello\r\n0\r\n\r\n'

/** What is sent, without `Host: shop` and `Connection: close`, and what the instance is to receive. `not`: fields it must not see. */
interface Served {
  readonly section: string
  readonly title: string
  readonly head: string
  readonly rest?: string
  readonly seen: Record<string, unknown>
  readonly not?: readonly string[]
}

const served: readonly Served[] = [
  // RFC 9110, 7.8: what a server does not offer is ignored.
  {
    section: '9110 7.8',
    title: 'an offer of HTTP/2',
    head: `GET / HTTP/1.1\r\n${h2c}`,
    seen: { method: 'GET' },
    not: ['upgrade', 'http2-settings'],
  },
  {
    section: '9110 7.8',
    title: 'an offer of HTTP/2 with a body',
    head: `POST / HTTP/1.1\r\n${h2c}Content-Length: 5\r\n`,
    rest: 'hello',
    seen: { body: 'hello' },
  },
  {
    section: '9110 7.8',
    title: 'an offer of HTTP/2 with chunks',
    head: `PUT / HTTP/1.1\r\n${h2c}${chunked}`,
    rest: hello,
    seen: { body: 'hello' },
  },
  {
    section: '9110 7.8',
    title: 'an offer of TLS',
    head: 'OPTIONS / HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: TLS/1.2\r\n',
    seen: { method: 'OPTIONS' },
    not: ['upgrade'],
  },
  {
    section: '6455 4.1',
    title: 'a WebSocket by POST',
    head: `POST / HTTP/1.1\r\n${webSocket}Content-Length: 5\r\n`,
    rest: 'hello',
    seen: { body: 'hello' },
    not: ['upgrade'],
  },
  {
    section: '6455 4.1',
    title: 'a WebSocket with a body',
    head: `GET / HTTP/1.1\r\n${webSocket}Content-Length: 5\r\n`,
    rest: 'hello',
    seen: { body: 'hello' },
    not: ['upgrade'],
  },
  {
    section: '6455 4.1',
    title: 'a WebSocket in HTTP/1.0',
    head: `GET / HTTP/1.0\r\n${webSocket}`,
    seen: { method: 'GET' },
    not: ['upgrade'],
  },
  // RFC 9110, 7.6: fields of the connection, hops, and who passed it on.
  {
    section: '9110 7.6.1',
    title: 'fields that Connection names',
    head: 'GET / HTTP/1.1\r\nConnection: X-Mine,keep-alive , , x-other\r\nX-Mine: 1\r\nX-Other: 2\r\nKeep-Alive: timeout=5\r\nX-Kept: 3\r\n',
    seen: { fields: { 'x-kept': '3' } },
    not: ['x-mine', 'x-other', 'keep-alive'],
  },
  {
    section: '9110 7.6.1',
    title: 'Host and length named in Connection',
    head: 'POST / HTTP/1.1\r\nConnection: host, content-length\r\nContent-Length: 5\r\n',
    rest: 'hello',
    seen: { body: 'hello', fields: { host: 'shop' } },
  },
  {
    section: '9110 7.6.1',
    title: 'fields of older clients',
    head: 'GET / HTTP/1.1\r\nProxy-Connection: keep-alive\r\nTE: trailers\r\n',
    seen: {},
    not: ['proxy-connection', 'te'],
  },
  {
    section: '9110 7.6.2',
    title: 'OPTIONS with hops left',
    head: 'OPTIONS /a HTTP/1.1\r\nMax-Forwards: 3\r\n',
    seen: { fields: { 'max-forwards': '2' } },
  },
  {
    section: '9110 7.6.2',
    title: 'TRACE with hops left',
    head: 'TRACE /a HTTP/1.1\r\nmax-forwards: 1\r\n',
    seen: { fields: { 'max-forwards': '0' } },
  },
  {
    section: '9110 7.6.2',
    title: 'GET with no hops left',
    head: 'GET /a HTTP/1.1\r\nMax-Forwards: 0\r\n',
    seen: { fields: { 'max-forwards': '0' } },
  },
  {
    section: '9110 7.6.3',
    title: 'a request: Via is added',
    head: 'GET / HTTP/1.1\r\n',
    seen: { fields: { via: '1.1 althing' } },
  },
  {
    section: '9110 7.6.3',
    title: 'an earlier Via',
    head: 'GET / HTTP/1.0\r\nVia: 1.1 cdn\r\n',
    seen: { fields: { via: '1.1 cdn, 1.0 althing' } },
  },
  // RFC 9112, 3.2: forms of the target.
  {
    section: '9112 3.2.1',
    title: 'a target with all that a path may have',
    head: `GET //a/../b;c=1/%2F?d=[e]&f=|{g}" HTTP/1.1\r\n`,
    seen: { target: '//a/../b;c=1/%2F?d=[e]&f=|{g}"' },
  },
  {
    section: '9112 3.2.2',
    title: 'an absolute target',
    head: 'GET http://example.org:8080/a?b HTTP/1.1\r\n',
    seen: { target: '/a?b', fields: { host: 'example.org:8080', 'x-forwarded-host': 'example.org:8080' } },
  },
  {
    section: '9112 3.2.2',
    title: 'an absolute target without path',
    head: 'GET HTTP://example.org?b HTTP/1.1\r\n',
    seen: { target: '/?b', fields: { host: 'example.org' } },
  },
  {
    section: '9112 3.2.4',
    title: 'OPTIONS for the whole server',
    head: 'OPTIONS * HTTP/1.1\r\n',
    seen: { target: '*' },
  },
  {
    section: '9112 3.2.4',
    title: 'an absolute OPTIONS for the whole server',
    head: 'OPTIONS http://example.org HTTP/1.1\r\n',
    seen: { target: '*', fields: { host: 'example.org' } },
  },
  // RFC 9112, 2.2 and 5: lines and fields.
  {
    section: '9112 2.2',
    title: 'an empty line before the request',
    head: '\r\nGET /a HTTP/1.1\r\n',
    seen: { target: '/a' },
  },
  {
    section: '9112 5',
    title: 'values in UTF-8 and Latin-1',
    head: `GET / HTTP/1.1\r\nX-A: ${utf8('背景')}\r\nX-B: r\xe9sum\xe9\r\nX-C:\t \r\n`,
    seen: { fields: { 'x-a': utf8('背景'), 'x-b': 'r\xe9sum\xe9', 'x-c': '' } },
  },
  {
    section: '9112 5',
    title: 'a file name in UTF-8 beside a length',
    head: `PUT / HTTP/1.1\r\nContent-Length: 5\r\nContent-Disposition: attachment; filename="${utf8('résumé')}"\r\n`,
    rest: 'hello',
    seen: { body: 'hello', fields: { 'content-disposition': `attachment; filename="${utf8('résumé')}"` } },
  },
  {
    section: '9112 5',
    title: 'more fields than Node.js reads by itself',
    head: `GET / HTTP/1.1\r\n${'A:b\r\n'.repeat(1_500)}X-Last: 1\r\n`,
    seen: { fields: { 'x-last': '1' } },
  },
  // RFC 9110, 6.5 and 8.6; RFC 9112, 6 and 7: bodies.
  {
    section: '9110 8.6',
    title: 'POST without a body',
    head: 'POST / HTTP/1.1\r\n',
    seen: { body: '', fields: { 'content-length': '0' } },
    not: ['transfer-encoding'],
  },
  {
    section: '9110 9.3.1',
    title: 'GET with a body',
    head: 'GET / HTTP/1.1\r\nContent-Length: 5\r\n',
    rest: 'hello',
    seen: { method: 'GET', body: 'hello' },
  },
  {
    section: '9110 9.3.1',
    title: 'GET with chunks',
    head: `GET / HTTP/1.1\r\n${chunked}`,
    rest: hello,
    seen: { body: 'hello' },
  },
  {
    section: '9110 9.3.1',
    title: 'GET with no chunks but the last',
    head: `GET / HTTP/1.1\r\n${chunked}`,
    rest: '0\r\n\r\n',
    seen: { body: '' },
  },
  {
    section: '9110 9.3.5',
    title: 'DELETE with a body',
    head: 'DELETE / HTTP/1.1\r\nContent-Length: 5\r\n',
    rest: 'hello',
    seen: { body: 'hello' },
  },
  {
    section: '9112 6.1',
    title: 'Transfer-Encoding in capitals',
    head: 'POST / HTTP/1.1\r\ntransfer-ENCODING: Chunked\r\n',
    rest: hello,
    seen: { body: 'hello' },
  },
  {
    section: '9112 7.1.1',
    title: 'chunks with extensions',
    head: `POST / HTTP/1.1\r\n${chunked}`,
    rest: '5;a=1;b="c"\r\nhello\r\n00\r\n\r\n',
    seen: { body: 'hello' },
  },
  {
    section: '9112 7.1',
    title: 'chunks that are longer than what is held to be sent again',
    head: `POST / HTTP/1.1\r\n${chunked}`,
    rest: `186a0\r\n${'x'.repeat(100_000)}\r\n0\r\n\r\n`,
    seen: { body: 'x'.repeat(100_000) },
  },
  {
    section: '9110 6.5',
    title: 'fields after the body',
    head: `POST / HTTP/1.1\r\n${chunked}Trailer: X-Sum\r\n`,
    rest: '5\r\nhello\r\n0\r\nX-Sum: 1\r\nHost: other\r\nX-Forwarded-For: 1.1.1.1\r\n\r\n',
    seen: { body: 'hello', fields: { trailer: 'X-Sum' }, trailers: { 'x-sum': '1' } },
  },
  {
    section: '9110 6.5',
    title: 'fields after a long body',
    head: `POST / HTTP/1.1\r\n${chunked}`,
    rest: `20000\r\n${'x'.repeat(0x20000)}\r\n0\r\nX-Sum: 1\r\n\r\n`,
    seen: { body: 'x'.repeat(0x20000), trailers: { 'x-sum': '1' } },
  },
  {
    section: '9110 10.1.1',
    title: 'Expect without a body',
    head: 'GET / HTTP/1.1\r\nExpect: 100-continue\r\n',
    seen: {},
    not: ['expect'],
  },
]

function bytesOf({ head, rest = '' }: Served): string {
  const isOwnHost = !/^(\r\n)?\S+ http:/i.test(head)
  return `${head}${isOwnHost ? 'Host: shop\r\n' : 'Host: ignored\r\n'}Connection: close\r\n\r\n${rest}`
}

function expectSeen(requests: readonly SeenRequest[], { seen, not = [] }: Served): void {
  expect(requests).toHaveLength(1)
  expect(requests[0]).toMatchObject(seen)
  for (const name of not) expect(requests[0]?.fields).not.toHaveProperty(name)
  if ('trailers' in seen) expect(requests[0]?.trailers).toEqual(seen['trailers'])
}

/** A target names the scheme of its connection. */
function overTls(bytes: string): string {
  return bytes.replace(
    /^(\S+ http)(s?):/i,
    (_, start: string, s: string) => `${start}${s === '' ? 's' : ''}:`,
  )
}

/** Those that exist in HTTP/2. */
function inHttp2<Row>(
  rows: readonly Row[],
  textOf: (row: Row) => string,
): { row: Row; request: Http2Case }[] {
  return rows.flatMap((row) => {
    const request = http2Case(textOf(row))
    return request === undefined ? [] : [{ row, request }]
  })
}

test.each(served)('$title is served ($section)', async (row) => {
  const { gateway, requests } = await bed.recorder()
  expect(await bed.exchange(gateway, bytesOf(row))).toMatch(/^HTTP\/1\.1 200 /)
  expectSeen(requests, row)
})

describe.skipIf(!hasOpenssl)('over TLS', () => {
  test.each(served)('$title is served ($section)', async (row) => {
    const { gateway, requests } = await secureBed.recorder()
    expect(await secureBed.exchange(gateway, overTls(bytesOf(row)))).toMatch(/^HTTP\/1\.1 200 /)
    expectSeen(requests, row)
    expect(requests[0]?.fields['x-forwarded-proto']).toBe('https')
  })

  test.each(inHttp2(served, bytesOf))(
    'by HTTP/2, $row.title is served ($row.section)',
    async ({ row, request }) => {
      const { gateway, requests } = await secureBed.recorder()
      expect((await secureBed.exchangeHttp2(gateway, request)).status).toBe(200)
      const via = requests[0]?.fields.via?.replace(/2 althing$/, '1.1 althing')
      expectSeen(
        requests.map((each) => ({ ...each, fields: { ...each.fields, via } })),
        row,
      )
    },
  )
})

/** Whole requests, and the status that answers them. */
const refused: readonly (readonly [
  section: string,
  title: string,
  bytes: string,
  status: number,
  says?: string,
])[] = [
  [
    '9110 7.4',
    'a target of another scheme',
    'GET https://shop/ HTTP/1.1\r\nHost: shop\r\n\r\n',
    400,
    'request target',
  ],
  [
    '9110 4.2.4',
    'a target with a password',
    'GET http://a:b@shop/ HTTP/1.1\r\nHost: shop\r\n\r\n',
    400,
    'request target',
  ],
  ['9110 7.6.2', 'TRACE that ends here', 'TRACE / HTTP/1.1\r\nHost: shop\r\nMax-Forwards: 0\r\n\r\n', 405],
  [
    '9110 7.6.2',
    'OPTIONS that ends here',
    'OPTIONS / HTTP/1.1\r\nHost: shop\r\nMax-Forwards: 0\r\nConnection: close\r\n\r\n',
    200,
  ],
  ['9110 9.3.6', 'a tunnel to anywhere', 'CONNECT shop:443 HTTP/1.1\r\nHost: shop:443\r\n\r\n', 405],
  [
    '9110 10.1.1',
    'an unknown expectation',
    'GET / HTTP/1.1\r\nHost: shop\r\nExpect: a-present\r\n\r\n',
    417,
    'a-present',
  ],
  ['9112 2.2', 'a line that ends with CR alone', 'GET / HTTP/1.1\r\nHost: shop\rX: 1\r\n\r\n', 400],
  ['9112 2.2', 'a blank before the first field', 'GET / HTTP/1.1\r\n Host: shop\r\n\r\n', 400],
  ['9112 3', 'a target with a blank', 'GET /a b HTTP/1.1\r\nHost: shop\r\n\r\n', 400],
  ['9112 3.2', 'a target outside ASCII', `GET /${utf8('背景')} HTTP/1.1\r\nHost: shop\r\n\r\n`, 400, 'url'],
  ['9112 3.2', 'no host', 'GET / HTTP/1.1\r\n\r\n', 400, 'host'],
  ['9112 3.2', 'two hosts', 'GET / HTTP/1.1\r\nHost: shop\r\nHost: shop\r\n\r\n', 400, 'host'],
  ['9112 3.2', 'a host with a path', 'GET / HTTP/1.1\r\nHost: shop/admin\r\n\r\n', 400, 'shop/admin'],
  ['9112 3.2', 'a host with a user', 'GET / HTTP/1.1\r\nHost: me@shop\r\n\r\n', 400],
  ['9112 3.2.4', 'GET for the whole server', 'GET * HTTP/1.1\r\nHost: shop\r\n\r\n', 400, 'request target'],
  [
    '9112 5.1',
    'a blank before the colon',
    'POST / HTTP/1.1\r\nHost: shop\r\nContent-Length : 5\r\n\r\nhello',
    400,
  ],
  ['9112 5.2', 'a folded field', 'GET / HTTP/1.1\r\nHost: shop\r\nX: a\r\n b: c\r\n\r\n', 400],
  ['9112 5.5', 'a zero byte in a value', 'GET / HTTP/1.1\r\nHost: shop\r\nX: a\0b\r\n\r\n', 400],
  [
    '9112 6.1',
    'a length and chunks',
    `POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: 5\r\n${chunked}\r\n${hello}`,
    400,
  ],
  [
    '9112 6.1',
    'chunks and a length',
    `POST / HTTP/1.1\r\nHost: shop\r\n${chunked}Content-Length: 5\r\n\r\n${hello}`,
    400,
  ],
  [
    '9112 6.1',
    'a coding before chunks',
    `POST / HTTP/1.1\r\nHost: shop\r\nTransfer-Encoding: gzip, chunked\r\n\r\n${hello}`,
    501,
    'gzip, chunked',
  ],
  [
    '9112 6.1',
    'a coding after chunks',
    `POST / HTTP/1.1\r\nHost: shop\r\nTransfer-Encoding: chunked, identity\r\n\r\n${hello}`,
    400,
  ],
  ['9112 6.1', 'chunks twice', `POST / HTTP/1.1\r\nHost: shop\r\n${chunked}${chunked}\r\n${hello}`, 400],
  [
    '9112 6.1',
    'an almost chunked coding',
    `POST / HTTP/1.1\r\nHost: shop\r\nTransfer-Encoding: xchunked\r\n\r\n${hello}`,
    501,
  ],
  [
    '9112 6.1',
    'a hidden blank before chunked',
    `POST / HTTP/1.1\r\nHost: shop\r\nTransfer-Encoding: \x0bchunked\r\n\r\n${hello}`,
    400,
  ],
  [
    '9112 6.1',
    'chunks in HTTP/1.0',
    `POST / HTTP/1.0\r\nHost: shop\r\n${chunked}\r\n${hello}`,
    400,
    'HTTP/1.1',
  ],
  [
    '9112 6.3',
    'two lengths',
    'POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nhello',
    400,
  ],
  [
    '9112 6.3',
    'a list of lengths',
    'POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: 5, 5\r\n\r\nhello',
    400,
  ],
  [
    '9112 6.3',
    'a length with a sign',
    'POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: +5\r\n\r\nhello',
    400,
  ],
  ['9112 6.3', 'a length in hex', 'POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: 0x5\r\n\r\nhello', 400],
  [
    '9112 6.3',
    'an endless length',
    `POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: ${'9'.repeat(40)}\r\n\r\nhello`,
    400,
  ],
  [
    '9112 7.1',
    'a chunk size that is none',
    `POST / HTTP/1.1\r\nHost: shop\r\n${chunked}\r\n0x5\r\nhello\r\n0\r\n\r\n`,
    400,
  ],
  [
    '9112 7.1',
    'a chunk longer than its size',
    `POST / HTTP/1.1\r\nHost: shop\r\n${chunked}\r\n2\r\nhello\r\n0\r\n\r\n`,
    400,
  ],
  [
    '9112 7.1',
    'a chunk size that overflows',
    `POST / HTTP/1.1\r\nHost: shop\r\n${chunked}\r\n1${'0'.repeat(16)}5\r\nhello\r\n0\r\n\r\n`,
    400,
  ],
  [
    '9112 7.1.1',
    'a line break inside an extension',
    `POST / HTTP/1.1\r\nHost: shop\r\n${chunked}\r\n5;a\nb\r\nhello\r\n0\r\n\r\n`,
    400,
  ],
  [
    '6585 5',
    'a head over its bound',
    `GET / HTTP/1.1\r\nHost: shop\r\nX: ${'x'.repeat(20_000)}\r\n\r\n`,
    431,
    '16384',
  ],
]

const isPlainOrSecure = hasOpenssl ? [false, true] : [false]

test.each(
  isPlainOrSecure.flatMap((isSecure) =>
    refused.map(([section, title, bytes, status, says = '']) => {
      const wire = isSecure ? 'over TLS, ' : ''
      return [section, wire + title, isSecure ? overTls(bytes) : bytes, status, says, isSecure] as const
    }),
  ),
)('%s: %s reaches no instance', async (_section, _title, bytes, status, says, isSecure) => {
  const from = isSecure ? secureBed : bed
  const { gateway, requests } = await from.recorder()
  const text = await from.exchange(gateway, bytes)
  expect(text).toMatch(new RegExp(`^HTTP/1.1 ${status} `))
  expect(text).toContain(says)
  expect(text.match(/HTTP\/1\.1 \d/g)).toHaveLength(1)
  expect(requests).toEqual([])
  expect(gateway.metrics().failures).toMatchObject({ malformed: 0, reset: 0 })
})

test.skipIf(!hasOpenssl).each(inHttp2(refused, ([, , bytes]) => bytes))(
  'by HTTP/2, $row.1 reaches no instance ($row.0)',
  async ({ row: [, , , status], request }) => {
    const { gateway, requests } = await secureBed.recorder()
    const answer = await secureBed.exchangeHttp2(gateway, request)
    // A request that is malformed in HTTP/2 itself has its stream closed.
    expect([status, undefined]).toContain(answer.status)
    expect(requests).toEqual([])
  },
)

test('requests that are sent behind each other are answered in their order', async () => {
  const { gateway, requests } = await bed.recorder()
  const next = (path: string, more = ''): string => `GET ${path} HTTP/1.1\r\nHost: shop\r\n${more}\r\n`
  const text = await bed.exchange(gateway, next('/1') + next('/2') + next('/3', 'Connection: close\r\n'))
  expect(text.match(/GET \/\d/g)).toEqual(['GET /1', 'GET /2', 'GET /3'])
  expect(requests).toHaveLength(3)
})

test('a connection goes on after an offer that was ignored', async () => {
  const { gateway } = await bed.recorder()
  const client = await bed.client(gateway)
  client.write(`GET /1 HTTP/1.1\r\nHost: shop\r\n${h2c}\r\n`)
  await client.until('GET /1')
  client.write('GET /2 HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n')
  await client.until('GET /2')
})

test('a client that waits for 100 hears it once, and not from an instance that says it too', async () => {
  const gateway = await bed.before((socket) => {
    socket.write('HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok')
  })
  const head =
    'POST / HTTP/1.1\r\nHost: shop\r\nConnection: close\r\nExpect: 100-Continue\r\nContent-Length: 5\r\n\r\n'
  const text = await bed.exchange(gateway, `${head}hello`)
  expect(text.match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 100', 'HTTP/1.1 200'])
})
