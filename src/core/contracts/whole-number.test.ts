import { expect, test } from 'vitest'
import { wholeNumber } from './whole-number.ts'

test('both bounds are accepted', () => {
  for (const value of [1, 3]) expect(wholeNumber('count', value, 1, 3)).toBe(value)
})

test.each([0, 4, 1.5, Number.NaN, Infinity, '2', 2n, null, undefined])('%s is refused', (value) => {
  expect(() => wholeNumber('count', value, 1, 3)).toThrow(
    /^count is .*, but must be a whole number from 1 to 3$/,
  )
})

test('the bound of safe integers is named only to a value beyond it', () => {
  expect(() => wholeNumber('count', -1, 0)).toThrow(/from 0$/)
  expect(() => wholeNumber('count', 2 ** 53, 0)).toThrow(/from 0 to 9007199254740991$/)
})
