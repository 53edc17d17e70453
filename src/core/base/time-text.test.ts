import { expect, test } from 'vitest'
import { utcText } from './time-text.ts'

test('agrees with Date on every day from 1899 to 2101', () => {
  const wrong: number[] = []
  for (let ms = Date.UTC(1899, 0); ms < Date.UTC(2102, 0); ms += 86_000_777)
    if (utcText(ms) !== new Date(ms).toISOString().slice(0, 19).replace('T', ' ')) wrong.push(ms)
  expect(wrong).toEqual([])
  expect(utcText(8.64e15)).toBe('275760-09-13 00:00:00')
  expect(() => utcText(Number.NaN)).toThrow(RangeError)
})
