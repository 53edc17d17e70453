import fc from 'fast-check'
import { expect, test } from 'vitest'
import { exactJson, parseExactJson } from './exact-json.ts'

test('without a bigint, internal records are written and read as by older releases', () => {
  const any = fc.anything({
    withBoxedValues: true,
    withDate: true,
    withMap: true,
    withSet: true,
    withTypedArray: true,
    withSparseArray: true,
    withNullPrototype: true,
  })
  fc.assert(
    fc.property(any, (part) => {
      const value = [part, 1e18]
      const text = JSON.stringify(value)
      expect(exactJson(value)).toBe(text)
      expect(parseExactJson(text)).toEqual(JSON.parse(text))
    }),
    { seed: 3, numRuns: 300 },
  )
})

test.each([
  ['internal', '[1000000000000000000,1000000000000000000\t]'],
  ['shared', '[1000000000000000000\t,1000000000000000000]'],
  ['store', '[1e+18,1000000000000000000]'],
] as const)('%s tells a long number from a bigint', (dialect, text) => {
  expect(exactJson([1e18, 10n ** 18n], dialect)).toBe(text)
  expect(parseExactJson(text, dialect)).toEqual([1e18, 10n ** 18n])
})

test('internal records keep bigints of any size apart from numbers', () => {
  const part = fc.oneof(fc.bigInt(), fc.bigInt(-9n, 9n), fc.integer(), fc.string(), fc.constant('1\t'))
  fc.assert(
    fc.property(fc.oneof(part, fc.array(part)), (value) => {
      expect(parseExactJson(exactJson(value))).toEqual(value)
    }),
    { seed: 3 },
  )
  expect(parseExactJson('[1\t,1,1.5\t]')).toEqual([1n, 1, 1.5])
  expect(parseExactJson('[1\t,1e300]', 'shared')).toEqual([1, 1e300])
})
