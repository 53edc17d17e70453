import { expect, test } from 'vitest'
import type { Span } from '../../api/types.ts'
import { joinedStretches, waterfallRows } from './waterfall.ts'

const span = (spanId: string, parentId: string | undefined, startMs = 0, more: Partial<Span> = {}): Span => ({
  ...{ traceId: 't', spanId, name: spanId, kind: 'internal', service: 'shop', instance: '' },
  ...{ startMs, durationMs: 1, attributes: {}, links: [] },
  ...(parentId === undefined ? {} : { parentId }),
  ...more,
})

const shownIn = (rows: ReturnType<typeof waterfallRows>): string[] =>
  rows.map((row) => `${'.'.repeat(row.depth)}${row.kind === 'span' ? row.span.spanId : row.spans.length}`)

test('a short trace is shown whole, each operation below the one that led to it, by time', () => {
  const spans = [
    span('late', 'root', 5),
    span('in', 'early', 2),
    span('early', 'root', 1),
    span('root', undefined),
  ]
  expect(shownIn(waterfallRows(spans, [], new Set()))).toEqual(['root', '.early', '..in', '.late'])
})

test.each([
  [60, 60],
  [61, 1],
])('a trace is shown whole up to 60 operations: %i make %i rows', (length, rows) => {
  const spans = Array.from({ length }, (_, i) => span(`call${i}`, undefined, i))
  expect(waterfallRows(spans, [], new Set())).toHaveLength(rows)
})

test('of a long trace the 30 longest waits and 30 failures are shown', () => {
  const spans = Array.from({ length: 80 }, (_, i) =>
    span(`${i}`, undefined, i, i < 40 ? { error: 'no' } : {}),
  )
  const path = spans.slice(40).map(({ spanId, startMs }) => ({ spanId, startMs: 0, endMs: startMs }))
  const rows = shownIn(waterfallRows(spans, path, new Set()))
  expect([rows.length, ...rows.slice(29, 32)]).toEqual([61, '29', '20', '50'])
})

test('of a thousand operations those that were waited for or failed are shown, and the rest can be opened', () => {
  const calls = Array.from({ length: 1_000 }, (_, i) =>
    span(`call${i}`, 'root', i, i === 700 ? { error: 'no' } : {}),
  )
  const spans = [span('root', undefined), ...calls, span('query', 'call300', 300)]
  const path = [
    { spanId: 'query', startMs: 300, endMs: 900 },
    ...Array.from({ length: 300 }, (_, i) => ({ spanId: `call${i}`, startMs: i, endMs: i + 1 })),
  ]
  const rows = waterfallRows(spans, path, new Set())
  expect(shownIn(rows)).toEqual(['root', '.300', '.call300', '..query', '.399', '.call700', '.299'])
  const [first] = rows.filter((row) => row.kind === 'folded')
  const opened = waterfallRows(spans, path, new Set(first?.spans.map(({ spanId }) => spanId)))
  expect(opened).toHaveLength(rows.length + 299)
})

test('operations without a known parent, or with one another as parents, are shown too', () => {
  const spans = [span('lost', 'gone'), span('a', 'b'), span('b', 'a')]
  expect(shownIn(waterfallRows(spans, [], new Set()))).toEqual(['lost', 'a', '.b'])
})

test('stretches that look like one are one', () => {
  const at = (startMs: number, endMs: number) => ({ spanId: 'a', startMs, endMs })
  expect(joinedStretches([at(0, 1), at(1.1, 2), at(5, 6)], 0.5)).toEqual([at(0, 2), at(5, 6)])
})
