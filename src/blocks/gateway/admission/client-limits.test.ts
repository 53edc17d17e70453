import { expect, test } from 'vitest'
import { type ClientLimitOptions, ClientLimits } from './client-limits.ts'

const unlimited: ClientLimitOptions = {
  maxRequests: undefined,
  requestsPerSecond: undefined,
  burst: 1,
  maxTunnels: undefined,
}

test('a client has so many requests under way, and another one has its own', () => {
  const limits = new ClientLimits({ ...unlimited, maxRequests: 2 })
  const first = limits.begin('a', false, 0)
  expect(limits.begin('a', false, 0)).toEqual({ key: 'a', isTunnel: false })
  expect(limits.begin('a', false, 0)).toEqual({ cause: 'client-requests', max: 2, retryAfterMs: 1_000 })
  expect(limits.begin('a', true, 0)).toEqual({ key: 'a', isTunnel: true })
  expect(limits.begin('b', false, 0)).toEqual({ key: 'b', isTunnel: false })
  if (first !== undefined && 'key' in first) limits.end(first)
  expect(limits.begin('a', false, 0)).toEqual({ key: 'a', isTunnel: false })
})

test('WebSockets have a bound of their own, which may be none at all', () => {
  const limits = new ClientLimits({ ...unlimited, maxTunnels: 0 })
  expect(limits.begin('a', true, 0)).toMatchObject({ cause: 'client-tunnels', max: 0 })
  expect(limits.begin('a', false, 0)).toMatchObject({ key: 'a' })
})

test('a burst is served, then the rate holds, and the refusal says when to come back', () => {
  const limits = new ClientLimits({ ...unlimited, requestsPerSecond: 2, burst: 5 })
  const served = (nowMs: number): number => {
    let count = 0
    while ('key' in (limits.begin('a', false, nowMs) ?? {})) count += 1
    return count
  }
  expect(served(0)).toBe(5)
  expect(limits.begin('a', false, 100)).toEqual({ cause: 'client-rate', max: 2, retryAfterMs: 400 })
  expect(served(1_000)).toBe(2)
  expect(served(3_000)).toBe(4)
  expect(served(100_000)).toBe(5)
})

test('clients that left are forgotten, those with something under way never', () => {
  const limits = new ClientLimits({ ...unlimited, maxRequests: 1, requestsPerSecond: 10, burst: 10 })
  limits.begin('busy', false, 0)
  for (let i = 0; i < 5_000; i++) {
    const use = limits.begin(`c${i}`, false, i * 10)
    if (use !== undefined && 'key' in use) limits.end(use)
  }
  expect(limits.size).toBeLessThan(300)
  expect(limits.begin('busy', false, 60_000)).toMatchObject({ cause: 'client-requests' })
})

test('other limits hold at once, for clients that are there too', () => {
  const limits = new ClientLimits({ ...unlimited, maxRequests: 1 })
  limits.begin('a', false, 0)
  expect(limits.begin('a', false, 0)).toMatchObject({ cause: 'client-requests' })
  limits.reconfigure({ ...unlimited, maxRequests: 2 })
  expect(limits.begin('a', false, 0)).toMatchObject({ key: 'a' })
  limits.reconfigure(unlimited)
  expect(limits.begin('a', false, 0)).toBeUndefined()
})
