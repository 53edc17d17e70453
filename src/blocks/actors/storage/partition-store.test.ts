import { expect, test } from 'vitest'
import {
  type App,
  eventually,
  overriding,
  simulate,
  sleep,
} from '../../../core/block/test-bed.test-support.ts'
import { openCounters, spawnHost, untilShared, idsOf } from '../actors.test-support.ts'

/** A store that gives the oldest state that a read allows. */
function stalest(app: App): App {
  const txn: App['store']['txn'] = async (request, options) => {
    const revision = options?.minRevision
    if (revision === undefined) return app.store.txn(request, options)
    const then = (request.then ?? []).map((each) => ({ ...each, revision: revision || 1 }))
    return { ...(await app.store.txn({ then })), revision }
  }
  return { ...app, store: overriding(app.store, { txn }) }
}

test('a waking actor sees the writes of this host and of earlier ones, on the stalest replica', async () => {
  await simulate(async (app, bed) => {
    const first = await spawnHost(bed, 'first')
    const counters = openCounters(stalest(app))
    const host = await counters.host({ idle: 100 })
    await untilShared(app, [first.host, host], [4, 4])
    for (const id of idsOf(20)) await counters.call(id, 'add', 1)
    await first.host.close()
    for (const count of [2, 3]) {
      await sleep(app.world, 1_000)
      expect(host.awake).toBe(0)
      const counts = await Promise.all(idsOf(20).map((id) => counters.call(id, 'add', 1)))
      expect(new Set(counts)).toEqual(new Set([count]))
    }
  })
})

test('tells from another host arrive once, on the stalest replica', async () => {
  await simulate(async (app, bed) => {
    const first = await spawnHost(bed, 'first', { change: stalest })
    const counters = openCounters(stalest(app))
    await untilShared(app, [first.host, await counters.host()], [4, 4])
    for (const to of idsOf(10)) {
      await counters.call('a', 'pass', { to, notes: ['x', 'y'] })
      await eventually(app.world, async () => expect(await counters.call(to, 'notes')).toEqual(['x', 'y']))
    }
  })
})
