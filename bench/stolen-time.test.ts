import { expect, test } from 'vitest'
import { watchStolenTime } from './stolen-time.ts'

test('stolen time is a share of all time between two looks', () => {
  const looks = ['cpu  10 0 10 10 0 0 0 70 5 0\ncpu0 1', 'cpu  60 0 20 25 0 0 0 95 500 0\ncpu0 2']
  expect(watchStolenTime(() => looks.shift() ?? '')()).toBe(0.25)
  expect(watchStolenTime(() => '')()).toBe(0)
})
