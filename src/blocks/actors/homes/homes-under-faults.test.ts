import { expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import { simulateHomes } from './homes-under-faults.test-support.ts'

const small = { hosts: 3, homes: 3, partitions: 6, callers: 6, seconds: 30 }
const title = 'calls, tells and timers take effect once while partitions move and processes fail'

test(title, async () => {
  const { changes, moved } = await simulateHomes(1, { ...small, seconds: effort(12, 30) })
  expect(changes).toBeGreaterThan(100)
  expect(moved).toBeGreaterThan(5)
})

test.for(Array.from({ length: 15 }, (_, index) => index + 2))(
  `${title}, seed %i`,
  { tags: 'long' },
  async (seed) => {
    await simulateHomes(seed, small)
  },
)

test(`${title}, on 100 hosts and 32 homes`, { tags: 'long' }, async ({ annotate }) => {
  const counts = await simulateHomes(1, { hosts: 100, homes: 32, partitions: 128, callers: 20, seconds: 20 })
  await annotate(JSON.stringify(counts))
  expect(counts.changes).toBeGreaterThan(500)
  expect(counts.moved).toBeGreaterThan(64)
})
