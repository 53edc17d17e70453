import { expect, test } from 'vitest'
import { formatTime, isoSeconds } from './format-time.ts'

test.each([
  [Date.UTC(2028, 1, 29, 23, 59, 59, 999), '2028-02-29T23:59:59Z'],
  [-1, '1969-12-31T23:59:59Z'],
  [8.64e15, '+275760-09-13T00:00:00Z'],
])('%d is rounded down to %s', (wallMs, text) => {
  expect(isoSeconds(wallMs)).toBe(text)
  expect(formatTime(wallMs)).toBe(text.replace('T', ' '))
})

test('refuses a time that is not a number', () => {
  expect(() => isoSeconds(Number.NaN)).toThrow(RangeError)
})
