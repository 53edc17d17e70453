import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Span } from '../tracing/span.ts'
import { explain } from './bottleneck.ts'
import { criticalPath, spanTree } from './critical-path.ts'
import { routeReports, serviceMap } from './routes.ts'

function span(
  spanId: string,
  parentId: string | undefined,
  startMs: number,
  endMs: number,
  changes: Partial<Span> = {},
): Span {
  return {
    traceId: 't',
    spanId,
    ...(parentId === undefined ? {} : { parentId }),
    name: spanId,
    kind: 'internal',
    service: 'shop',
    instance: 'shop-1',
    startMs,
    durationMs: endMs - startMs,
    attributes: {},
    links: [],
    ...changes,
  }
}

const pathOf = (spans: readonly Span[]): string[] =>
  criticalPath(spanTree(spans)[0] as ReturnType<typeof spanTree>[0]).map(
    ({ node, startMs, endMs }) => `${node.span.spanId} ${startMs}-${endMs}`,
  )

describe('the critical path', () => {
  test('leads through the child that was waited for, not through one that ran beside it', () => {
    const spans = [
      span('root', undefined, 0, 100),
      span('long', 'root', 10, 90),
      span('short', 'root', 10, 40),
    ]
    expect(pathOf(spans)).toEqual(['root 0-10', 'long 10-90', 'root 90-100'])
  })

  test('leads through children one after the other, and those below them', () => {
    const spans = [
      span('root', undefined, 0, 100),
      span('a', 'root', 0, 30),
      span('b', 'root', 40, 100),
      span('c', 'b', 50, 60),
    ]
    expect(pathOf(spans)).toEqual(['a 0-30', 'root 30-40', 'b 40-50', 'c 50-60', 'b 60-100'])
  })

  test('leaves out what went on after the answer', () => {
    expect(pathOf([span('root', undefined, 0, 50), span('later', 'root', 10, 500)])).toEqual(['root 0-50'])
  })

  test('moves a span of a machine with another clock into the call that led to it', () => {
    const other = { service: 'stock', instance: 'stock-1', kind: 'server' } as const
    const spans = [span('call', undefined, 0, 100), span('answer', 'call', 9_000, 9_080, other)]
    expect(pathOf(spans)).toEqual(['call 0-10', 'answer 10-90', 'call 90-100'])
  })

  test.each([
    [81, ['call 0-80', 'answer 80-100']],
    [-1, ['answer 0-20', 'call 20-100']],
  ])('a span at %i, just outside its call, stays at that end of the call', (startMs, path) => {
    const answer = span('answer', 'call', startMs, startMs + 20, { service: 'stock', kind: 'server' })
    expect(pathOf([span('call', undefined, 0, 100), answer])).toEqual(path)
  })

  test('leads through a handler that ends just after its request, to a call that was recorded beside it', () => {
    const spans = [
      span('root', undefined, 0, 100),
      span('handler', 'root', 1, 109),
      span('query', 'root', 5, 95, { kind: 'client' }),
    ]
    expect(pathOf(spans)).toEqual(['root 0-1', 'handler 1-5', 'query 5-95', 'handler 95-100'])
  })

  test.each([0, 5_000, -5_000])(
    'follows result() into its own job, on a clock that is off by %i ms',
    (skewMs) => {
      const job = (id: string) =>
        ({ instance: 'worker', kind: 'consumer', attributes: { 'messaging.message.id': id } }) as const
      const spans = [
        span('root', undefined, 0, 100),
        span('add', 'root', 0, 5, { kind: 'producer' }),
        span('result', 'root', 5, 100, { name: 'althing.queues.result', attributes: job('7').attributes }),
        span('job', 'add', 20 + skewMs, 100 + skewMs, job('7')),
        span('other', 'add', 10 + skewMs, 100 + skewMs, job('8')),
      ]
      expect(pathOf(spans)).toEqual(['add 0-5', 'result 5-20', 'job 20-100'])
    },
  )

  test('has no gap and no overlap, whatever the spans', async () => {
    const times = fc.array(fc.tuple(fc.nat(9), fc.integer({ min: -20, max: 120 }), fc.nat(120)), {
      maxLength: 12,
    })
    await fc.assert(
      fc.property(times, (rest) => {
        const spans = [span('0', undefined, 0, 100)]
        for (const [above, startMs, lengthMs] of rest)
          spans.push(span(String(spans.length), String(above % spans.length), startMs, startMs + lengthMs))
        let atMs = 0
        const root = spanTree(spans).find((each) => each.span.spanId === '0')
        for (const { startMs, endMs } of criticalPath(root as NonNullable<typeof root>)) {
          expect(startMs).toBe(atMs)
          atMs = endMs
        }
        expect(atMs).toBe(100)
      }),
    )
  })
})

