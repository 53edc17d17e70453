// `npm run soak -- --all-blocks --minutes 60` is the same for longer, and judges memory too.
import { afterAll, expect, test } from 'vitest'
import { shopSoak } from '../soak/shop/shop-soak.ts'
import { killAllChildren } from './support/child.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

test('a shop on all blocks loses and repeats nothing while nodes and instances are killed', async () => {
  const { counts, problems } = await shopSoak({ minutes: 0, calmMs: 3_000 })
  expect(problems).toEqual([])
  expect(counts.orders).toBeGreaterThan(2)
})
