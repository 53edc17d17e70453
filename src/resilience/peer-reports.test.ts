import { getEventListeners } from 'node:events'
import { expect, test } from 'vitest'
import { refusal } from '../contracts/errors.ts'
import { pause } from '../contracts/waiting.ts'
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