describe('the bottleneck is named', () => {
  const root = span('root', undefined, 0, 1_000, {
    kind: 'server',
    attributes: { 'http.request.method': 'POST', 'http.route': '/orders' },
  })
  const call = span('call', 'root', 10, 990, {
    kind: 'client',
    attributes: { 'http.request.method': 'GET', 'url.path': '/stock' },
  })

  test.each<[string, readonly Span[]]>([
    [
      '900ms of 1s (90 %) went into waiting for the lock stock, which worker-3 held.',
      [
        root,
        span('lock', 'root', 50, 950, {
          name: 'althing.locks.acquire',
          attributes: { 'althing.subject': 'stock', 'althing.lock.holder': 'worker-3' },
        }),
      ],
    ],
    [
      '980ms of 1s (98 %) went into waiting for postgresql to answer select stock.',
      [
        root,
        span('query', 'root', 10, 990, {
          kind: 'client',
          attributes: { 'db.system.name': 'postgresql', 'db.query.summary': 'select stock' },
        }),
      ],
    ],
    [
      '780ms of 1s (78 %) was lost between shop (shop-1) and stock (b).',
      [root, call, span('answer', 'call', 400, 600, { kind: 'server', service: 'stock', instance: 'b' })],
    ],
    [
      '800ms of 1s (80 %) was work of stock (b) on answer.',
      [
        root,
        call,
        span('answer', 'call', 100, 900, {
          kind: 'server',
          service: 'stock',
          instance: 'b',
          attributes: { 'althing.loop.busy_ms': 790 },
        }),
      ],
    ],
    [
      '800ms of 1s (80 %) passed in answer on stock (b), and no span explains it.',
      [root, call, span('answer', 'call', 100, 900, { kind: 'server', service: 'stock', instance: 'b' })],
    ],
    [
      '700ms of 1s (70 %) passed while the event loop of stock (b) was blocked.',
      [
        root,
        call,
        span('answer', 'call', 100, 900, {
          kind: 'server',
          service: 'stock',
          instance: 'b',
          attributes: { 'althing.loop.blocked': '50+700' },
        }),
      ],
    ],
    [
      '850ms of 1s (85 %) went into writing put a to the disk of node-2.',
      [
        root,
        span('put', 'root', 50, 950, {
          service: 'node-2',
          instance: '',
          attributes: { 'althing.subject': 'a', 'althing.disk.sync_ms': 850 },
        }),
      ],
    ],
  ])('%s', (sentence, spans) => {
    expect(explain(spans)?.sentence).toBe(sentence)
  })

  const lock = (blocked: string): Span =>
    span('lock', 'root', 50, 950, {
      name: 'althing.locks.acquire',
      attributes: { 'althing.loop.blocked': blocked, 'althing.lock.holder': 'worker-3' },
    })

  test('a blocked loop matters to who waits for another only if it delayed the answer', () => {
    expect(explain([root, lock('100+600')])?.waits[0]).toMatchObject({ kind: 'lock', ms: 900 })
    expect(explain([root, lock('300+600')])?.waits[0]).toMatchObject({ kind: 'loop', ms: 600 })
  })

  test('an answer of a database cannot be seen by a process that is blocked again and again', () => {
    const attributes = { 'db.system.name': 'postgresql', 'althing.loop.blocked': '0+400 450+400' }
    const query = span('query', 'root', 10, 990, { kind: 'client', attributes })
    expect(explain([root, query])?.waits[0]).toMatchObject({ kind: 'loop', ms: 800 })
  })

  test('a request that waited to be begun was lost in a blocked process, not on the way to it', () => {
    const attributes = { 'althing.loop.blocked': '-700+695' }
    const answer = span('answer', 'call', 800, 900, {
      kind: 'server',
      service: 'stock',
      instance: 'b',
      attributes,
    })
    expect(explain([root, call, answer])?.waits[0]).toMatchObject({ kind: 'loop', by: 'stock (b)', ms: 695 })
  })

  test('all waits together are the whole time', () => {
    const { waits = [] } = explain([root, call, span('answer', 'call', 100, 900, { kind: 'server' })]) ?? {}
    expect(waits.reduce((sum, { ms }) => sum + ms, 0)).toBeCloseTo(1_000)
  })
})

test('a route is judged by its slowest requests, and services by their calls', () => {
  const traces = Array.from({ length: 100 }, (_, i) => {
    const slowMs = i < 5 ? 900 : 5
    const ids = { traceId: String(i) }
    return [
      span('root', undefined, 0, 10 + slowMs, { ...ids, kind: 'server' }),
      span('answer', 'root', 5, 5 + slowMs, { ...ids, kind: 'server', service: 'stock', instance: 'b' }),
    ]
  })
  const [report] = routeReports(traces)
  expect(report).toMatchObject({ requests: 100, failed: 0, p50Ms: 15, p99Ms: 910, isSampled: true })
  expect(report?.waits[0]).toMatchObject({ kind: 'unexplained', by: 'stock (b)' })
  expect(report?.slowest[0]?.sentence).toContain('stock')
  expect(serviceMap(traces)).toEqual([{ from: 'shop', to: 'stock', calls: 100, failed: 0, p50Ms: 5 }])
})

test('a route behind a gateway has its own row', () => {
  const attributes = { 'http.request.method': 'GET', 'http.route': '/orders' }
  const spans = [
    span('GET shop', undefined, 0, 9, { service: 'gateway' }),
    span('answer', 'GET shop', 1, 8, { kind: 'server', attributes }),
  ]
  expect(routeReports([spans]).map(({ route }) => route)).toEqual(['GET shop', 'GET /orders'])
})

test('slow disks of several nodes are one cause', () => {
  const traces = ['node 1', 'node 2', 'node 3'].map((node) => {
    const attributes = { 'althing.disk.sync_ms': 40, 'althing.disk.of': node }
    return [
      span('root', undefined, 0, 100, { kind: 'server', traceId: node }),
      span('txn', 'root', 0, 40, { kind: 'client', traceId: node, attributes }),
    ]
  })
  const other = [span('root', undefined, 0, 100, { kind: 'server', service: 'shop' })]
  const [report] = routeReports([...traces, other])
  expect(report?.waits.find(({ kind }) => kind === 'disk')).toMatchObject({ ms: 120 })
})
