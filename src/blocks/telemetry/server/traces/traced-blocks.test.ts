import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { type Althing, open } from 'althing'
import {
  beginOperation,
  operationsChannel,
  type TracedOperation,
  traceOperation,
} from '../../../../core/contracts/tracing.ts'
import type { Span } from '../../tracing/span.ts'
import { Tracer } from '../../tracing/tracer.ts'

let althing: Althing
let tracer: Tracer
let kept: Span[]

beforeEach(async () => {
  althing = await open('memory:', { accept: ['durable'] })
  kept = []
  const keep = (spans: readonly Span[]) => void kept.push(...spans)
  tracer = new Tracer({ world: althing.world, service: 'shop', instance: '1', share: 1, keep, chosen() {} })
  tracer.start()
})

afterEach(async () => {
  await althing.close()
  tracer.stop()
})

const wait = { timeout: 20_000 }
const named = (name: string) => kept.filter((span) => span.name === name)

test('a job belongs to the trace in which it was added, and says for how long it waited', async () => {
  const mails = althing.queues.open<string>('mails')
  const job = await traceOperation({ name: 'order' }, () => mails.add('ada'))
  mails.process(() => traceOperation({ name: 'send' }, () => 'sent'))
  await job.result()
  await vi.waitFor(() => expect(named('process mails')).toHaveLength(1), wait)
  const [done] = named('process mails')
  const [added] = named('althing.queues.add')
  expect(added).toMatchObject({ kind: 'producer', traceId: named('order')[0]?.traceId })
  expect(done).toMatchObject({ kind: 'consumer', traceId: added?.traceId, parentId: added?.spanId })
  expect(done?.attributes).toMatchObject({ 'messaging.message.id': job.id, 'messaging.system': 'althing' })
  expect(named('send')[0]?.parentId).toBe(done?.spanId)
})

test("no span has a workflow's token: not as a subject, in a key, in an attribute or in an error", async () => {
  const refund = althing.workflows.open(
    'refund',
    async (workflow) => (await workflow.createToken('ask')).token,
  )
  const token = await refund.result((await refund.start(1)).id)
  const approve = async (): Promise<never> => {
    await althing.workflows.resolveToken(token, true)
    await althing.store.get('logins/qPzLmWxKbTrVnYcHdJfGsAeU')
    throw new Error(`${token} came too late${'!'.repeat(100_000)}`)
  }
  const attributes = { 'http.route': '/:shop/pin/:secret', 'url.path': '/acme/pin/1234', link: `/a/${token}` }
  await expect(traceOperation({ name: 'approve', attributes }, approve)).rejects.toThrow('too late')
  await vi.waitFor(() => expect(named('approve')).toHaveLength(1), wait)
  expect(JSON.stringify(kept)).not.toContain(token.slice(0, 32))
  expect(named('althing.store.get')[0]?.attributes['althing.subject']).toBe('logins/***')
  expect(named('approve')[0]?.attributes['url.path']).toBe('/acme/pin/***')
  expect(named('approve')[0]?.error?.length).toBeLessThanOrEqual(4_096)
})

test('jobs that were added together, and repeated ones, begin traces of their own', async () => {
  const mails = althing.queues.open<string>('mails')
  await traceOperation({ name: 'news' }, async () => {
    await mails.addMany([{ data: 'ada' }, { data: 'bob' }])
    await mails.repeat('digest', 'eve', { every: '10ms' })
  })
  const worker = mails.process(() => {})
  await vi.waitFor(() => expect(named('process mails').length).toBeGreaterThan(3), wait)
  await mails.stopRepeating('digest')
  await worker.drain()
  const handled = named('process mails')
  const [news] = named('news')
  expect(new Set([news, ...handled].map((span) => span?.traceId)).size).toBe(handled.length + 1)
  const linked = handled.filter(({ links }) => links.some(({ traceId }) => traceId === news?.traceId))
  expect(linked).toHaveLength(2)
})

