import { SpanKind, SpanStatusCode } from '@opentelemetry/api'
import { OTLPTraceExporter as JsonExporter } from '@opentelemetry/exporter-trace-otlp-http'
import { OTLPTraceExporter as ProtobufExporter } from '@opentelemetry/exporter-trace-otlp-proto'
import { SeverityNumber } from '@opentelemetry/api'
import { OTLPLogExporter } from '@opentelemetry/exporter-logs-otlp-proto'
import { BatchLogRecordProcessor, LoggerProvider } from '@opentelemetry/sdk-logs'
import { resourceFromAttributes } from '@opentelemetry/resources'
import { TracerProvider, BatchSpanProcessor } from '@opentelemetry/sdk-trace'
import { gzipSync } from 'node:zlib'
import { afterAll, describe, expect, test } from 'vitest'
import { traces } from '../otlp/otlp-messages.ts'
import { toOtlpSpans } from '../otlp/otlp-spans.ts'
import type { Span } from '../tracing/span.ts'
import { openHttpTestBed } from '../../../programs/http/http-test-bed.test-support.ts'

const bed = await openHttpTestBed()
afterAll(() => bed[Symbol.asyncDispose]())

const span = (more: Partial<Span>): Span => ({
  traceId: '1'.repeat(32),
  spanId: '1'.repeat(16),
  name: 'GET /orders',
  kind: 'server',
  service: 'shop',
  instance: 'shop-1',
  startMs: 1_000,
  durationMs: 20,
  attributes: {},
  links: [],
  ...more,
})

const protobuf = { 'Content-Type': 'application/x-protobuf' }
const bodyOf = (...spans: readonly Span[]) => Uint8Array.from(traces.encode(toOtlpSpans(spans)))

describe("OpenTelemetry's own SDK", () => {
  test.each([
    ['protobuf', ProtobufExporter],
    ['json', JsonExporter],
  ] as const)('sends its spans as %s, and they are found', async (form, Exporter) => {
    const exporter = new Exporter({ url: `${bed.base}/v1/traces` })
    const provider = new TracerProvider({
      resource: resourceFromAttributes({ 'service.name': `till-${form}` }),
      spanProcessors: [new BatchSpanProcessor({ exporter })],
    })
    const own = provider
      .getTracer('test')
      .startSpan('pay', { kind: SpanKind.SERVER, attributes: { amount: 7 } })
    own.recordException(new Error('no money'))
    own.setStatus({ code: SpanStatusCode.ERROR })
    own.end()
    await provider.forceFlush()
    await provider.shutdown()
    const { traceId, spanId } = own.spanContext()
    expect(await bed.json(`/api/v1/traces?service=till-${form}&attribute=amount%3D7&outcome=failed`)).toEqual(
      [expect.objectContaining({ traceId, name: 'pay', error: 'no money', spans: 1, hasRoot: true })],
    )
    expect(await bed.json(`/api/v1/traces/${traceId}`)).toMatchObject({
      traceId,
      explanation: { traceId },
      spans: [{ traceId, spanId, name: 'pay', kind: 'server', service: `till-${form}` }],
    })
  })
})

describe('spans by HTTP', () => {
  test('may be packed, and are told of when they are not taken', async () => {
    const body = gzipSync(bodyOf(span({ traceId: '2'.repeat(32) }), span({ traceId: '0'.repeat(32) })))
    const headers = { ...protobuf, 'Content-Encoding': 'gzip' }
    const reply = await bed.fetch('/v1/traces', { method: 'POST', headers, body })
    expect(reply.status).toBe(200)
    expect(reply.headers.get('Content-Type')).toBe('application/x-protobuf')
    expect(Buffer.from(await reply.arrayBuffer()).toString()).toContain('ids that are not valid')
    expect(await bed.json(`/api/v1/traces/${'2'.repeat(32)}`)).toMatchObject({
      spans: [{ name: 'GET /orders' }],
    })
  })

  test('are refused where they are of no known form, or too long', async () => {
    const post = async (headers: Record<string, string>, body: string | Uint8Array<ArrayBuffer>) => {
      const reply = await bed.fetch('/v1/traces', { method: 'POST', headers, body })
      const { error } = (await reply.json()) as { readonly error: { readonly message: string } }
      return `${reply.status} ${error.message}`
    }
    const json = { 'Content-Type': 'application/json; charset=utf-8' }
    const bomb = Uint8Array.from(gzipSync(Buffer.alloc(3 * 1_024 * 1_024)))
    expect(await post({ 'Content-Type': 'text/plain' }, 'x')).toMatch(/^400 .*Content-Type.*text\/plain/)
    expect(await post(json, '{')).toMatch(/^400 the OTLP body is not JSON/)
    expect(await post(json, '{"resourceSpans":7}')).toMatch(/^400 /)
    expect(await post(protobuf, 'hello')).toMatch(/^400 /)
    expect(await post({ ...protobuf, 'Content-Encoding': 'br' }, 'x')).toMatch(/^400 .*Content-Encoding.*br/)
    expect(await post({ ...protobuf, 'Content-Encoding': 'gzip' }, 'x')).toMatch(/^400 .*unpacked/)
    expect(await post({ ...protobuf, 'Content-Encoding': 'gzip' }, bomb)).toMatch(/^413 /)
  })

  test('of pages of other sites are refused', async () => {
    const headers = { ...protobuf, Origin: 'https://example.org' }
    const reply = await bed.fetch('/v1/traces', { method: 'POST', headers, body: bodyOf(span({})) })
    expect(reply.status).toBe(403)
  })
})

