import { expect, test } from 'vitest'
import { CounterTotals } from './counter-totals.ts'

test('labels and names beyond the bound are counted together', () => {
  const totals = new CounterTotals({ monotonicMs: () => 0 }, 10)
  for (let i = 0; i < 1_000; i++) totals.add({ name: 'orders', service: 'shop', labels: { customer: i } }, 1)
  for (let i = 0; i < 1_000; i++) totals.add({ name: `orders_${i}`, service: 'shop', labels: {} }, 1)
  expect(totals.all.length).toBeLessThanOrEqual(21)
  expect(totals.all.reduce((sum, { total }) => sum + total, 0)).toBe(2_000)
  expect(totals.all[10]).toMatchObject({
    name: 'orders',
    labels: { otel_metric_overflow: 'true' },
    total: 990,
  })
})

test('the last minute forgets what is older', () => {
  let nowMs = 0
  const totals = new CounterTotals({ monotonicMs: () => nowMs }, 10)
  const counter = { name: 'orders', service: 'shop', labels: {} }
  for (; nowMs < 600_000; nowMs += 1_000) totals.add(counter, 1)
  nowMs -= 1
  expect(totals.all).toMatchObject([{ total: 600, lastMinute: 60 }])
  nowMs += 60_000
  expect(totals.all).toMatchObject([{ total: 600, lastMinute: 0 }])
})

test('long texts and many labels are cut', () => {
  const totals = new CounterTotals({ monotonicMs: () => 0 }, 10)
  const long = 'x'.repeat(10_000)
  const labels = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`${i}${long}`, long]))
  totals.add({ name: long, service: long, labels }, 1)
  expect(JSON.stringify(totals.all).length).toBeLessThan(8_000)
})