test('who waits for a lock learns who holds it, and in which trace', async () => {
  const holder = beginOperation({ name: 'import' })
  const lock = await holder?.run(() => althing.locks.acquire('stock'))
  const begun: TracedOperation[] = []
  const hear = (operation: unknown) => void begun.push(operation as TracedOperation)
  subscribe(operationsChannel, hear)
  const waiting = traceOperation({ name: 'order' }, () => althing.locks.acquire('stock'))
  unsubscribe(operationsChannel, hear)
  await vi.waitFor(() => expect(begun.at(-1)?.attributes).toHaveProperty(['althing.lock.holder']), wait)
  await lock?.release()
  await (await waiting).release()
  holder?.end('succeeded')
  const waited = named('althing.locks.acquire').find(({ traceId }) => traceId === named('order')[0]?.traceId)
  expect(waited?.attributes).toMatchObject({
    'althing.subject': 'stock',
    'althing.lock.holder': 'shop (1)',
    'althing.lock.holder.trace_id': holder?.context?.traceId,
  })
})

test.each([
  { firstMs: 10, secondMs: 2_000, blamed: 'second', hasTrace: false },
  { firstMs: 200, secondMs: 100, blamed: 'first', hasTrace: true },
  { firstMs: 2_000, secondMs: 10, blamed: 'first', hasTrace: true },
])(
  'a wait behind holds of $firstMs and $secondMs ms names the $blamed',
  async ({ firstMs, secondMs, blamed, hasTrace }) => {
    vi.useFakeTimers()
    try {
      await using own = await open('memory:', { accept: ['durable'] })
      const hold = (owner: string, ms: number) =>
        own.locks.with('stock', { owner }, () => new Promise((resolve) => setTimeout(resolve, ms)))
      const first = traceOperation({ name: 'import' }, () => hold('first', firstMs))
      await vi.advanceTimersByTimeAsync(2)
      const second = hold('second', secondMs)
      await vi.advanceTimersByTimeAsync(2)
      const waiting = traceOperation({ name: 'order' }, () => own.locks.acquire('stock'))
      await vi.advanceTimersByTimeAsync(3_000)
      await Promise.all([first, second, waiting])
    } finally {
      vi.useRealTimers()
    }
    const waited = named('althing.locks.acquire').find(
      ({ traceId }) => traceId === named('order')[0]?.traceId,
    )
    expect(waited?.attributes['althing.lock.holder']).toBe(blamed)
    expect(waited?.attributes['althing.lock.holder.trace_id'] === named('import')[0]?.traceId).toBe(hasTrace)
  },
)

test('a message is handled in the trace of its sender, an answer too', async () => {
  await althing.bus.subscribe('orders.*', () => {})
  await althing.bus.reply('price', () => 3)
  await traceOperation({ name: 'order' }, async () => {
    await althing.bus.publish('orders.placed', {})
    expect(await althing.bus.request('price', {})).toBe(3)
  })
  await vi.waitFor(() => expect(named('process orders.*')).toHaveLength(1), wait)
  await vi.waitFor(() => expect(named('process price')).toHaveLength(1), wait)
  const [order] = named('order')
  expect(named('process price')[0]?.parentId).toBe(named('althing.bus.request')[0]?.spanId)
  expect(named('process orders.*')[0]?.traceId).toBe(order?.traceId)
})

test('a call to a service is a span, and the service hears of it', async () => {
  let heard: unknown
  const server = createServer((request, response) => {
    heard = request.headers.traceparent
    response.end('7')
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  await althing.discovery.register({ service: 'stock', address })
  const answer = await traceOperation({ name: 'order' }, () => althing.calls.call('stock', { path: '/left' }))
  expect(await answer.text()).toBe('7')
  await vi.waitFor(() => expect(named('GET')).toHaveLength(1), wait)
  const [call] = named('GET')
  expect(call).toMatchObject({ kind: 'client', traceId: named('order')[0]?.traceId })
  expect(heard).toBe(`00-${call?.traceId}-${call?.spanId}-03`)
  server.close()
})
