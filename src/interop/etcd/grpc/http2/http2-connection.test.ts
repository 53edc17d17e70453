import { describe, expect, test } from 'vitest'
import { frameHead, frameTypes, preface, maxWindowBytes, words } from './frames.ts'
import { encodeHeaders } from './hpack.ts'
import type { Http2Options } from './http2-connection.ts'
import { frameOf, opening, RawClient, request, requestFields, settings } from './raw-client.test-support.ts'

const ok = encodeHeaders({ ':status': '200' })
const ping = frameOf(frameTypes.ping, 0, 0, words(1, 2))
const data = (id: number, bytes: number, flags = 0) =>
  frameOf(frameTypes.data, flags, id, Buffer.alloc(bytes))
const cancel = (id: number) => frameOf(frameTypes.reset, 0, id, words(8))
const widen = (id: number, bytes: number) => frameOf(frameTypes.windowUpdate, 0, id, words(bytes))
const block = (digits: string) => frameOf(frameTypes.headers, 4, 1, Buffer.from(digits, 'hex'))
const unfinished = frameOf(frameTypes.headers, 0, 1)
const many = (count: number, make: (id: number) => Buffer | Buffer[]) =>
  Buffer.concat(Array.from({ length: count }, (_, index) => make(2 * index + 1)).flat())
const sent = (client: RawClient, type: number) => client.frames.filter((frame) => frame.type === type)
const dataBytes = (client: RawClient) =>
  sent(client, frameTypes.data).reduce((sum, { payload }) => sum + payload.length, 0)

describe('a bad client', () => {
  test.each<[string, string, Buffer[]]>([
    ['announces a frame that is too long', 'frameSize', [frameHead(0, 0, 1, 16_385)]],
    ['pads more than it sends', 'protocol', [request(1), frameOf(0, 8, 1, Buffer.of(1))]],
    ['opens a stream below the last', 'protocol', [request(3), request(1)]],
    ['sends on a stream that it never opened', 'protocol', [data(1, 1)]],
    ['interrupts its headers', 'protocol', [unfinished, ping]],
    ['floods empty CONTINUATIONs', 'enhanceYourCalm', [unfinished, many(64, () => frameOf(9, 0, 1))]],
    [
      'floods full CONTINUATIONs',
      'enhanceYourCalm',
      [unfinished, many(5, () => frameOf(9, 0, 1, Buffer.alloc(16_384)))],
    ],
    ['floods pings', 'enhanceYourCalm', [many(20_000, () => ping)]],
    ['floods settings', 'enhanceYourCalm', [many(200, () => settings())]],
    ['floods empty DATA', 'enhanceYourCalm', [request(1), many(20_000, () => data(1, 0))]],
    ['floods resets', 'enhanceYourCalm', [many(20_000, (id) => [request(id), cancel(id)])]],
    ["overflows the connection's window", 'flowControl', [widen(0, maxWindowBytes)]],
    [
      'overflows a window by its settings',
      'flowControl',
      [request(1), widen(1, 1), settings({ initialWindowSize: maxWindowBytes })],
    ],
    ['names a field that no table has', 'compression', [block('be')]],
    ['enlarges the table', 'compression', [block('3fe21f')]],
    ['sends an endless number', 'compression', [block('ff808080808000')]],
    ['pads a Huffman text with zeros', 'compression', [block('048118')]],
  ])('that %s is sent away with %s', (_, code, frames) => {
    const client = new RawClient().send(opening, ...frames)
    expect(client.refusals.at(-1)).toBe(`goAway ${code}`)
    expect(client.socket.writableEnded).toBe(true)
    expect(client.pass(2_000).socket.destroyed).toBe(true)
  })

  const bomb = Buffer.concat([
    encodeHeaders(requestFields),
    encodeHeaders({ a: 'a'.repeat(4_000) }).fill(0x40, 0, 1),
    Buffer.alloc(10_000, 0xbe),
  ])
  test.each<[string, string, Buffer[]]>([
    ['expands its headers from the table', 'enhanceYourCalm', [frameOf(frameTypes.headers, 4, 1, bomb)]],
    ['has a line break in a header', 'protocol', [request(1, { a: 'b\nc' })]],
    ['has an empty path', 'protocol', [request(1, { ':path': '' })]],
    [
      'sends less than its content-length',
      'protocol',
      [request(1, { 'content-length': '2' }), data(1, 1, 1)],
    ],
    ['sends after its end', 'streamClosed', [request(1), data(1, 1, 1), data(1, 1)]],
    ["overflows a stream's window", 'flowControl', [request(1), widen(1, maxWindowBytes)]],
  ])('that %s loses only that stream, with %s', (_, code, frames) => {
    const client = new RawClient().send(opening, ...frames, request(3))
    expect(client.refusals).toEqual([`reset 1 ${code}`])
    expect(client.streams.at(-1)?.headers.get(':path')).toBe('/a')
  })

  test('cannot start more work by resetting its streams', () => {
    const client = new RawClient().send(
      opening,
      many(21, (id) => [request(id), cancel(id)]),
    )
    expect(client.streams).toHaveLength(20)
    expect(client.refusals).toEqual(['reset 41 refusedStream'])
  })

  test('gets no new streams while too many are open, or hold too much', () => {
    expect(new RawClient().send(opening, many(11, request)).refusals).toEqual(['reset 21 refusedStream'])
    const client = new RawClient().send(opening, request(1))
    client.streams[0]?.write(Buffer.alloc(2_000_000))
    expect(client.send(request(3), cancel(1), request(5)).refusals).toEqual(['reset 3 refusedStream'])
  })

  test('that does not read is not read either', () => {
    const reply = encodeHeaders({ ':status': '200', a: 'a'.repeat(10_000) })
    const serve: Http2Options['serve'] = (stream, done) => {
      stream.respond(reply, true)
      done()
    }
    const client = new RawClient({ serve }).send(opening)
    client.isReading = false
    expect(client.send(many(300, request)).socket.isPaused()).toBe(true)
  })
})

