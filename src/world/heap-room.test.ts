import { expect, test } from 'vitest'
import { growthPercent } from './heap-room.ts'

test('a small heap may grow by 64 MiB, and a large one is left to V8', () => {
  const percents = [16, 64, 128, 256, 257, 4_096].map((mebibytes) => growthPercent(mebibytes * 1024 * 1024))
  expect(percents).toEqual([400, 100, 50, 40, 0, 0])
})
