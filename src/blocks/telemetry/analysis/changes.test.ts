import { describe, expect, test } from 'vitest'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { Span } from '../tracing/span.ts'
import { findChanges } from './changes.ts'
import { observe } from './observations.ts'
import { chanceOf } from './statistics.ts'

/** A call, or a pause of the handler. */
type Step =
  number | (Partial<Span> & { readonly name: string; readonly durationMs: number; readonly callee?: string })
type Request = Partial<Span> & { readonly steps: readonly Step[] }

const database = { 'db.system.name': 'postgresql' }
const sql = (text: string, durationMs = 2) => ({
  name: 'query',
  durationMs,
  attributes: { ...database, 'db.query.text': text },
})
const pool = (durationMs = 0.1) => ({ name: 'pool.connect', durationMs, attributes: database })
const pay = (status = 200) => ({
  name: 'POST',
  durationMs: 80,
  attributes: {
    'http.request.method': 'POST',
    'url.path': '/pay',
    'server.address': 'bank',
    'http.response.status_code': status,
  },
})
const usual = [pool(), sql('select orders'), pay()]

/** Ten seconds of requests, whose times vary by a factor of two. */
function windowOf(requestOf: (i: number) => Request, seed: number, requests = 0) {
  const random = new SeededRandom(seed)
  const observations = Array.from({ length: 100 }, (_, i) => {
    const { steps, ...own } = requestOf(i)
    const shared = {
      traceId: `${i}`,
      service: 'shop',
      instance: own.instance ?? '',
      attributes: {},
      links: [],
    }
    let atMs = 100 * i
    const calls = steps.flatMap((step, n): Span[] => {
      const [startMs, durationMs] = [
        atMs,
        typeof step === 'number' ? step : step.durationMs * (1 + random.float()),
      ]
      atMs += durationMs
      if (typeof step === 'number') return []
      const call: Span = {
        ...shared,
        kind: 'client',
        spanId: `${n}`,
        parentId: 'root',
        ...step,
        startMs,
        durationMs,
      }
      if (step.callee === undefined) return [call]
      return [
        call,
        { ...call, kind: 'server', service: step.callee, spanId: `to ${n}`, parentId: `${n}`, durationMs: 1 },
      ]
    })
    const times = { startMs: 100 * i, durationMs: atMs + 1 - 100 * i }
    return observe([
      { ...shared, ...times, spanId: 'root', name: 'GET /orders', kind: 'server', ...own },
      ...calls,
    ])
  })
  return { observations: observations.flat(), requests }
}

const changesOf = (after: (i: number) => Request, before: typeof after = () => ({ steps: usual })) =>
  findChanges(windowOf(before, 1), windowOf(after, 2))

test.each<[string, readonly Step[], object]>([
  [
    'a slower query, though another call is longer',
    [pool(), sql('select orders', 20), pay()],
    { change: 'slower', by: 'postgresql', subject: 'select orders' },
  ],
  [
    'a slow query before the pool that it fills',
    [pool(900), sql('select orders', 100), pay()],
    { kind: 'query' },
  ],
  [
    'a pool that is full by itself',
    [pool(200), sql('select orders'), pay()],
    { kind: 'pool', by: 'postgresql' },
  ],
  [
    'an N+1 loop, whatever its literals',
    [...usual, ...[1, 2, 3, 4, 5, 6].map((id) => sql(`select item ${id}`))],
    { change: 'repeated', subject: 'select item ?', after: { calls: 6 } },
  ],
  [
    'a retry loop before its pauses',
    [...usual.slice(0, 2), pay(429), 500, pay(429), 500, pay()],
    { change: 'retried', by: 'bank', error: 'status 429' },
  ],
  ['a failing call', [...usual.slice(0, 2), pay(401)], { change: 'failing', by: 'bank' }],
  [
    'a query that a cache used to save',
    [...usual, sql('select prices')],
    { change: 'frequent', subject: 'select prices' },
  ],
  ['an idle handler as unexplained', [...usual, 100], { kind: 'unexplained', by: 'shop' }],
])('names %s', (_, steps, first) => {
  expect(changesOf(() => ({ steps }))[0]).toMatchObject(first)
})

test('names a busy handler as work', () => {
  expect(changesOf(() => ({ steps: [100], attributes: { 'althing.loop.busy_ms': 100 } }))).toMatchObject([
    { kind: 'work' },
  ])
})

test.each<[string | undefined, (i: number) => Partial<Span>]>([
  ['tenant=0', (i) => ({ attributes: { plan: 'free', tenant: i % 5 } })],
  ['instance=web-0', (i) => ({ instance: `web-${i % 5}` })],
  [':shop=0', (i) => ({ attributes: { 'http.route': '/:shop/orders', 'url.path': `/${i % 5}/orders` } })],
  [undefined, (i) => ({ attributes: { tenant: i % 3 } })],
])('sets the affected requests apart by %s', (where, traits) => {
  const after = (i: number) => ({ ...traits(i), steps: [sql('select orders', i % 5 === 0 ? 100 : 2)] })
  expect(changesOf(after, (i) => ({ ...traits(i), steps: usual }))).toMatchObject([
    { where, after: { affected: 20 } },
  ])
})

test('names a new version that made all requests slow', () => {
  const release = (version: number, ms: number) => () => ({
    steps: [ms],
    attributes: { 'service.version': version },
  })
  expect(changesOf(release(2, 50), release(1, 1))).toMatchObject([{ where: 'service.version=2' }])
})

