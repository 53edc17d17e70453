import { expect, test } from 'vitest'
import { CallLimit } from './call-limit.ts'
import { maxLimitKeys, parseLimit } from './rate-limit.ts'

function oneCallASecond(time: { nowMs: number }): CallLimit {
  const clock = { monotonicMs: () => time.nowMs, wallMs: () => time.nowMs }
  return new CallLimit({ clock }, parseLimit({ calls: 1, every: '1s' }))
}

test('tryTake answers at once, with the time to wait, for each key by itself', () => {
  const time = { nowMs: 0 }
  const limit = oneCallASecond(time)
  expect(['ada', 'ada', 'bob'].map((key) => limit.tryTake(key))).toEqual([0, 1_000, 0])
  time.nowMs = 1_000
  expect(limit.tryTake('ada')).toBe(0)
})

test('among too many keys, a busy one stays limited and an idle one is forgotten', () => {
  const limit = oneCallASecond({ nowMs: 0 })
  for (const key of ['busy', 'idle']) limit.tryTake(key)
  for (let i = 0; i < 2 * maxLimitKeys; i++) {
    limit.tryTake(`other ${i}`)
    if (i % 1_000 === 0) expect(limit.tryTake('busy')).toBeGreaterThan(0)
  }
  expect(limit.tryTake('idle')).toBe(0)
})

test('a bucket is forgotten once it has refilled, and no sooner', () => {
  let nowMs = 0
  const buckets = parseLimit({ calls: 2, every: '1s' })
  const limit = new CallLimit({ clock: { monotonicMs: () => nowMs, wallMs: () => nowMs } }, buckets)
  const refilled = buckets.of('ada')
  for (const key of ['ada', 'bob', 'bob']) limit.tryTake(key)
  nowMs = 500
  expect([limit.tryTake('bob'), limit.tryTake('bob')]).toEqual([0, 500])
  expect(buckets.of('ada')).not.toBe(refilled)
})
