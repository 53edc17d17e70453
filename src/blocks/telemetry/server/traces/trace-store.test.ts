import { describe, expect, test } from 'vitest'
import type { Span } from '../../tracing/span.ts'
import { mergedSummaries, summaryOf } from './trace-summary.ts'
import { TraceStore } from './trace-store.ts'

let nowMs = 0
const clock = { monotonicMs: () => nowMs }
const id = (n: number): string => n.toString(16).padStart(32, '0')

function span(trace: number, more: Partial<Span> = {}): Span {
  return {
    traceId: id(trace),
    spanId: 'root',
    name: 'GET /',
    kind: 'server',
    service: 'shop',
    instance: 'a',
    startMs: trace,
    durationMs: 10,
    attributes: {},
    links: [],
    ...more,
  }
}

const idsIn = (store: TraceStore, question = {}): number[] =>
  store.find({ limit: 1_000, ...question }).map(({ traceId }) => Number.parseInt(traceId, 16))

describe('a trace store', () => {
  test('still shows what was usual when only failed traces of that time are left', () => {
    const store = new TraceStore({ clock, bytesMax: 200_000 })
    for (let i = 1; i <= 1_000; i++, nowMs += 10) store.add([span(i, i % 7 === 0 ? { error: 'no' } : {})])
    const early = { untilMs: 90, limit: 1_000 }
    expect(store.find({ ...early, outcome: 'succeeded' })).toEqual([])
    expect(store.sample(early, 100).map(({ startMs }) => startMs)).toEqual([1, 31, 61])
  })

  test('answers for a trace whose spans came in parts, and twice', () => {
    const store = new TraceStore({ clock })
    const root = span(1, { durationMs: 30 })
    const inner = span(1, { spanId: 'inner', parentId: 'root', service: 'bank', startMs: 5, error: 'no' })
    store.add([inner])
    expect(store.find({ limit: 10 })).toEqual([expect.objectContaining({ hasRoot: false, spans: 1 })])
    store.add([root, inner])
    expect(store.get(id(1))).toEqual([inner, root])
    expect(store.find({ limit: 10 })).toEqual([
      {
        traceId: id(1),
        name: 'GET /',
        service: 'shop',
        startMs: 1,
        durationMs: 30,
        services: ['bank', 'shop'],
        spans: 2,
        failed: 1,
        error: 'no',
        hasRoot: true,
      },
    ])
    expect(store.get(id(2))).toEqual([])
  })

  test('finds by service, operation, attribute, outcome, length and time, the newest first', () => {
    const store = new TraceStore({ clock })
    store.add([
      span(1, { attributes: { 'http.route': '/a', 'althing.subject': 'order 7' } }),
      span(2, { service: 'bank', attributes: { 'http.route': '/b=c' }, durationMs: 100 }),
      span(3, { error: 'no stock' }),
      span(3, { spanId: 'inner', parentId: 'root', service: 'bank', attributes: { 'http.route': '/a' } }),
    ])
    expect(idsIn(store)).toEqual([3, 2, 1])
    expect(idsIn(store, { limit: 2 })).toEqual([3, 2])
    expect(idsIn(store, { service: 'bank' })).toEqual([3, 2])
    expect(idsIn(store, { operation: 'order 7' })).toEqual([1])
    expect(idsIn(store, { operation: 'GET / /b=c' })).toEqual([2])
    expect(idsIn(store, { attribute: 'http.route' })).toEqual([3, 2, 1])
    expect(idsIn(store, { attribute: 'http.route=/b=c' })).toEqual([2])
    expect(idsIn(store, { attribute: 'constructor' })).toEqual([])
    // Both of one span.
    expect(idsIn(store, { attribute: 'http.route=/a', service: 'shop' })).toEqual([1])
    expect(idsIn(store, { outcome: 'failed' })).toEqual([3])
    expect(idsIn(store, { outcome: 'succeeded', durationMsMin: 50 })).toEqual([2])
    expect(idsIn(store, { durationMsMax: 50, sinceMs: 1, untilMs: 2 })).toEqual([1])
  })

  test('tells the failed and the slow from the rest', () => {
    const store = new TraceStore({ clock })
    for (let trace = 1; trace <= 300; trace++)
      store.add([span(trace, trace === 299 ? { durationMs: 500 } : trace === 7 ? { error: 'no' } : {})])
    const found = idsIn(store, { outcome: 'remarkable' })
    expect(found).toEqual(expect.arrayContaining([299, 7]))
    // About a tenth counts as slow.
    expect(found.length).toBeLessThan(60)
    expect(idsIn(store, { outcome: 'remarkable', durationMsMin: 50 })).toEqual([299])
  })

  test('lets whole traces go, the oldest first, and failed ones last', () => {
    const store = new TraceStore({ clock, bytesMax: 40_000 })
    for (let trace = 1; trace <= 1_000; trace++) {
      // No first operations: those may be slow.
      const more = { parentId: 'elsewhere', ...(trace % 50 === 0 ? { error: 'no' } : {}) }
      store.add([span(trace, { spanId: 'inner', parentId: 'root' }), span(trace, more)])
      expect(store.stats.bytes).toBeLessThanOrEqual(40_000)
    }
    const kept = idsIn(store)
    const failed = kept.filter((trace) => trace % 50 === 0)
    expect(failed).toEqual(Array.from({ length: 20 }, (_, i) => 1_000 - 50 * i))
    expect(kept.slice(0, 10)).toEqual(Array.from({ length: 10 }, (_, i) => 1_000 - i))
    expect(kept.every((trace) => store.get(id(trace)).length === 2)).toBe(true)
  })

  test('has room for others however many fail', () => {
    const store = new TraceStore({ clock, bytesMax: 40_000 })
    for (let trace = 1; trace <= 1_000; trace++)
      store.add([span(trace, trace % 50 === 0 ? {} : { error: 'no' })])
    expect(idsIn(store, { outcome: 'succeeded' }).length).toBeGreaterThan(10)
    expect(idsIn(store, { outcome: 'failed' })[0]).toBe(999)
  })

  test('lets traces go by their age', () => {
    const store = new TraceStore({ clock, maxAgeMs: 1_000 })
    nowMs = 0
    store.add([span(1), span(2, { error: 'no' })])
    nowMs = 600
    store.add([span(3), span(1, { spanId: 'late' })])
    nowMs = 1_000
    expect(idsIn(store)).toEqual([3])
    expect(store.get(id(1))).toEqual([])
    nowMs = 1_600
    expect(idsIn(store)).toEqual([])
    expect(store.stats).toEqual({ traces: 0, bytes: 0, leftOut: 0 })
  })

  test('takes no trace without end', () => {
    const store = new TraceStore({ clock })
    store.add(Array.from({ length: 10_005 }, (_, i) => span(1, { spanId: String(i) })))
    expect(store.get(id(1))).toHaveLength(10_000)
    expect(store.stats.leftOut).toBe(5)
  })
})

test('parts of a trace on different nodes are one in a list', () => {
  const inner = span(1, { spanId: 'inner', parentId: 'root', service: 'bank', startMs: 5, error: 'no' })
  const whole = summaryOf([span(1), inner])
  for (const parts of [
    [[span(1)], [inner]],
    [[inner], [span(1)]],
  ])
    expect(mergedSummaries(parts.map(summaryOf))).toEqual([whole])
  expect(mergedSummaries([summaryOf([span(1)]), summaryOf([span(2)])]).map(({ startMs }) => startMs)).toEqual(
    [2, 1],
  )
})
