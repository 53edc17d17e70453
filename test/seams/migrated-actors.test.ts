import { expect, test } from 'vitest'
import { openCounters } from '../../src/blocks/actors/actors.test-support.ts'
import { openLocalStore } from '../../src/blocks/open-stores.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { Migration } from '../../src/programs/migration/migration.ts'

test('a keyed call counts once, also when it is repeated after a migration', () =>
  simulate(async (app) => {
    const { store: from, world } = app
    const host = await openCounters(app).host()
    await openCounters(app).call('ada', 'add', 1, { key: 'a' })
    await host.close()
    const to = await openLocalStore({ world, directory: 'new' })
    await (await Migration.begin({ from, to, world })).cutOver()
    await sleep(world, 120_000)
    const counters = openCounters({ ...app, store: to })
    await counters.host()
    expect(await counters.call('ada', 'add', 1, { key: 'a' })).toBe(1)
  }))
