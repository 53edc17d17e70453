import * as api from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { TracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { count } from '../../../core/contracts/counters.ts'
import { currentTrace, traceOperation } from '../../../core/contracts/tracing.ts'
import { NodeClock } from '../../../world/clock.ts'
import { OpenTelemetryBridge } from './open-telemetry.ts'

const exporter = new InMemorySpanExporter()
const bridge = new OpenTelemetryBridge(api, new NodeClock())

beforeEach(() => {
  api.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  const spanProcessors = [new SimpleSpanProcessor({ exporter })]
  api.trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors }))
  bridge.start()
})

afterEach(() => {
  bridge.stop()
  exporter.reset()
  api.trace.disable()
  api.context.disable()
})

test("operations are spans of the program's SDK, between its own", () => {
  const own = api.trace.getTracer('shop')
  own.startActiveSpan('request', (request) => {
    traceOperation({ name: 'althing.locks.acquire', subject: 'stock' }, () => {
      expect(currentTrace()?.traceId).toBe(request.spanContext().traceId)
      own.startActiveSpan('query', (query) => query.end())
    })
    request.end()
  })
  const [query, acquire, request] = exporter.getFinishedSpans()
  expect(acquire).toMatchObject({ name: 'althing.locks.acquire', attributes: { 'althing.subject': 'stock' } })
  expect(acquire?.parentSpanContext?.spanId).toBe(request?.spanContext().spanId)
  expect(query?.parentSpanContext?.spanId).toBe(acquire?.spanContext().spanId)
})

test('what came from another program goes on with its trace; a failure is one there too', () => {
  const remote = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), flags: 1 }
  const fail = () => {
    throw new Error('no stock')
  }
  expect(() => traceOperation({ name: 'GET', kind: 'server', remote }, fail)).toThrowError('no stock')
  const [span] = exporter.getFinishedSpans()
  expect(span?.spanContext().traceId).toBe(remote.traceId)
  expect(span?.parentSpanContext?.spanId).toBe(remote.spanId)
  expect(span).toMatchObject({ kind: api.SpanKind.SERVER, status: { code: 2, message: 'no stock' } })
})

test('the SDK gets no secret of a path or of an error', () => {
  const path = '/hooks/qPzLmWxKbTrVnYcHdJfGsAeU'
  const fail = () => {
    throw new Error(`https://chat.test${path} is gone`)
  }
  expect(() => traceOperation({ name: 'POST', attributes: { 'url.path': path } }, fail)).toThrowError(path)
  expect(exporter.getFinishedSpans()).toMatchObject([
    { attributes: { 'url.path': '/hooks/***' }, status: { message: 'https://chat.test/hooks/*** is gone' } },
  ])
})

test("figures are counters of the program's SDK", () => {
  const counted: unknown[] = []
  const createCounter = (name: string) => ({
    add: (by: number, labels: object) => void counted.push([name, by, labels]),
  })
  const metrics = { getMeter: () => ({ createCounter }) }
  bridge.stop()
  const counting = new OpenTelemetryBridge({ ...api, metrics }, new NodeClock())
  counting.start()
  count('orders', 2, { country: 'de' })
  counting.stop()
  count('orders')
  expect(counted).toEqual([['orders', 2, { country: 'de' }]])
})
