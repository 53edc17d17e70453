import { pathToFileURL } from 'node:url'
import { describe, expect, test, type TestContext } from 'vitest'
import { ActorService } from '../../../src/blocks/actors/actor-service.ts'
import { idsOf } from '../../../src/blocks/actors/actors.test-support.ts'
import { startHomes } from '../../../src/blocks/actors/homes/homes.test-support.ts'
import {
  type App,
  failureOf,
  keysUnder,
  overriding,
  simulate,
  sleep,
} from '../../../src/core/block/test-bed.test-support.ts'
import { cachedRelease } from '../../processes/support/previous-release.ts'

function openCounters(Service: typeof ActorService, app: App) {
  return new Service(app).open('counters', {
    state: { count: 0 },
    partitions: 4,
    methods: { add: (self) => (self.set('count', self.state.count + 1), self.state.count) },
  })
}

const releases = [
  { commit: '9de544b', path: 'actors/index.js', tags: [] },
  { commit: 'e6541b5', path: 'blocks/actors/index.js', tags: ['long'] },
]

describe.for(releases)('beside release $commit', ({ commit, path, tags }) => {
  const load = async ({ skip }: TestContext): Promise<typeof ActorService> => {
    const release = await cachedRelease(commit)
    if ('missing' in release) return skip(release.missing)
    const entry = new URL(path, pathToFileURL(release.entry))
    return ((await import(entry.href)) as { ActorService: typeof ActorService }).ActorService
  }

  test('its actors can be spread, its callers keep working, and its hosts write nothing more', {
    tags,
  }, async (context) => {
    const Old = await load(context)
    await simulate(async (app, bed) => {
      const [old, current] = [
        openCounters(Old, app),
        openCounters(ActorService, startHomes(bed, ['a', 'b']).connect(app)),
      ]
      const add = async (key: string) => [
        ...new Set(await Promise.all(idsOf(12).map((id) => old.call(id, 'add', undefined, { key })))),
      ]
      const oldHost = await old.host()
      expect(await add('first')).toEqual([1])
      expect(String(await failureOf(current.setHomes(['a', 'b'])))).toMatch('upgrade all hosts')
      await oldHost.close()
      const host = await current.host()
      await current.setHomes(['a', 'b'])
      const returned = await old.host()
      expect(await add('second')).toEqual([2])
      await host.close()
      await sleep(app.world, 10_000)
      expect(await failureOf(old.call('x', 'add', undefined, { timeoutMs: 2_000 }))).toMatchObject({
        outcome: 'none',
      })
      await current.host()
      expect([await add('first'), await add('third')]).toEqual([[1], [3]])
      expect([returned.partitions, await keysUnder(app.store, '/actors/')]).toEqual([0, []])
    })
  })

  test('with one home, a call sends the store the same requests and bytes as it did, plus the partition mask in its receipt key', {
    tags,
  }, async (context) => {
    const sizesOf = (Service: typeof ActorService) =>
      simulate(async (app) => {
        const sizes: number[] = []
        const note = (request: object) =>
          sizes.push(
            JSON.stringify(request)
              .replaceAll(/(receipts\/\w+)\/[\da-f]{1,16}\//g, '$1/')
              .replaceAll(/\d+/g, '0')
              .replaceAll(/(gates|receipts)\/\w+/g, '$1').length,
          )
        const store = overriding(app.store, {
          txn: (request, options) => (note(request), app.store.txn(request, options)),
          range: (request, options) => (note(request), app.store.range(request, options)),
        })
        const counters = openCounters(Service, { ...app, store })
        await counters.host()
        await sleep(app.world, 500)
        sizes.length = 0
        for (const id of ['a', 'a', 'b']) await counters.call(id, 'add')
        return [...sizes]
      })
    const sizes = await sizesOf(ActorService)
    expect(sizes).toHaveLength(5)
    expect(sizes).toEqual(await sizesOf(await load(context)))
  })
})