describe('flow control', () => {
  test('sends no more than both windows allow, also after the settings shrink one', () => {
    const client = new RawClient().send(opening, settings({ initialWindowSize: 10 }), request(1))
    client.streams[0]?.write(Buffer.alloc(100_000))
    expect(dataBytes(client.send())).toBe(10)
    expect(dataBytes(client.send(settings({ initialWindowSize: 0 }), widen(1, 15)))).toBe(15)
    expect(dataBytes(client.send(widen(1, 200_000)))).toBe(65_535)
    expect(dataBytes(client.send(widen(0, 200_000)))).toBe(100_000)
  })

  test('gives a paused stream no new window, and resets it when the client sends more', () => {
    const client = new RawClient().send(opening, request(1), request(3))
    for (const stream of client.streams) stream.pause()
    client.send(many(16, () => [data(1, 16_384), data(3, 16_384)]))
    client.streams[0]?.resume()
    expect(client.send(data(1, 1), data(3, 1)).refusals).toEqual(['reset 3 flowControl'])
  })
})

test('the replies of one turn of the loop are one write', () => {
  const client = new RawClient().send(opening, many(10, request))
  const before = client.writes
  for (const stream of client.streams) {
    stream.respond(ok)
    stream.write(Buffer.of(1))
    stream.end(encodeHeaders({ a: 'b' }))
  }
  expect([dataBytes(client.send()), client.writes - before]).toEqual([10, 1])
})

test('pings that come over time are no flood', () => {
  const client = new RawClient().send(
    opening,
    many(15_000, () => ping),
  )
  expect(client.pass(15_000).send(many(15_000, () => ping)).refusals).toEqual([])
})

test('the server pings every 30 s, and cuts a client that does not answer', () => {
  const client = new RawClient().send(opening)
  expect(sent(client.pass(29_999), frameTypes.ping)).toHaveLength(0)
  client.pass(1).send(frameOf(frameTypes.ping, 1, 0, sent(client, frameTypes.ping)[0]?.payload))
  expect(sent(client.pass(30_000), frameTypes.ping)).toHaveLength(2)
  expect(client.pass(29_999).socket.destroyed).toBe(false)
  expect(client.pass(1).socket.destroyed).toBe(true)
})

test('a client that sends no settings within 10 s is cut', () => {
  expect(new RawClient().send(preface).pass(10_000).socket.destroyed).toBe(true)
})

test('a connection that closes refuses new streams, and ends after the old ones', () => {
  const client = new RawClient().send(opening, request(1), data(1, 0, 1))
  client.connection.close()
  expect(client.send(request(3), data(3, 5, 1)).refusals).toEqual(['goAway none', 'reset 3 refusedStream'])
  expect(client.socket.writableEnded).toBe(false)
  client.streams[0]?.respond(ok, true)
  expect(sent(client.send(), frameTypes.headers)).toHaveLength(1)
  expect(client.socket.writableEnded).toBe(true)
})

test("a URL is taken as the authority, as etcd's Go client 3.4 sends it", () => {
  // In Huffman code, from RFC 7541, C.6.1.
  const client = new RawClient().send(opening, block('83868441919d29ad171863c78f0b97c8e9ae82ae43d3'))
  expect(client.streams[0]?.headers.get(':authority')).toBe('https://www.example.com')
})
