import { executionAsyncId } from 'node:async_hooks'
import { setImmediate as turn } from 'node:timers/promises'
import { type Althing, open } from 'althing'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { currentScope } from '../../../core/block/call-scope.ts'
import { beginServed } from '../../../core/contracts/http-tracing.ts'
import { currentOperation } from '../../../core/contracts/tracing.ts'
import type { Timers } from '../../../core/contracts/world.ts'
import { handleTraced } from '../../../core/messages/traced-handler.ts'
import { frameworks } from '../../../frameworks/web-servers.test-support.ts'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import { HeadSampler } from './head-sampler.ts'
import type { Span } from './span.ts'
import { baggage, trace } from './trace.ts'
import { Tracer } from './tracer.ts'

let althing: Althing
let tracer: Tracer | undefined
let kept: Span[]

function start(share: number, timers: Timers = althing.world.timers): void {
  const world = { clock: althing.world.clock, timers, random: new SeededRandom(7) }
  const keep = (spans: readonly Span[]) => void kept.push(...spans)
  tracer = new Tracer({ world, service: 'shop', instance: '1', sampling: 'head', share, keep, chosen() {} })
  tracer.start()
}

/** Only promise hooks give each continuation an id of its own. */
async function areHooksOn(): Promise<boolean> {
  await turn()
  await Promise.resolve()
  const first = executionAsyncId()
  await Promise.resolve()
  return first !== executionAsyncId()
}

const traceId = '4bf92f3577b34da6a3ce929d0e0e4736'
const parent = (flags: string): string => `00-${traceId}-00f067aa0ba902b7-${flags}`
const request = <T>(flags: string, work: () => T): T =>
  handleTraced({ id: '1', destination: 'orders', header: { traceparent: parent(flags) } }, work)

beforeEach(async () => {
  althing = await open('memory:')
  kept = []
})

afterEach(async () => {
  tracer?.stop()
  await althing.close()
})

test.each([
  [0, 0, 0],
  [0.01, 150, 250],
  [0.5, 9_700, 10_300],
  [1, 20_000, 20_000],
])('samples a share of %d, and makes no operation for the rest', (share, least, most) => {
  start(share)
  let operations = 0
  for (let i = 0; i < 20_000; i++)
    trace('order', () => (operations += Number(currentOperation() !== undefined)))
  expect(kept).toHaveLength(operations)
  expect(operations).toBeGreaterThanOrEqual(least)
  expect(operations).toBeLessThanOrEqual(most)
})

test.each([
  [0, parent('01'), true],
  [1, parent('02'), false],
  [0, 'malformed-01', false],
  [1, 'malformed-00', true],
])('at a share of %d, %s is sampled: %s', (share, traceparent, isSampled) => {
  start(share)
  beginServed({ method: 'GET', target: '/', headers: { traceparent } })?.end('succeeded')
  expect(kept).toHaveLength(Number(isSampled))
})

test('samples in runs while it is busy, and singly afterwards, at the same share', () => {
  let nowMs = 0
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs }
  const sampler = new HeadSampler(
    { clock, timers: althing.world.timers, random: new SeededRandom(7) },
    0.01,
    () => {},
  )
  const runsAt = (gapMs: number): number => {
    let marks = ''
    for (let i = 0; i < 200_000; i++, nowMs += gapMs) marks += sampler.samples(undefined) ? 'x' : ' '
    expect(Math.abs(marks.replaceAll(' ', '').length - 2_000)).toBeLessThan(150)
    return marks.split(/x+/).length
  }
  expect(runsAt(0.05)).toBeLessThan(150)
  expect(runsAt(100)).toBeGreaterThan(1_700)
})

