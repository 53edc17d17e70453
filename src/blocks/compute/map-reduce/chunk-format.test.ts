import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { draftChunk, type Pairs, readChunk } from './chunk-format.ts'
import { copyItems } from './column.ts'
import { compareKeys, type Key } from './job-definition.ts'
import { merge } from './merge.ts'

test('pairs come back as they were, in every style', async () => {
  const text = fc.oneof(
    fc.string({ unit: fc.constantFrom('a', 'ü', '\0', '\ud83d', '\ude00', '\uFEFF') }),
    fc.nat(20_000).map((length) => 'x'.repeat(length)),
  )
  const mixed = fc.oneof(text, fc.constantFrom(1, null, { a: ['b'] }, 2n ** 60n))
  const pairs = fc.oneof(
    fc.array(fc.tuple(text, text), { minLength: 1 }),
    fc.array(fc.tuple(fc.oneof(text, fc.integer()), mixed), { minLength: 1 }),
  )
  await fc.assert(
    fc.property(pairs, fc.boolean(), fc.boolean(), (all, compress, hasColumns) => {
      const given = { keys: all.map(([key]) => key), values: all.map(([, value]) => value) }
      const { keys, values } = readChunk(draftChunk(given, { compress, hasColumns }).bytes())
      expect({ keys: copyItems(keys, []), values: copyItems(values, []) }).toEqual(given)
    }),
  )
})

test('without columns, a chunk is the JSON that earlier releases read', () => {
  const bytes = draftChunk({ keys: ['a', 2], values: [1, 'b'] }, { compress: false }).bytes()
  expect(Buffer.from(bytes).toString()).toBe('["a",1,2,"b"]')
})

test('merging is a stable sort, wherever the batches end', async () => {
  const source = fc.tuple(fc.array(fc.constantFrom<Key>(1, 2, 'a', 'ab', 'b'), { maxLength: 60 }), fc.nat(20))
  const property = fc.property(fc.array(source), async (drawn) => {
    const sorted = drawn.map(([keys], rank) =>
      keys.toSorted(compareKeys).map((key, at) => ({ key, value: `${rank}/${at}` })),
    )
    const sources = sorted.map(async function* (all, rank): AsyncGenerator<Pairs> {
      const step = 1 + (drawn[rank]?.[1] ?? 0)
      for (let at = 0; at < all.length; at += step) {
        const batch = all.slice(at, at + step)
        yield { keys: batch.map(({ key }) => key), values: batch.map(({ value }) => value) }
      }
    })
    const merged: unknown[] = []
    for await (const { keys, values } of merge(sources))
      merged.push(...keys.map((key, at) => ({ key, value: values[at] })))
    expect(merged).toEqual(sorted.flat().sort((a, b) => compareKeys(a.key, b.key)))
  })
  await fc.assert(property)
})
