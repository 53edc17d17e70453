import { expect, test } from 'vitest'
import { Batcher } from './batcher.ts'

function fixture(items: readonly string[]) {
  const sent: string[] = []
  const ends: (() => void)[] = []
  const due: (() => void)[] = []
  const batcher = new Batcher<string>({
    lanes: 2,
    bytesMax: 4,
    bytesOf: (item) => item.length,
    maxCount: () => 3,
    defer: (start) => void due.push(start),
    run: (batch, lane) => {
      sent.push(`${lane}:${batch.join()}`)
      return new Promise((resolve) => {
        ends[lane] = resolve
      })
    },
  })
  for (const item of items) batcher.add(item)
  const turn = async (endedLane = -1): Promise<string[]> => {
    ends[endedLane]?.()
    await Promise.resolve()
    for (const start of due.splice(0)) start()
    return sent.splice(0)
  }
  return { batcher, turn }
}

test('batches keep their order and the limits of count, bytes and lanes', async () => {
  const { batcher, turn } = fixture(['a', 'b', 'c', 'd', 'eee', 'large', 'f'])
  expect(await turn()).toEqual(['0:a,b,c', '1:d,eee'])
  expect(await turn()).toEqual([])
  expect(await turn(1)).toEqual(['1:large'])
  expect(batcher.bytes).toBe(1)
  expect(batcher.clear()).toEqual(['f'])
  expect(await turn(0)).toEqual([])
})

test('items that are put back go first, and removed ones never go', async () => {
  const { batcher, turn } = fixture(['a', 'b'])
  batcher.remove('a')
  batcher.remove('absent')
  batcher.putBack(['cc'])
  expect(batcher.bytes).toBe(3)
  expect(await turn()).toEqual(['0:cc,b'])
})
