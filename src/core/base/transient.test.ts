import { expect, test } from 'vitest'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { payload, payloadBytes, promotedBytes } from './promoted-bytes.test-support.ts'
import { TransientMap, TransientSet } from './transient.ts'

test.each([2, 30])('holds what a Map holds, in its order (%i keys)', (keys) => {
  const random = new SeededRandom(keys)
  const [ours, plain] = [new TransientMap<number, number>(), new Map<number, number>()]
  for (let step = 0; step < 2_000; step++) {
    const key = random.integer(0, keys)
    if (step % 2 === 0) for (const map of [ours, plain]) map.set(key, step)
    else expect(ours.delete(key)).toBe(plain.delete(key))
    expect([ours.size, ours.has(key), [...ours.entries()]]).toEqual([plain.size, plain.has(key), [...plain]])
  }
})

test('a loop skips what is deleted while it runs, also across a move', () => {
  const set = new TransientSet<number>()
  for (let i = 0; i < 1_000; i++) set.add(i)
  const seen: number[] = []
  for (const item of set) {
    seen.push(item)
    set.delete(item)
    set.delete(item + 1)
  }
  expect(seen).toEqual(Array.from({ length: 500 }, (_, i) => 2 * i))
})

test.each([0, 1])('deleted items die young, beside %i that stay', async (staying) => {
  const set = new TransientSet<unknown>()
  set.add('first')
  if (staying === 0) set.delete('first')
  const rounds = 300
  const bytes = await promotedBytes(() => {
    for (let round = 0; round < rounds; round++) {
      const items = Array.from({ length: 8 }, () => [payload()])
      for (const item of items) set.add(item)
      for (const item of items) set.delete(item)
    }
  })
  expect(bytes / payloadBytes).toBeLessThan((8 * rounds) / 10)
})