test('a sampled request has all of its own calls, and none of its neighbours', async () => {
  start(0)
  const order = async (i: number): Promise<void> => {
    for (let wait = 0; wait < i; wait++) await turn()
    await request(i % 10 === 3 ? '01' : '00', async () => {
      await althing.store.put(`${i}`, i)
      await turn()
      await althing.store.get(`${i}`)
    })
  }
  await Promise.all(Array.from({ length: 30 }, (_, i) => order(i)))
  const below = ({ spanId }: Span) =>
    kept.filter(({ parentId }) => parentId === spanId).map(({ attributes }) => attributes['althing.subject'])
  expect(
    kept
      .filter(({ kind }) => kind === 'consumer')
      .map(below)
      .map(String),
  ).toEqual(['3,3', '13,13', '23,23'])
  expect(kept).toHaveLength(9)
  expect(await request('00', areHooksOn)).toBe(false)
})

test('a trace goes on in jobs and messages, and leaves the promise hooks off', async () => {
  start(0)
  const queue = althing.queues.open('mails')
  queue.process(() => althing.bus.publish('sent', 1))
  await althing.bus.subscribe('sent', () => {})
  await queue.add('unsampled')
  await request('01', () => queue.add('sampled'))
  const handled = () => kept.filter(({ kind }) => kind === 'consumer').map(({ name }) => name)
  await expect.poll(() => handled().sort()).toEqual(['process mails', 'process orders', 'process sent'])
  expect(new Set(kept.map((span) => span.traceId))).toEqual(new Set([traceId]))
  expect(await areHooksOn()).toBe(false)
})

test('work that outlives its request joins no trace', async () => {
  start(0)
  const later = Promise.withResolvers<void>()
  const [left] = request('01', () => [later.promise.then(currentOperation)])
  await request('01', async () => {
    later.resolve()
    expect(await left).toBeUndefined()
  })
})

test('a long request is followed for a minute, and still gets its span', async () => {
  const due = new Map<number, () => void>()
  const after: Timers['after'] = (ms, run) => {
    due.set(ms, run)
    return { cancel() {} }
  }
  start(1, { after, immediate: queueMicrotask })
  const end = Promise.withResolvers<void>()
  const stream = trace('stream', () => end.promise)
  due.get(60_000)?.()
  expect(await areHooksOn()).toBe(false)
  end.resolve()
  await stream
  expect(kept).toMatchObject([{ name: 'stream' }])
})

test.each(Object.entries(frameworks))(
  '%s passes on an unsampled context, and without keepScope ends it',
  async (_, serve) => {
    start(1)
    const later = Promise.withResolvers<void>()
    let left: Promise<unknown> | undefined
    const get = async (): Promise<unknown> => {
      await turn()
      left = later.promise.then(currentScope)
      return await (
        await fetch(`${server.url}/route`, {
          method: 'POST',
          body: '{}',
          headers: { 'content-type': 'application/json' },
        })
      ).json()
    }
    const server = await serve(
      { althing, keepScope: false },
      { get, post: () => ({ user: baggage().get('user') }) },
    )
    const answer = await fetch(`${server.url}/route`, {
      headers: { traceparent: parent('00'), baggage: 'user=ada' },
    })
    expect(await answer.json()).toEqual({ user: 'ada' })
    await expect.poll(areHooksOn).toBe(false)
    later.resolve()
    expect([await left, kept]).toEqual([undefined, []])
    await server.close()
  },
)

test('refuses an unknown kind of sampling', async () => {
  await expect(open('memory:', { traces: { sampling: 'both' as 'head' } })).rejects.toThrow(
    /traces.sampling.*'head' or 'tail'/,
  )
})

test('stopping leaves no timer for a request that never ends', () => {
  const pending = new Set<object>()
  start(1, {
    immediate: setImmediate,
    after() {
      const timer = { cancel: (): void => void pending.delete(timer) }
      pending.add(timer)
      return timer
    },
  })
  const before = pending.size
  beginServed({ method: 'GET', target: '/', headers: {} })
  expect(pending.size).toBeGreaterThan(before)
  tracer?.stop()
  expect(pending.size).toBe(0)
})
