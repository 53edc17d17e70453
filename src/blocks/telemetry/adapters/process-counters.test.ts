import { afterAll, expect, test } from 'vitest'
import { count } from '../../../core/contracts/counters.ts'
import { open } from '../../althing.ts'
import { openHttpTestBed } from '../../../programs/http/http-test-bed.test-support.ts'

const bed = await openHttpTestBed()
afterAll(() => bed[Symbol.asyncDispose]())

test('what programs count is summed on the nodes, for Prometheus and for people', async () => {
  const url = `althing://${bed.server.node.address}`
  const country = 'a "b"\n\\c'
  for (const instance of ['a', 'b']) {
    const althing = await open(url, { traces: { service: 'shop', instance } })
    // Only one of those in a process takes a figure.
    const other = await open(url, { traces: { service: 'other' } })
    count('orders')
    count('orders', 2, { country })
    count('euros', 0.5)
    await althing.close()
    await other.close()
  }
  count('orders', 100)
  const counters = await bed.json('/api/v1/figures')
  expect(counters).toEqual([
    { name: 'orders', service: 'shop', labels: { country }, lastMinute: 4, total: 4 },
    { name: 'orders', service: 'shop', labels: {}, lastMinute: 2, total: 2 },
    { name: 'euros', service: 'shop', labels: {}, lastMinute: 1, total: 1 },
  ])
  const text = await (await bed.fetch('/metrics')).text()
  const lines = text.split('\n').filter((line) => /^(orders|euros)_total/.test(line))
  expect(lines.map((line) => line.replace(/,?(cluster|node)="[^"]*"/g, ''))).toEqual([
    'orders_total{service="shop"} 2',
    String.raw`orders_total{country="a \"b\"\n\\c",service="shop"} 4`,
    'euros_total{service="shop"} 1',
  ])
})

test('a growing sum of another program is taken, and what does not grow is refused', async () => {
  const point = { startTimeUnixNano: '1', timeUnixNano: '2', asInt: '3', attributes: [] }
  const sum = { dataPoints: [point], aggregationTemporality: 1, isMonotonic: true }
  const metrics = [
    { name: 'http.calls', sum },
    { name: 'absolute', sum: { ...sum, aggregationTemporality: 2 } },
    { name: 'temperature', gauge: { dataPoints: [point] } },
  ]
  const reply = await bed.fetch('/v1/metrics', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ resourceMetrics: [{ scopeMetrics: [{ metrics }] }] }),
  })
  expect(await reply.json()).toMatchObject({ partialSuccess: { rejectedDataPoints: 2 } })
  expect(await (await bed.fetch('/metrics')).text()).toMatch(/^http_calls_total\{.*\} 3$/m)
})

test('names, numbers and labels are checked, whether anybody listens or not', () => {
  expect(() => count('orders a minute')).toThrow(/name is "orders a minute"/)
  expect(() => count('althing_reads')).toThrow(/name/)
  expect(() => count('orders', -1)).toThrow(/by is -1/)
  expect(() => count('orders', Number.NaN)).toThrow(/by/)
  expect(() => count('orders', 1, { node: 'a' })).toThrow(/label/)
  expect(() => count('orders', 1, { customer: {} as string })).toThrow(/labels.customer/)
  expect(() => count('orders', 1, Object.fromEntries([...'abcdefghi'].map((key) => [key, 1])))).toThrow(/8/)
})
