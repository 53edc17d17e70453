import { describe, expect, test } from 'vitest'
import { BloomFilter } from './bloom-filter.ts'

function filled(keys: number, falsePositiveRate?: number): BloomFilter {
  const filter = new BloomFilter({ keys, falsePositiveRate })
  for (let key = 0; key < keys; key++) filter.add(`user:${key}`)
  return filter
}

/** The share of keys that were not added and are taken for one. */
function wrongShare(filter: BloomFilter): number {
  const asked = 200_000
  let wrong = 0
  for (let key = 0; key < asked; key++) if (filter.mayHave(`nobody:${key}`)) wrong++
  return wrong / asked
}

test.each([
  [1_000, 0.1],
  [100_000, 0.01],
  [100_000, 0.001],
])('of %i keys none is missed, and of others no more than %f are taken for one', (keys, rate) => {
  const filter = filled(keys, rate)
  let missed = 0
  for (let key = 0; key < keys; key++) if (!filter.mayHave(`user:${key}`)) missed++
  expect(missed).toBe(0)
  const share = wrongShare(filter)
  expect(share).toBeGreaterThan(rate / 2)
  expect(share).toBeLessThan(rate * 1.3)
})

test('a filter is the same after a way as bytes, and goes on by itself', () => {
  const filter = filled(1_000)
  const bytes = filter.toBytes()
  expect(bytes.length).toBeLessThan(1_250)
  const copy = BloomFilter.fromBytes(bytes)
  expect(wrongShare(copy)).toBe(wrongShare(filter))
  copy.add('new')
  expect([filter.mayHave('new'), copy.mayHave('new'), copy.mayHave('user:7')]).toEqual([false, true, true])
})

test('other processes and later versions find the same bits', () => {
  expect(Buffer.from(filled(8).toBytes()).toString('hex')).toBe('01075a3161e78693b1f1a413')
})

describe('bad input', () => {
  test.each([
    ['keys', { keys: 0 }],
    ['falsePositiveRate', { keys: 1, falsePositiveRate: 1 }],
  ])('%s', (field, options) => {
    expect(() => new BloomFilter(options)).toThrow(`${field} is `)
  })

  test.each([[[]], [[2, 7, 0]], [[1, 0, 0]], [[1, 21, 0]], [[1, 7]]])('bytes %j', (bytes) => {
    expect(() => BloomFilter.fromBytes(Uint8Array.from(bytes))).toThrow('bytes is ')
  })
})

test('a filter shares no memory with the Buffer that it was read from', () => {
  const bytes = Buffer.from(filled(10).toBytes())
  const filter = BloomFilter.fromBytes(bytes)
  bytes.fill(0, 2)
  expect(filter.mayHave('user:1')).toBe(true)
})
