import { expect, test } from 'vitest'
import { LatencyHistogram } from '../../apps/agora/src/load/latency-histogram.ts'
import type { LoadLine } from '../../apps/agora/src/load/load-line.ts'
import { hasFailed } from './capacity.ts'
import { Ledger } from './ledger.ts'

function lineOf(second: number, count: number, ms: number, trouble: LoadLine['trouble'] = []): LoadLine {
  const latency = new LatencyHistogram()
  for (let i = 0; i < count; i++) latency.add(ms)
  const histogram = latency.toJSON()
  const rest = {
    writes: 0,
    errors: 0,
    retries: 0,
    online: 1,
    sockets: 0,
    pushed: 0,
    maxLagMs: 0,
    isJoining: false,
  }
  return {
    atMs: second * 1_000,
    process: 'load',
    due: count,
    answered: count,
    histogram,
    pushDelay: histogram,
    trouble,
    ...rest,
  }
}

test('percentiles are over all requests of all processes, without the seconds before the span', () => {
  const ledger = new Ledger()
  for (const line of [lineOf(1, 500, 9_000), lineOf(2, 980, 10), lineOf(2, 20, 500)]) ledger.add(line)
  expect(ledger.span(1_000, 2_000)).toMatchObject({
    answered: 1_000,
    online: 2,
    latency: { p50: expect.closeTo(10, 0), p99: 500, max: 500 },
  })
})

test('a failure that is told after the span counts against the second in which it was due, and a silent second is bad', () => {
  const ledger = new Ledger()
  const trouble = [
    [1_000, 3, 1],
    [2_000, 0, 2],
  ] as const
  for (const line of [lineOf(1, 100, 10), lineOf(2, 100, 10), lineOf(12, 0, 0, trouble)]) ledger.add(line)
  expect(ledger.span(0, 3_000)).toMatchObject({ slow: 3, failed: 3, badSeconds: 2, troubledSeconds: 2 })
})

test.each([
  ['few slow requests so far', 1, lineOf(1, 30, 500), false],
  ['few slow requests in all', 4, lineOf(1, 30, 500), false],
  ['more slow requests than its whole length allows', 1, lineOf(1, 50, 500), true],
  ['quick refusals', 4, { ...lineOf(1, 5, 1), answered: 0, errors: 5 }, true],
  ['unanswered requests', 4, { ...lineOf(1, 0, 1), due: 50 }, true],
])('judges a trial with %s', (_, second, line, isFailure) => {
  const ledger = new Ledger()
  for (const each of [line, ...[1, 2, 3, 4].map((at) => lineOf(at, 1_000, 5))]) ledger.add(each)
  expect(hasFailed({ rate: 1_000, seconds: 4, percentile: 99 }, ledger, 0, second * 1_000)).toBe(isFailure)
})
