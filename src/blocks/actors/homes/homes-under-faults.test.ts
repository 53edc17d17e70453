import { expect, test } from 'vitest'
import { simulateHomes } from './homes-under-faults.test-support.ts'

const small = { hosts: 3, homes: 3, partitions: 6, callers: 6, seconds: 30 }
const title = 'calls, tells and timers take effect once while partitions move and processes fail'

test.for([1, 2, 3])(`${title}, seed %i`, async (seed) => {
  const { changes, moved } = await simulateHomes(seed, small)
  expect(changes).toBeGreaterThan(100)
  expect(moved).toBeGreaterThan(5)
})

test.for(Array.from({ length: 40 }, (_, index) => index + 4))(
  `${title}, seed %i`,
  { tags: 'long' },
  async (seed) => {
    await simulateHomes(seed, small)
  },
)

test(`${title}, on 100 hosts and 32 homes`, { tags: 'long' }, async ({ annotate }) => {
  const counts = await simulateHomes(1, { hosts: 100, homes: 32, partitions: 128, callers: 40, seconds: 40 })
  await annotate(JSON.stringify(counts))
  expect(counts.changes).toBeGreaterThan(1_000)
  expect(counts.moved).toBeGreaterThan(128)
})
