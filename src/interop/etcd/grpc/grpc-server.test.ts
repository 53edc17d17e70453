import { once } from 'node:events'
import { type ClientHttp2Session, connect, type OutgoingHttpHeaders, type Settings } from 'node:http2'
import { type AddressInfo, createServer } from 'node:net'
import * as fc from 'fast-check'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { untilFired } from '../../../core/contracts/waiting.ts'
import { HandTimers } from '../../../blocks/gateway/gateway-test-bed.test-support.ts'
import { createNodeWorld } from '../../../world/node-world.ts'
import { Http2Exchange } from '../gateway/exchange.ts'
import { frame } from './framing.ts'
import type { GrpcCall } from './grpc-call.ts'
import { GrpcError } from './grpc-error.ts'
import { GrpcServer } from './grpc-server.ts'

const timers = new HandTimers()
let waiting: GrpcCall | undefined

/** Sends the metadata that the header `names` lists, and then every message that it gets. */
async function echo(call: GrpcCall): Promise<undefined> {
  const names = call.metadata('names')?.split(',') ?? []
  await call.send(Buffer.from(names.map((name) => call.metadata(name)).join('\n'), 'latin1'))
  for (let message = await call.receive(); message !== undefined; message = await call.receive())
    await call.send(message)
}

async function wait(call: GrpcCall): Promise<undefined> {
  waiting = call
  call.begin()
  await untilFired(call.signal)
}

const server = new GrpcServer({
  world: { ...createNodeWorld({ dataFolder: '.' }), timers },
  routes: [
    { path: '/echo', isEndless: false, serve: echo },
    { path: '/wait', isEndless: true, serve: wait },
  ],
  messageBytesMax: 1_000_000,
  statusOf: (error) => error as GrpcError,
  answered: () => undefined,
  closing: new GrpcError('unavailable', 'closing'),
  servePlain: async (stream) => new Http2Exchange(stream).answer(200, [stream.headers.get(':path')]),
})
const listener = createServer({ noDelay: true }, (socket) =>
  server.accept(socket, { remoteAddress: 'test', identity: undefined }),
)

beforeAll(() => once(listener.listen(0, '127.0.0.1'), 'listening'))
afterAll(async () => {
  await server.close()
  listener.close()
})

function open(settings: Settings = {}): ClientHttp2Session & Disposable {
  const session = connect(`http://127.0.0.1:${(listener.address() as AddressInfo).port}`, {
    settings,
    maxSessionMemory: 100,
  })
  return Object.assign(session, { [Symbol.dispose]: () => session.destroy() })
}

function begin(session: ClientHttp2Session, path: string, headers: OutgoingHttpHeaders = {}) {
  const stream = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    ...headers,
  })
  const chunks: Buffer[] = []
  let status: unknown
  for (const event of ['response', 'trailers']) stream.on(event, (fields) => (status = fields['grpc-status']))
  stream.on('data', (chunk: Buffer) => chunks.push(chunk))
  return { stream, reply: once(stream, 'close').then(() => ({ status, body: Buffer.concat(chunks) })) }
}

const valueByte = fc.oneof(fc.integer({ min: 0x21, max: 0x7e }), fc.integer({ min: 0x80, max: 0xff }))
/** Only a text with enough common letters is sent in Huffman code. */
const value = fc
  .tuple(fc.array(valueByte, { minLength: 1, maxLength: 12 }), fc.constantFrom(0, 150))
  .map(([bytes, letters]) => String.fromCharCode(...bytes) + 'e'.repeat(letters))
const name = fc.constantFrom(
  'token',
  'x-a',
  'x-b',
  'user-agent',
  'authorization',
  'accept',
  'link',
  'via',
  'www-authenticate',
)
const call = fc.record({
  metadata: fc.dictionary(name, fc.oneof(value, fc.constantFrom('again', 'and again'))),
  sizes: fc.array(fc.oneof(fc.nat(100), fc.nat(40_000), fc.constant(300_000)), { maxLength: 3 }),
  isCancelled: fc.constantFrom(false, false, false, true),
})
const clientSettings = fc.record({
  initialWindowSize: fc.constantFrom(5_000, 65_535, 1_000_000),
  headerTableSize: fc.constantFrom(0, 4_096, 65_536),
})

test("gives node:http2's client back what it sends, on random traffic", async () => {
  const property = fc.property(
    clientSettings,
    fc.array(call, { maxLength: 20, size: 'max' }),
    async (settings, calls) => {
      using session = open(settings)
      const checks = calls.map(async ({ metadata, sizes, isCancelled }, index) => {
        const names = Object.keys(metadata).join()
        const { stream, reply } = begin(session, '/echo', { ...metadata, names })
        const messages = sizes.map((size, at) => frame(Buffer.alloc(size, `${index} and ${at}`)))
        for (const message of messages) stream.write(message)
        if (isCancelled) {
          stream.once('response', () => stream.destroy())
          return void (await reply)
        }
        stream.end()
        const { status, body } = await reply
        const first = frame(Buffer.from(Object.values(metadata).join('\n'), 'latin1'))
        expect([status, body.equals(Buffer.concat([first, ...messages]))]).toEqual(['0', true])
      })
      await Promise.all(checks)
    },
  )
  await fc.assert(property, { seed: 30, numRuns: 15, endOnFailure: true })
})

test('ends a call when its grpc-timeout has passed', async () => {
  using session = open()
  const { stream, reply } = begin(session, '/wait', { 'grpc-timeout': '2S' })
  await once(stream, 'response')
  timers.pass(1_999)
  expect(waiting?.isEnded).toBe(false)
  timers.pass(1)
  expect([waiting?.signal.aborted, waiting?.outcome]).toEqual([true, 'deadlineExceeded'])
  stream.end()
  expect((await reply).status).toBe('4')
})

test('refuses a malformed grpc-timeout, and an unknown method with a long name', async () => {
  using session = open()
  const calls = [begin(session, '/wait', { 'grpc-timeout': '2 s' }), begin(session, `/${'%'.repeat(2_000)}`)]
  for (const { stream } of calls) stream.end()
  expect((await Promise.all(calls.map(({ reply }) => reply))).map(({ status }) => status)).toEqual([
    '13',
    '12',
  ])
})

test.each([
  ['GET', '["/health"]'],
  ['HEAD', ''],
])('answers a plain %s', async (method, body) => {
  using session = open()
  const { reply } = begin(session, '/health', { ':method': method })
  expect((await reply).body.toString()).toBe(body)
})
