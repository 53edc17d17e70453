import { expect, test } from 'vitest'
import { keysUnder, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { type Counter, openCounters, spawnHost } from '../actors.test-support.ts'

const key = { key: 'salary' }

test.each([
  ['in memory', 1_000, undefined],
  ['at the next host', 1_000, 'moves'],
  ['after the receipt has gone', 120_000, 'moves'],
])('a call and a tell with one key count once %s', (_, waitMs, moves) =>
  simulate(async (app, bed) => {
    // With a minute, only receipts remember the key.
    const hooks = { keepKeysFor: waitMs > 60_000 ? '1d' : '1m' }
    const { host } = await spawnHost(bed, 'first', { hooks })
    const counters = openCounters(app, hooks)
    await counters.call('called', 'add', 5, key)
    await counters.tell('told', 'add', 5, key)
    await sleep(app.world, waitMs)
    if (moves) await host.close()
    await counters.tell('called', 'add', 5, key)
    await counters.tell('called', 'add', 1)
    if (moves) await spawnHost(bed, 'second', { hooks })
    expect(await counters.call('told', 'add', 5, key)).toBe(5)
    await sleep(app.world, 1_000)
    expect([await counters.call('called', 'get'), await counters.call('told', 'get')]).toEqual([6, 5])
    expect(await keysUnder(app.store, '/althing/actors/counters/mail/')).toEqual([])
  }),
)

test('a tell runs again once its key has expired, although its receipt is left', () =>
  simulate(async (app) => {
    const counters = openCounters(app, { keepKeysFor: '2s' })
    await counters.host()
    for (const waitMs of [100, 20_000, 100]) {
      await counters.tell('a', 'add', 1, key)
      await sleep(app.world, waitMs)
    }
    expect(await counters.call('a', 'get')).toBe(2)
  }))

test('no result fails a tell, and a call with its key gets what could be kept', () =>
  simulate(async (app) => {
    const cycle: unknown[] = []
    const results: Record<string, unknown> = { cycle, large: 'x'.repeat(1_200_000), none: undefined }
    cycle.push(cycle)
    const run = (self: Counter) => (self.set('count', self.state.count + 1), results[self.id])
    const counters = openCounters(app, { run })
    await counters.host()
    for (const id in results) await counters.tell(id, 'run', '', key)
    await sleep(app.world, 1_000)
    await expect(counters.call('cycle', 'run', '', key)).rejects.toMatchObject({ code: 'not-found' })
    expect((await counters.call('large', 'run', '', key)) === results['large']).toBe(true)
    expect(await counters.call('none', 'run', '', key)).toBeUndefined()
    for (const id in results) expect(await counters.call(id, 'get')).toBe(1)
  }))
