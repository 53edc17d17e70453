import { getEventListeners } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import { describe, expect, onTestFinished, test } from 'vitest'
import { refusal } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { open } from '../althing.ts'
import { createPolicy } from './index.ts'
import { inVirtualTime } from './policy-bed.test-support.ts'
import { Policy } from './policy.ts'
import { SlidingWindow } from './rate-limit.ts'

const fail = (): Promise<never> => Promise.reject(new Error('it is down'))
const breaker = { failures: 1, openFor: '1s' } as const

// opossum#388
test('a trial whose error is no failure makes room for the next trial', () =>
  inVirtualTime(async (world) => {
    const policy = new Policy(world, 'orders', { breaker })
    await expect(policy.run(fail)).rejects.toThrow('down')
    await pause(world, 1_300)
    await expect(policy.run(() => Promise.reject(refusal('not-found', 'no order')))).rejects.toThrow(
      'no order',
    )
    await policy.run(() => 'order')
    expect(policy.view.state).toBe('closed')
  }))

test('an isFailure that throws costs no place in the bulkhead', async () => {
  const isFailure = (error: unknown): boolean => (error as { response: Response }).response.status >= 500
  const policy = createPolicy('orders', { bulkhead: { calls: 1 } }, { isFailure })
  await expect(policy.run(fail)).rejects.toThrow(TypeError)
  expect(await policy.run(() => 'order')).toBe('order')
})

// opossum#385
test('failures at the same time do not put off the trial', () =>
  inVirtualTime(async (world) => {
    const policy = new Policy(world, 'orders', { breaker })
    await Promise.allSettled(Array.from({ length: 6 }, () => policy.run(fail)))
    expect(policy.view.state).toBe('open')
    await pause(world, 1_300)
    expect(await policy.run(() => 'order')).toBe('order')
  }))

// opossum#484
test.each([50, 3_000])('under load, a trial that succeeds after %d ms closes the breaker', (takesMs) =>
  inVirtualTime(async (world) => {
    const policy = new Policy(world, 'reports', { breaker })
    await expect(policy.run(fail)).rejects.toThrow('down')
    for (let calls = 0; calls < 60; calls++) {
      policy.run(() => pause(world, takesMs)).catch(() => {})
      await pause(world, 100)
    }
    expect(policy.view.state).toBe('closed')
  }),
)

// cockatiel#81
test('retries leave no listeners on the signal of the caller', () =>
  inVirtualTime(async (world) => {
    const policy = new Policy(world, 'orders', {
      timeout: '1s',
      retry: { attempts: 15, budgetPerSecond: 99 },
    })
    const { signal } = new AbortController()
    expect(await policy.run(({ attempt }) => (attempt < 15 ? fail() : attempt), { signal })).toBe(15)
    expect(getEventListeners(signal, 'abort')).toEqual([])
  }))

// cockatiel#83
test('a breaker that opens between retries does not hide the last answer', () =>
  inVirtualTime(async (world) => {
    const policy = new Policy(
      world,
      'orders',
      { retry: { attempts: 5 }, breaker: { failures: 2 } },
      { isBadAnswer: () => true },
    )
    expect(await policy.run(({ attempt }) => attempt)).toBe(2)
  }))

// node-rate-limiter-flexible#231
test('durations beyond 32 bits of milliseconds do not end at once', async () => {
  const policy = createPolicy('orders', { timeout: '90d', limit: { calls: 1, every: '90d' } })
  await policy.run(() => new Promise((resolve) => setTimeout(resolve, 5)))
  await expect(policy.run(() => 'order')).rejects.toMatchObject({ code: 'overloaded' })
})

// flask-limiter#62
test.each([0, 777, 123_456_789])(
  'a sliding window that began at %d ms says when the next call fits',
  (startMs) => {
    const limit = new SlidingWindow(2, 60_000)
    limit.take(startMs)
    limit.take(startMs + 20_000)
    const dueMs = startMs + 21_000 + limit.take(startMs + 21_000)
    expect(limit.take(dueMs - 5)).toBeGreaterThan(0)
    expect(limit.take(dueMs)).toBe(0)
  },
)

// failsafe#400
test('calls that gave up waiting cost no place in the bulkhead', () =>
  inVirtualTime(async (world) => {
    const policy = new Policy(world, 'orders', { bulkhead: { calls: 1, queue: 5, wait: '1s' } })
    const slow = policy.run(() => pause(world, 3_000))
    await expect(policy.run(() => 'late')).rejects.toMatchObject({ code: 'overloaded' })
    await slow
    expect(await policy.run(() => 'order')).toBe('order')
  }))

test('a wrapped method keeps its object', async () => {
  const find = createPolicy('orders').wrap(function (this: { prefix: string }, id: number) {
    return this.prefix + id
  })
  expect(await { prefix: 'order ', find }.find(7)).toBe('order 7')
})

