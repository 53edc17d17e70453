import { expect, test } from 'vitest'
import { capacityFor, leaderLimit } from './capacity-model.ts'

test('the model leaves out the load, and adds spare time and uneven shards', () => {
  const costs = { node: 250, worker: 200, gateway: 50, load: 1_000 }
  expect(leaderLimit(costs)).toBe(8_000)
  // 37.5 + 20 + 5 cores, twice over; a shard carries a third of 8,000.
  expect(capacityFor(100_000, costs)).toEqual({ machines: 8, shards: 38 })
})
