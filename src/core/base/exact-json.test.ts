import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { exactJson, freezeIfPlain, isPlainJson, parseExactJson } from './exact-json.ts'

test('without a bigint, internal records are written and read as by older releases', async () => {
  const any = fc.anything({
    withBoxedValues: true,
    withDate: true,
    withMap: true,
    withSet: true,
    withTypedArray: true,
    withSparseArray: true,
    withNullPrototype: true,
  })
  await fc.assert(
    fc.property(any, (part) => {
      fc.pre(!/Big(Int|Uint)64Array/.test(fc.stringify(part)))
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

test('internal records keep bigints of any size apart from numbers', async () => {
  const part = fc.oneof(fc.bigInt(), fc.bigInt(-9n, 9n), fc.integer(), fc.string(), fc.constant('1\t'))
  await fc.assert(
    fc.property(fc.oneof(part, fc.array(part)), (value) => {
      expect(parseExactJson(exactJson(value))).toEqual(value)
    }),
    { seed: 3 },
  )
  expect(parseExactJson('[1\t,1,1.5\t]')).toEqual([1n, 1, 1.5])
  expect(parseExactJson('[1\t,1e300]', 'shared')).toEqual([1, 1e300])
})

test('the lossless dialect gives back numbers and collections that JSON lacks', async () => {
  const text = fc.constantFrom('build', '0', '\0n1', '\0c1', 'null\t', '{}\t', '{')
  const values = [text, fc.constantFrom(null, 1, 1e18, 5n, Number.NaN, Infinity, -Infinity)]
  await fc.assert(
    fc.property(fc.anything({ key: text, values, withMap: true, withSet: true }), (value) => {
      expect(parseExactJson(exactJson(value, 'lossless'), 'lossless')).toEqual(value)
    }),
    { seed: 3, numRuns: 500 },
  )
})

test('the lossless dialect keeps its bytes, and other parsers read its numbers and typed arrays as before', () => {
  const plain = [Number.NaN, Infinity, -Infinity, Float64Array.of(1), Uint8Array.of(2)]
  const value = [...plain, new Map([[1, 2]]), new Set()]
  const text = `[null\t,null\t\t,null\t\t\t,{"0":1}\t\t\t,{"0":2}${'\t'.repeat(10)},{"0":[1,2]}\t,{}\t\t]`
  expect(exactJson(value, 'lossless')).toBe(text)
  expect(parseExactJson(text, 'lossless')).toEqual(value)
  expect(JSON.parse(exactJson(plain, 'lossless'))).toEqual(JSON.parse(JSON.stringify(plain)))
})

test('a collection with a cycle is reported as lost, and the rest is written', () => {
  const value = { peers: new Set(), total: 1 }
  value.peers.add(value)
  const seen: string[] = []
  expect(exactJson(value, 'lossless', ({ kind, place }) => seen.push(kind + place))).toBe(
    '{"peers":{},"total":1}',
  )
  expect(seen.at(-1)).toBe('lost.peers')
})

test('freezing accepts exactly the plain values, and reaches all their parts', async () => {
  const isFrozen = (value: unknown): boolean =>
    typeof value !== 'object' || (Object.isFrozen(value) && Object.values(value ?? {}).every(isFrozen))
  const anything = fc.anything({ withBigInt: true, withDate: true, withMap: true, withSparseArray: true })
  await fc.assert(
    fc.property(anything, (value) => {
      const isPlain = isPlainJson([value])
      expect([freezeIfPlain(Object.freeze([value])), freezeIfPlain([value])]).toEqual([isPlain, isPlain])
      expect(!isPlain || isFrozen(value)).toBe(true)
    }),
    { seed: 1, numRuns: 300 },
  )
})