test('names a link, or the end that several slow links share', () => {
  const calls =
    (...times: number[]) =>
    () => ({
      steps: ['stock', 'mail'].map((callee, i) => ({ name: 'call', callee, durationMs: times[i] ?? 2 })),
    })
  expect(changesOf(calls(100), calls())).toMatchObject([{ kind: 'network', by: 'shop and stock' }])
  expect(changesOf(calls(100, 100), calls())[0]).toMatchObject({ by: 'shop' })
})

test('names a server whose statements all slowed alike, but not for some of them', () => {
  const tables =
    (...times: number[]) =>
    () => ({ steps: [...'abcd'].map((name, i) => sql(`select ${name}`, times[i])) })
  expect(changesOf(tables(90, 90, 90, 90), tables())).toMatchObject([
    { by: 'postgresql', subject: 'most calls', after: { traces: 100 } },
  ])
  expect(changesOf(tables(90, 90), tables())).toHaveLength(2)
  expect(changesOf(tables(90, 90, 90, 900), tables())[0]).toMatchObject({ subject: 'select d' })
})

describe('in a saturated process', () => {
  const blocked = { 'althing.loop.blocked': '0+5000' }
  const call = (text: string, ms: number, more = {}) => ({
    ...sql(text, ms),
    attributes: { ...sql(text).attributes, ...blocked, ...more },
  })
  /** Four routes, whose requests all wait for admission. */
  const saturated = (stepsOf: (route: number) => readonly Step[]) =>
    changesOf(
      (i) => ({
        name: `GET /${'abcd'[i % 4]}`,
        attributes: { ...blocked, 'althing.admission.waited_ms': 500 },
        steps: [500, ...stepsOf(i % 4)],
      }),
      (i) => ({ name: `GET /${'abcd'[i % 4]}`, steps: [sql('select events')] }),
    )

  test('the wait for admission is neither work nor a limit', () => {
    expect(saturated(() => [call('select events', 100)])).toMatchObject([{ kind: 'loop' }])
  })

  test('a route is blamed only if it alone is busy', () => {
    expect(saturated((route) => [route === 2 ? 100 : 0])[0]).toMatchObject({
      kind: 'work',
      subject: 'GET /c',
    })
    expect(saturated((route) => [route < 2 ? 100 : 0]).map(({ kind }) => kind)).toEqual([
      'loop',
      'unexplained',
      'unexplained',
    ])
  })

  test('a call whose response has become large comes first', () => {
    const [first] = saturated((route) =>
      route === 0 ? [call('select events', 200, { 'db.response.returned_rows': 9_000 })] : [],
    )
    expect(first).toMatchObject({
      subject: 'select events',
      sentence: expect.stringContaining('now returns 9000 rows'),
    })
  })

  test('a block in the middle of a call does not count if the answer came later', () => {
    const slow = call('select orders', 900, { 'althing.loop.blocked': '0+400', 'althing.loop.busy_ms': 400 })
    expect(changesOf(() => ({ steps: [slow] }))).toMatchObject([{ kind: 'query' }])
  })
})

test.each([
  [{ steps: [...usual, sql('select a', 0.1)] }, 'runs once per request, up from 0, and takes under 1ms.'],
  [{ steps: usual, error: 'status 500' }, 'The code of GET /orders on shop fails with status 500.'],
])('says it plainly (%#)', (request, text) => {
  expect(changesOf(() => request)[0]?.sentence).toContain(text)
})

describe('stays silent', () => {
  test('on random pauses that strike both windows', () => {
    for (let seed = 1; seed <= 20; seed++) {
      const random = new SeededRandom(seed)
      const noisy = () => ({
        steps: usual.map((step) => ({ ...step, durationMs: step.durationMs + 150 * random.float() ** 20 })),
      })
      expect(changesOf(noisy, noisy)).toEqual([])
    }
  })

  test('on one short stall, but not on a long one', () => {
    const stall = (ms: number) => (i: number) => ({
      steps: [sql('select orders', Math.max(2, ms - 100 * i))],
    })
    expect(changesOf(stall(450))).toEqual([])
    expect(changesOf(stall(3_000))).toHaveLength(1)
  })

  test('on a burst of pauses of the process, but not on a loop that is blocked regularly', () => {
    const query = sql('select orders', 120)
    const blocked = { ...query, attributes: { ...query.attributes, 'althing.loop.blocked': '0+240' } }
    const pausing = (isPaused: (i: number) => boolean) => (i: number) => ({
      steps: isPaused(i) ? [blocked] : usual,
    })
    expect(changesOf(pausing((i) => i < 20))).toEqual([])
    expect(changesOf(pausing((i) => i % 5 === 0))).toMatchObject([{ kind: 'loop', by: 'shop' }])
  })

  test('when only the mix of routes changes', () => {
    const mix = (reports: number) => (i: number) =>
      i < reports ? { name: 'GET /report', steps: [...usual, ...usual, ...usual] } : { steps: usual }
    expect(changesOf(mix(90), mix(10))).toEqual([])
  })

  test('when more traffic leaves more failures among the kept traces', () => {
    const failing = (count: number, requests: number) =>
      windowOf((i) => ({ steps: [pay(i < count ? 500 : 200)] }), count, requests)
    expect(findChanges(failing(4, 100), failing(35, 900))).toEqual([])
    expect(findChanges(failing(4, 100), failing(35, 100))).toHaveLength(1)
  })
})

test("the exact test gives the chances of Fisher's tea tasting", () => {
  expect([chanceOf(4, 4, 0, 4), chanceOf(3, 4, 1, 4)]).toEqual([
    expect.closeTo(1 / 70, 8),
    expect.closeTo(17 / 70, 8),
  ])
})
