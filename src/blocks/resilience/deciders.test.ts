import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { CircuitBreaker, parseBreaker } from './circuit-breaker.ts'
import { TokenBucket } from '../../core/base/token-bucket.ts'
import { SlidingWindow } from './rate-limit.ts'
import { RollingCounts } from './rolling-counts.ts'

const random = { float: () => 0.5 }

/** Tells the breaker of calls that all end like this, and says how many it let through. */
function call(breaker: CircuitBreaker, nowMs: number, outcomes: string): number {
  let admitted = 0
  for (const outcome of outcomes) {
    if (breaker.admit(nowMs) > 0) continue
    admitted += 1
    breaker.record(breaker.phase, outcome === '+' ? 'success' : 'failure', outcome === 's' ? 999 : 1, nowMs)
  }
  return admitted
}

test('a breaker opens at its share of failures, but not on a few calls', () => {
  const breaker = parseBreaker({ callsMin: 10 }, random)
  expect(call(breaker, 0, '----')).toBe(4)
  expect(call(breaker, 0, '+++++-+-----')).toBeLessThan(12)
  expect(breaker.state(0)).toBe('open')
})

test('failures that are older than the window are forgotten', () => {
  const breaker = parseBreaker({ window: '10s' }, random)
  call(breaker, 0, '---------')
  call(breaker, 11_000, '++++++++++-')
  expect(breaker.state(11_000)).toBe('closed')
})

test('a breaker opens for calls that are too slow', () => {
  const breaker = parseBreaker({ slowerThan: '100ms', callsMin: 5 }, random)
  call(breaker, 0, 'sssss')
  expect(breaker.state(0)).toBe('open')
})

test('one trial at a time; each that fails doubles the pause, and success ends it', () => {
  const breaker = parseBreaker({ failures: 1, openFor: 1_000, maxOpenFor: 3_000 }, random)
  call(breaker, 0, '-')
  expect(breaker.admit(999)).toBe(1)
  expect(call(breaker, 1_000, '-')).toBe(1)
  expect(breaker.admit(1_000)).toBe(2_000)
  expect(breaker.admit(3_000)).toBe(0)
  expect(breaker.admit(3_000)).toBe(1_000)
  breaker.record(breaker.phase, 'success', 1, 3_100)
  expect(breaker.state(3_100)).toBe('closed')
})

test('a trial that never ends does not keep the breaker shut for ever', () => {
  const breaker = parseBreaker({ failures: 1, openFor: 1_000 }, random)
  call(breaker, 0, '-')
  expect(breaker.admit(1_000)).toBe(0)
  expect(breaker.admit(1_500)).toBe(500)
  expect(breaker.admit(2_000)).toBe(0)
})

test('a late answer from before the breaker opened says nothing about now', () => {
  const breaker = parseBreaker({ failures: 1, openFor: 1_000 }, random)
  breaker.admit(0)
  const { phase } = breaker
  call(breaker, 0, '-')
  breaker.admit(1_000)
  breaker.record(phase, 'success', 1, 1_001)
  expect(breaker.state(1_001)).toBe('half-open')
})

const times = fc.array(fc.integer({ min: 0, max: 500 }), { minLength: 1, maxLength: 300 })

test('a sliding window never lets more through in any length of time', async () => {
  await fc.assert(
    fc.property(times, fc.integer({ min: 1, max: 20 }), (pauses, maxCalls) => {
      const limit = new SlidingWindow(maxCalls, 1_000)
      const taken: number[] = []
      let nowMs = 0
      for (const pauseMs of pauses) {
        nowMs += pauseMs
        if (limit.take(nowMs) === 0) taken.push(nowMs)
      }
      for (const [i, atMs] of taken.entries())
        expect(taken.slice(i).filter((each) => each < atMs + 1_000).length).toBeLessThanOrEqual(maxCalls)
    }),
  )
})

test('a token bucket lets its burst through, and after it no more than its rate', async () => {
  await fc.assert(
    fc.property(times, fc.integer({ min: 1, max: 20 }), (pauses, maxCalls) => {
      const limit = new TokenBucket({ tokensMax: maxCalls, tokensPerMs: maxCalls / 1_000 })
      let nowMs = 0
      let taken = 0
      for (const pauseMs of pauses) {
        nowMs += pauseMs
        const waitMs = limit.take(nowMs)
        if (waitMs === 0) taken += 1
        else expect(limit.take(nowMs + waitMs * 0.99)).toBeGreaterThan(0)
      }
      expect(taken).toBeLessThanOrEqual(maxCalls + (nowMs * maxCalls) / 1_000 + 0.001)
    }),
  )
})

test('rolling counts are what a list of all events gives, but for a tenth of the window', async () => {
  await fc.assert(
    fc.property(times, (pauses) => {
      const counts = new RollingCounts(1_000, ['calls'])
      const events: number[] = []
      let nowMs = 0
      for (const pauseMs of pauses) {
        nowMs += pauseMs
        events.push(nowMs)
        counts.add('calls', nowMs)
        const since = (ms: number): number => events.filter((each) => each > nowMs - ms).length
        const { calls } = counts.totals(nowMs)
        expect(calls).toBeGreaterThanOrEqual(since(900))
        expect(calls).toBeLessThanOrEqual(since(1_001))
      }
    }),
  )
})
