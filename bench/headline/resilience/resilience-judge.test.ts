import { expect, test } from 'vitest'
import { areCalm, msUntilAll, openedBetween, overshoot } from './resilience-judge.ts'

const changes = [
  [
    { atMs: 110, state: 'open' },
    { atMs: 300, state: 'closed' },
  ],
  [
    { atMs: 150, state: 'open' },
    { atMs: 250, state: 'closed' },
  ],
] as const

test('the last process counts, and one that never followed makes the answer unknown', () => {
  expect(msUntilAll(changes, 'open', 100, 200)).toBe(50)
  expect(msUntilAll(changes, 'closed', 200, 400)).toBe(100)
  expect(msUntilAll(changes, 'closed', 200, 260)).toBeUndefined()
  expect(msUntilAll([...changes, []], 'open', 100, 200)).toBeUndefined()
  expect(openedBetween(changes, 0, 120)).toBe(1)
  expect(areCalm(changes, 50, 340)).toBe(false)
  expect(areCalm(changes, 50, 360)).toBe(true)
})

test('calls beyond what one bucket gives are overshoot', () => {
  const steady = Array.from({ length: 50 }, (_, index) => index * 100)
  expect(overshoot(steady, 10)).toBe(0)
  expect(overshoot([...steady, ...steady], 10)).toBeGreaterThan(1)
  expect(
    overshoot(
      Array.from({ length: 12 }, () => 0),
      10,
    ),
  ).toBeCloseTo(0.2)
})
