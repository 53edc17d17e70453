import { expect, test } from 'vitest'
import type { LogLine } from '../../logs/log-line.ts'
import { LogStore } from './log-store.ts'

let nowMs = 0
const clock = { monotonicMs: () => nowMs }
const line = (n: number, more: Partial<LogLine> = {}): LogLine => ({
  atMs: n,
  level: 'info',
  message: `line ${n}`,
  service: 'shop',
  instance: 'a',
  fields: {},
  ...more,
})
const found = (store: LogStore, question = {}): number[] =>
  store.find({ limit: 100, ...question }).map(({ atMs }) => atMs)

test('finds lines by text, service, level, trace and time, the newest first', () => {
  const store = new LogStore({ clock })
  store.add([
    line(2, { level: 'warn', fields: { order: 'A7', amount: 30 } }),
    line(1, { service: 'bank', traceId: 'a' }),
    line(3, { level: 'error', message: 'No STOCK (50%)' }),
  ])
  expect(found(store)).toEqual([3, 2, 1])
  expect(found(store, { limit: 1 })).toEqual([3])
  expect(found(store, { text: 'stock (' })).toEqual([3])
  expect(found(store, { text: 'a7' })).toEqual([2])
  expect(found(store, { text: '30' })).toEqual([2])
  expect(found(store, { service: 'bank' })).toEqual([1])
  expect(found(store, { level: 'warn' })).toEqual([3, 2])
  expect(found(store, { trace: 'a' })).toEqual([1])
  expect(found(store, { sinceMs: 2, untilMs: 2 })).toEqual([2])
})

test('lets the oldest lines go by their bytes and their age', () => {
  const store = new LogStore({ clock, bytesMax: 30_000, maxAgeMs: 1_000 })
  for (let n = 1; n <= 30_000; n++) {
    store.add([line(n)])
    expect(store.stats.bytes).toBeLessThanOrEqual(30_000)
  }
  const kept = store.stats.lines
  expect(kept).toBeGreaterThan(100)
  expect(found(store, { limit: 1_000 })).toEqual(Array.from({ length: kept }, (_, i) => 30_000 - i))
  nowMs = 1_000
  expect(found(store)).toEqual([])
  expect(store.stats).toEqual({ lines: 0, bytes: 0 })
  store.add([line(1)])
  expect(found(store)).toEqual([1])
})