test('a call that meets its deadline names the time that it had', () =>
  inVirtualTime(async (world) => {
    const policy = new Policy(world, 'orders', { deadline: '2s' })
    await expect(policy.run(() => pause(world, 9_000))).rejects.toThrow('within 2000 ms')
  }))

test.each([
  [{ retry: { maxAttempts: 5 } }, 'maxAttempts'],
  [{ retry: 5 }, 'retry'],
  [{ breaker: { resetTimeout: 5 } }, 'resetTimeout'],
  [{ limit: { calls: 5, windowMs: 60_000 } }, 'windowMs'],
  [{ bulkhead: { calls: 5, queueSize: 5 } }, 'queueSize'],
])('refuses the rules %j', (rules, name) => {
  expect(() => createPolicy('orders', rules as never)).toThrow(name)
})

describe('a call to a service', () => {
  const echo: RequestListener = async (request, response) => {
    const { url, headers } = request
    response.setHeader('content-type', 'application/json')
    response.end(JSON.stringify({ url, headers, body: await text(request) }))
  }

  async function clientOf(answer = echo) {
    const althing = await open('memory:')
    const server = createServer(answer)
    onTestFinished(async () => {
      await althing.close()
      server.closeAllConnections()
      server.close()
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
    await althing.discovery.register({ service: 'orders', address })
    return althing.calls.to<Record<string, { query?: object; body?: unknown }>>('orders', {
      rules: { deadline: '1m', timeout: '1m' },
    })
  }

  // openapi-typescript#1472, vercel/fetch#44
  test('sends forms and bytes as fetch does, and refuses a stream', async () => {
    const orders = await clientOf()
    const form = new FormData()
    form.set('item', 'lamp')
    for (const [body, type] of [
      [form, 'multipart/form-data; boundary='],
      [new URLSearchParams({ item: 'lamp' }), 'application/x-www-form-urlencoded'],
      [new Blob(['lamp'], { type: 'text/csv' }), 'text/csv'],
      [new TextEncoder().encode('lamp').buffer, undefined],
    ] as const)
      expect(await orders.call('POST /orders', { body })).toMatchObject({
        headers: type === undefined ? {} : { 'content-type': expect.stringContaining(type) },
        body: expect.stringContaining('lamp'),
      })
    await expect(orders.call('POST /orders', { body: Readable.from(['lamp']) })).rejects.toThrow('stream')
  })

  // orval#2203, openapi-typescript#1935
  test.each([
    ['/orders', { from: new Date(0) }, '/orders?from=1970-01-01T00%3A00%3A00.000Z'],
    ['/orders', { tags: [], ids: [1, undefined, null] }, '/orders?ids=1'],
    ['/orders?v=2', new URLSearchParams('id=1&id=2'), '/orders?v=2&id=1&id=2'],
  ])('writes a query that the service can read (%#)', async (path, query, url) => {
    expect(await (await clientOf()).call(`GET ${path}`, { query })).toMatchObject({ url })
  })

  // openapi-typescript#2376
  test.each(['', null, {}])('does not ask for another path when a parameter is %j', async (id) => {
    const call = (await clientOf()).call('GET /orders/{id}', { params: { id } } as never)
    await expect(call).rejects.toThrow('params.id')
  })

  // ky#45
  test('keeps to a Retry-After that is a date', async () => {
    const headers = { date: new Date(0).toUTCString(), 'retry-after': new Date(3_600_000).toUTCString() }
    let requests = 0
    const orders = await clientOf((_, response) => response.writeHead(429, headers).end(String(++requests)))
    await expect(orders.call('GET /orders')).rejects.toMatchObject({ details: { retryAfterMs: 3_600_000 } })
    expect(requests).toBe(1)
  })

  test('leaves out nothing that it was given', async () => {
    const orders = await clientOf()
    const headers = new Headers({ Authorization: 'ada' })
    expect(await orders.call('GET /orders', { headers })).toMatchObject({ headers: { authorization: 'ada' } })
    await expect(orders.call('GET /orders', { query: { filter: { id: 1 } } })).rejects.toThrow('query.filter')
    await expect(orders.call('POST /orders', { json: {} } as never)).rejects.toThrow('json')
    await expect(orders.send({ path: '/orders', query: {} } as never)).rejects.toThrow('query')
  })

  test('by a library that accepts gzip gives an answer that it can read', async () => {
    const orders = await clientOf(({ headers }, response) =>
      headers['accept-encoding'] === undefined
        ? response.end('lamp')
        : response.writeHead(200, { 'content-encoding': 'gzip' }).end(gzipSync('lamp')),
    )
    const answer = await orders.fetch('/orders', { headers: { 'accept-encoding': 'gzip' } })
    expect(await answer.text()).toBe('lamp')
  })
})
