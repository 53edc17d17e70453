import { loadSync } from '@grpc/proto-loader'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { buffer } from 'node:stream/consumers'
import { gunzipSync } from 'node:zlib'
import { afterAll, expect, test, vi } from 'vitest'
import { waitFor } from '../../../../test/levels/wait-for.ts'
import type { Span } from '../tracing/span.ts'
import { openHttpTestBed } from '../../../programs/http/http-test-bed.test-support.ts'
import { backEndOf } from './otlp-receiver.ts'
import { SpanSink } from './span-sink.ts'
import { openClusterStore } from '../../open-stores.ts'

const bed = await openHttpTestBed()
const { world } = bed.server
const store = openClusterStore(world, { endpoints: [bed.server.node.address] })
afterAll(async () => {
  await store.close()
  await bed[Symbol.asyncDispose]()
})

const span = (n: number): Span => ({
  traceId: n.toString(16).padStart(32, '0'),
  spanId: n.toString(16).padStart(16, '0'),
  name: 'work',
  kind: 'internal',
  service: 'shop',
  instance: 'a',
  startMs: 1_000,
  durationMs: 1,
  attributes: {},
  links: [],
})

const definition = loadSync(path.join(import.meta.dirname, '../otlp/testdata/otlp.proto'))
const { Traces } = definition['otlp.Receiver'] as unknown as {
  readonly Traces: { requestDeserialize(data: Buffer): { readonly resourceSpans: readonly object[] } }
}

/** A back end of another make. */
async function openBackEnd(
  answer: (request: IncomingMessage, body: Buffer) => number,
): Promise<[string, Server]> {
  const server = createServer((request, reply) => {
    void buffer(request).then((body) => {
      reply.statusCode = answer(request, body)
      reply.end()
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return [`http://127.0.0.1:${(server.address() as AddressInfo).port}`, server]
}

test("spans go to the cluster's nodes and to a back end, which may be busy", async () => {
  const got: { readonly url: string | undefined; readonly key: unknown; readonly spans: number }[] = []
  let calls = 0
  const [url, server] = await openBackEnd(({ url: target, headers }, body) => {
    if (++calls === 1) return 503
    const packed = headers['content-encoding'] === 'gzip'
    const [first] = Traces.requestDeserialize(packed ? gunzipSync(body) : body).resourceSpans
    const { scopeSpans } = first as { readonly scopeSpans: readonly { readonly spans: readonly object[] }[] }
    got.push({ url: target, key: headers['api-key'], spans: scopeSpans[0]?.spans.length ?? 0 })
    return 200
  })
  vi.stubEnv('OTEL_EXPORTER_OTLP_HEADERS', 'api-key=a%20b,x=y')
  vi.stubEnv('OTEL_EXPORTER_OTLP_COMPRESSION', 'gzip')
  const sink = new SpanSink({ store, world, to: `${url}/otlp/` })
  vi.unstubAllEnvs()
  sink.add(Array.from({ length: 100 }, (_, i) => span(i + 1)))
  await waitFor(() => expect(got).toEqual([{ url: '/otlp/v1/traces', key: 'a b', spans: 100 }]))
  await sink.close()
  expect(sink.stats).toEqual([
    { sent: 100, dropped: 0, waiting: 0 },
    { sent: 100, dropped: 0, waiting: 0 },
  ])
  expect(await bed.json('/api/v1/traces?service=shop&limit=1000')).toHaveLength(100)
  server.close()
})

test('programs hear from each other which traces to keep', async () => {
  const heard: string[] = []
  const own: string[] = []
  const listener = new SpanSink({ store, world, onChosen: (id) => heard.push(id) })
  const teller = new SpanSink({ store, world, onChosen: (id) => own.push(id) })
  let n = 0
  // Only what is chosen after its first question reaches a program.
  await waitFor(() => {
    teller.choose((++n).toString(16).padStart(32, 'a'))
    expect(heard.length).toBeGreaterThan(0)
  })
  expect(own).toEqual([])
  await Promise.all([listener.close(), teller.close()])
})

test('a program tells of as many traces as it may choose between two exchanges', async () => {
  const heard = new Set<string>()
  const listener = new SpanSink({ store, world, onChosen: (id) => heard.add(id) })
  const teller = new SpanSink({ store, world })
  let n = 0
  await waitFor(() => {
    for (let i = 0; i < 1_000; i++) teller.choose((++n).toString(16).padStart(32, 'b'))
    expect(heard.size).toBeGreaterThanOrEqual(1_000)
  })
  await Promise.all([listener.close(), teller.close()])
})

test('a back end is found as the environment says', () => {
  const found = (env: Record<string, string>, to?: string) => backEndOf(to, 'traces', env)
  expect(found({})).toBeUndefined()
  expect(found({ OTEL_EXPORTER_OTLP_ENDPOINT: 'http://a:4318' })).toMatchObject({
    url: 'http://a:4318',
    hasSignalPath: false,
  })
  const both = { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://a', OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'http://b/x' }
  expect(found(both)).toMatchObject({ url: 'http://b/x', hasSignalPath: true })
  expect(found({ ...both, ALTHING_OTLP: 'http://c' })).toMatchObject({
    url: 'http://c',
    hasSignalPath: false,
  })
  expect(found(both, 'http://d')).toMatchObject({ url: 'http://d', hasSignalPath: false })
  expect(() => found({ ALTHING_OTLP: 'localhost:4318' })).toThrow(/ALTHING_OTLP.*localhost:4318.*http:/)
  expect(() => found({}, 'ftp://me:secret@a')).toThrow(/^(?!.*secret).*to/)
})

// opentelemetry-collector#14298
test('a batch that is too large for its receiver is sent in parts', async () => {
  const [url, server] = await openBackEnd((_, body) => (body.length > 1_000_000 ? 413 : 200))
  const sink = new SpanSink({ store, world, to: url })
  const sizes = [800_000, 1_500_000, 800_000, 10]
  sink.add(sizes.map((size, i) => ({ ...span(500 + i), attributes: { query: 'x'.repeat(size) } })))
  await waitFor(() => expect(sink.stats.map(({ waiting }) => waiting)).toEqual([0, 0]))
  await sink.close()
  server.close()
  expect(sink.stats).toMatchObject([
    { sent: 4, dropped: 0 },
    { sent: 3, dropped: 1 },
  ])
})