test("log lines of OpenTelemetry's own SDK are found, and those of the node", async () => {
  const exporter = new OTLPLogExporter({ url: `${bed.base}/v1/logs` })
  const provider = new LoggerProvider({
    resource: resourceFromAttributes({ 'service.name': 'till' }),
    processors: [new BatchLogRecordProcessor({ exporter })],
  })
  const record = { severityNumber: SeverityNumber.WARN, body: 'no change', attributes: { coins: 3 } }
  provider.getLogger('test').emit(record)
  await provider.forceFlush()
  await provider.shutdown()
  expect(await bed.json('/api/v1/logs?text=CHANGE&service=till&level=warn')).toEqual([
    expect.objectContaining({ message: 'no change', level: 'warn', service: 'till', fields: { coins: 3 } }),
  ])
  bed.server.world.logger.log('error', 'the roof is open', { error: new Error('wet') })
  expect(await bed.json('/api/v1/logs?text=roof')).toMatchObject([
    { level: 'error', service: 'althing', instance: 'node-1', fields: { error: 'wet' } },
  ])
})

test('a trace that nobody kept is not found, and a wrong id is refused', async () => {
  expect((await bed.fetch(`/api/v1/traces/${'3'.repeat(32)}`)).status).toBe(404)
  expect((await bed.fetch('/api/v1/traces/3')).status).toBe(400)
  expect((await bed.fetch('/api/v1/traces?limit=0')).status).toBe(400)
})

test('latency and the map of services are made of the traces', async () => {
  const traceId = '4'.repeat(32)
  const inner = { traceId, spanId: '2'.repeat(16), parentId: '1'.repeat(16), service: 'stock', durationMs: 5 }
  const body = bodyOf(span({ traceId, attributes: { 'http.route': '/orders' } }), span(inner))
  expect((await bed.fetch('/v1/traces', { method: 'POST', headers: protobuf, body })).status).toBe(200)
  const { path } = (await bed.json(`/api/v1/traces/${traceId}`)) as { readonly path: readonly object[] }
  expect(path).toEqual([
    { spanId: '2'.repeat(16), startMs: 1_000, endMs: 1_005 },
    { spanId: '1'.repeat(16), startMs: 1_005, endMs: 1_020 },
  ])
  expect(await bed.json('/api/v1/latency?service=stock')).toMatchObject([{ service: 'shop', requests: 1 }])
  expect(await bed.json('/api/v1/service-map?service=stock')).toMatchObject([
    { from: 'shop', to: 'stock', calls: 1 },
  ])
})

test('one process that keeps a trace tells the others', async () => {
  const choose = (body: object) =>
    bed.json('/api/v1/traces/chosen', { method: 'POST', body: JSON.stringify(body) }) as Promise<{
      mark: string
    }>
  const { mark } = await choose({ ids: ['5'.repeat(32)] })
  const next = await choose({ ids: ['6'.repeat(32)], mark })
  expect(next).toEqual({ ids: ['6'.repeat(32)], mark: expect.any(String) })
  expect(await choose({ ids: [], mark: next.mark })).toEqual({ ids: [], mark: next.mark })
})
