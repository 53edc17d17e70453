import { Counter, Gauge, Registry } from 'prom-client'
import { describe, expect, test } from 'vitest'
import { refusal } from '../contracts/errors.ts'
import { operationsChannel, traceOperation } from '../contracts/tracing.ts'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { openHttpTestBed } from '../../programs/http/http-test-bed.test-support.ts'
import { GatewayCounters } from '../../blocks/gateway/gateway-metrics.ts'
import { gatewayMetrics } from '../../blocks/gateway/server/gateway-metrics.ts'
import { metricsText } from './metrics-text.ts'
import { parseOpenMetrics } from './openmetrics-parser.test-support.ts'
import { OperationMeter } from '../../programs/metrics/operation-meter.ts'

const openMetrics = 'application/openmetrics-text'

test('all metrics of a node pass the strict parser, and are those that Prometheus gets', async () => {
  await using bed = await openHttpTestBed()
  await bed.fetch('/api/v1/locks')
  await bed.fetch('/api/v1/locks/a%22b/explain%0A')
  const open = await bed.fetch('/metrics', { headers: { accept: `${openMetrics};version=1.0.0` } })
  expect(open.headers.get('content-type')).toBe('application/openmetrics-text; version=1.0.0; charset=utf-8')
  const families = parseOpenMetrics(await open.text())
  const plain = await (await bed.fetch('/metrics')).text()
  const named = (name: string) => families.find((family) => family.name === name)
  expect(named('althing_http_requests')?.type).toBe('counter')
  expect(named('althing_http_request_seconds')?.samples.length).toBeGreaterThan(10)
  // The gauge has the name that the family of this counter would have.
  expect(named('althing_watchers_set_aside')?.type).toBe('gauge')
  expect(named('althing_watchers_set_aside_total')?.type).toBe('unknown')
  const series = families.flatMap(({ samples }) => samples.map(({ name }) => name))
  const shown = plain.split('\n').filter((line) => /^\w/.test(line))
  expect(new Set(series)).toEqual(new Set(shown.map((line) => line.replace(/[ {].*/, ''))))
})

test('all metrics of a gateway pass it too', async () => {
  const counters = new GatewayCounters()
  counters.count('requests')
  counters.countReply(200, 50)
  counters.countRefusal('overloaded')
  const metrics = counters.snapshot(1)
  const services = ['orders', 'users'].map((service) => ({ service, metrics, instances: [{ state: 'up' }] }))
  const { text } = await metricsText(
    gatewayMetrics(
      () => services,
      () => 0,
    ),
    openMetrics,
  )
  expect(parseOpenMetrics(text).length).toBeGreaterThan(15)
})

test('odd labels, texts and numbers come back as they were', async () => {
  const registry = new Registry()
  const odd = 'a"} 1\nforged{x="\\'
  const gauge = new Gauge({ name: 'odd', help: odd, labelNames: ['x', 'y'], registers: [registry] })
  gauge.set({ x: odd, y: 'inf' }, Number.POSITIVE_INFINITY)
  gauge.set({ x: odd, y: 'nan' }, Number.NaN)
  gauge.set({ x: odd, y: 'small' }, 1e-9)
  new Counter({ name: 'plain_total', help: 'x', registers: [registry] }).inc()
  const [family] = parseOpenMetrics((await metricsText(registry, openMetrics)).text)
  expect(family?.samples.map(({ labels, value }) => [labels.get('x'), value])).toEqual([
    [odd, Number.POSITIVE_INFINITY],
    [odd, Number.NaN],
    [odd, 1e-9],
  ])
  // The one format takes nothing from the other.
  expect((await metricsText(registry)).text).toContain('\nplain_total 1\n')
})

test.each([
  ['', false],
  ['*/*', false],
  ['text/plain;version=0.0.4;q=0.3,application/openmetrics-text;version=1.0.0;q=0.5,*/*;q=0.1', true],
  ['application/openmetrics-text;q=0.2, text/plain', false],
  ['application/openmetrics-text;q=0', false],
])('a scraper that accepts %j', async (accept, isOpen) => {
  const { contentType } = await metricsText(new Registry(), accept)
  expect(contentType.startsWith(openMetrics)).toBe(isOpen)
})

test('operations are counted and timed, with the traces of those that are kept', async () => {
  const meter = new OperationMeter()
  const registry = new Registry()
  meter.register(registry)
  let nowMs = 0
  const trace = (message: unknown): void => {
    const flags = (message as { name: string }).name.endsWith('list') ? 2 : 3
    Object.assign(message as object, { context: { traceId: 'f'.repeat(32), spanId: '1'.repeat(16), flags } })
  }
  subscribe(operationsChannel, trace)
  meter.start({ monotonicMs: () => (nowMs += 20), wallMs: () => 5_000 })
  const name = 'althing.locks.acquire'
  traceOperation({ name }, () => {})
  expect(() =>
    traceOperation({ name }, () => {
      throw refusal('timeout', 'late')
    }),
  ).toThrow('late')
  traceOperation({ name: 'althing.locks.list' }, () => {})
  traceOperation({ name: 'GET /orders' }, () => {})
  meter.stop()
  traceOperation({ name }, () => {})
  unsubscribe(operationsChannel, trace)
  const [seconds, failures] = parseOpenMetrics((await metricsText(registry, openMetrics)).text)
  const counts = seconds?.samples.filter((sample) => sample.name.endsWith('_count'))
  expect(counts?.map(({ labels, value }) => [labels.get('operation'), value])).toEqual([
    ['acquire', 2],
    ['list', 1],
  ])
  const exemplars = seconds?.samples.flatMap(({ exemplar }) => exemplar ?? [])
  expect(exemplars).toEqual([{ labels: new Map([['trace_id', 'f'.repeat(32)]]), value: 0.02 }])
  expect(failures?.samples.map(({ labels, value }) => [labels.get('code'), value])).toEqual([['timeout', 1]])
})

describe('the strict parser refuses', () => {
  test.each([
    ['# TYPE a gauge\na 1\n', 'EOF'],
    ['# TYPE a counter\na 1\n# EOF\n', 'outside of its family'],
    ['# TYPE a gauge\na 1\n# TYPE b gauge\nb 1\na{x="1"} 1\n# EOF\n', 'outside of its family'],
    ['# TYPE a gauge\na 1\na 1\n# EOF\n', 'twice'],
    ['# TYPE a gauge\na{x="1",x="2"} 1\n# EOF\n', 'twice'],
    ['# TYPE a gauge\na{x="1"y="2"} 1\n# EOF\n', 'no sample'],
    ['# TYPE a gauge\na one\n# EOF\n', 'no sample'],
    ['# TYPE a gauge\n\na 1\n# EOF\n', 'no sample'],
    ['# TYPE a thing\n# EOF\n', 'unknown type'],
    ['# TYPE a gauge\na 1\n# TYPE a_b gauge\n# TYPE a counter\na_total 1\n# EOF\n', 'taken'],
    ['# TYPE a counter\na_total -1\n# EOF\n', 'negative'],
    ['# TYPE a histogram\na_bucket{le="1"} 1\na_count 1\n# EOF\n', '+Inf'],
    ['# TYPE a histogram\na_bucket{le="1"} 2\na_bucket{le="+Inf"} 1\na_count 1\n# EOF\n', 'grow'],
    ['# TYPE a histogram\na_bucket{le="+Inf"} 1\na_count 2\n# EOF\n', 'another count'],
    ['# TYPE a gauge\na 1 # {x="y"} 1\n# EOF\n', 'exemplar'],
  ])('%j', (text, message) => {
    expect(() => parseOpenMetrics(text)).toThrow(message)
  })
})
