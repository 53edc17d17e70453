import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { eventually, simulate } from '../../../core/block/test-bed.test-support.ts'
import { idsOf, openCounters } from '../actors.test-support.ts'
import { startHomes } from './homes.test-support.ts'

/**
 * Three stores after a host and a mover were killed. One partition has no fence, and each actor's tells are delivered
 * but not deleted, or not delivered yet.
 */
const sample = JSON.parse(
  readFileSync(new URL('testdata/interrupted-move.json', import.meta.url), 'utf8'),
) as Record<string, Record<string, string>>

test('stored homes open, with a move and tells in flight', async () => {
  await simulate(async (plain, bed) => {
    const app = startHomes(bed, ['a', 'b']).connect(plain)
    for (const [home, entries] of Object.entries(sample))
      for (const [key, value] of Object.entries(entries))
        await (await app.openHome(home)).txn({ then: [{ op: 'put', key, value: Buffer.from(value) }] })
    const counters = openCounters(app, { partitions: 4, keepKeysFor: '1d' })
    await counters.host()
    for (const id of idsOf(4)) {
      expect(await counters.call(id, 'add', 7, { key: 'kept' })).toBe(7)
      await eventually(app.world, async () => expect(await counters.call(id, 'notes')).toEqual(['x', 'y']))
    }
    await counters.setHomes(['main'])
    expect(await counters.list()).toEqual(idsOf(4))
  })
})
