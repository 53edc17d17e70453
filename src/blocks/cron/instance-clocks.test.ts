import { expect, test } from 'vitest'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { AgreedClock } from './instance-clocks.ts'

const hourMs = 3_600_000
const trueMs = 1_900_000_000_000

/** What other instances say of their clocks, each so far off. */
function beacons(offsetsMs: readonly number[]): ReadonlyMap<string, KeyValue> {
  return new Map(
    offsetsMs.map((offsetMs, index) => {
      const key = `/althing/cron/clocks/${index}`
      const value = jsonBytes({ instance: key, wallMs: trueMs + offsetMs })
      return [key, { key, value, createRevision: 1, modRevision: 1, version: 1, lease: 1 }]
    }),
  )
}

/** How far off the agreed time is, where the own clock and those of the others are so far off. */
function agreedMs(ownMs: number, othersMs: readonly number[]): number {
  const clock = { monotonicMs: () => 5_000, wallMs: () => trueMs + ownMs }
  const agreed = new AgreedClock(clock, '/althing/cron/clocks/own')
  agreed.observe(beacons(othersMs))
  return agreed.nowMs() - trueMs
}

test('of three or more clocks a wrong one has no say, not even on itself', () => {
  expect(agreedMs(0, [3 * hourMs, 0])).toBe(0)
  expect(agreedMs(3 * hourMs, [0, 0])).toBe(0)
  expect(agreedMs(-3 * hourMs, [0, 0])).toBe(0)
  expect(agreedMs(0, [-hourMs, 5 * hourMs, 0, 0])).toBe(0)
})

test('of two clocks that differ the slower one decides; one alone is believed', () => {
  expect(agreedMs(hourMs, [0])).toBe(0)
  expect(agreedMs(0, [hourMs])).toBe(0)
  expect(agreedMs(hourMs, [])).toBe(hourMs)
})

test('an instance that has not spoken for long has no say', () => {
  let nowMs = 5_000
  const clock = { monotonicMs: () => nowMs, wallMs: () => trueMs + nowMs }
  const agreed = new AgreedClock(clock, '/althing/cron/clocks/own')
  agreed.observe(beacons([-hourMs]))
  expect(agreed.nowMs()).toBeLessThan(trueMs)
  nowMs += 200_000
  expect(agreed.nowMs()).toBe(trueMs + nowMs)
})

test('each instance is first as often as the others, for occurrences that differ in their last digits only', () => {
  const clock = { monotonicMs: () => 5_000, wallMs: () => trueMs }
  const all = beacons(Array.from({ length: 10 }, () => 0))
  const instances = [...all.keys()].map((key) => new AgreedClock(clock, key))
  for (const instance of instances) instance.observe(all)
  const firsts = instances.map(() => 0)
  for (let revision = 100_000; revision < 101_000; revision++) {
    const first = instances.findIndex((instance) => instance.rankFor(`invoices ${revision}`) === 0)
    firsts[first] = (firsts[first] as number) + 1
  }
  // Six standard deviations of chance about the mean of 100.
  expect(Math.max(...firsts)).toBeLessThan(157)
  expect(Math.min(...firsts)).toBeGreaterThan(43)
})

test.each([
  { who: 'a crashed instance', ageMs: 25_000, revision: 1, lagMs: 0 },
  { who: 'an instance that has greeted this one', ageMs: 25_000, revision: 3, lagMs: 25_000 },
  { who: 'a clock that is an hour behind', ageMs: hourMs, revision: 1, lagMs: hourMs },
])('4 s after joining, the stored report of $who delays by $lagMs ms', ({ ageMs, revision, lagMs }) => {
  let nowMs = 0
  const clock = { monotonicMs: () => nowMs, wallMs: () => trueMs + nowMs }
  const agreed = new AgreedClock(clock, '/althing/cron/clocks/own')
  const report = (name: string, at: number, entry: object): [string, KeyValue] => {
    const key = `/althing/cron/clocks/${name}`
    return [key, { key, value: jsonBytes(entry), createRevision: at, modRevision: at, version: 1, lease: 1 }]
  }
  const other = report('other', revision, { wallMs: trueMs - ageMs })
  agreed.observe(new Map([other, report('own', 2, { wallMs: trueMs })]), true)
  nowMs = 3_999
  expect(clock.wallMs() - agreed.nowMs()).toBe(ageMs)
  nowMs = 4_000
  expect(clock.wallMs() - agreed.nowMs()).toBe(lagMs)
})
