import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { expect, test, type TestContext } from 'vitest'
import { ActorService } from '../../../src/blocks/actors/actor-service.ts'
import { idsOf } from '../../../src/blocks/actors/actors.test-support.ts'
import { type App, simulate, sleep } from '../../../src/core/block/test-bed.test-support.ts'
import { cachedRelease } from '../../processes/support/previous-release.ts'

async function released({ skip }: TestContext): Promise<typeof ActorService> {
  const release = await cachedRelease('90648135')
  if ('missing' in release) return skip(release.missing)
  const entry = new URL('blocks/actors/index.js', pathToFileURL(release.entry))
  return ((await import(entry.href)) as { ActorService: typeof ActorService }).ActorService
}

function openLists(Service: typeof ActorService, app: App) {
  return new Service(app).open('counters', {
    state: {},
    partitions: 2,
    methods: {
      note: () => {},
      push: (self, count: number) => self.list('list').push(...idsOf(count)),
      size: async (self) => (await self.list('list').slice()).length,
    },
  })
}

test('large calls are refused beside a host of 0.3, and serve its callers', {
  tags: 'long',
}, async (context) => {
  const Old = await released(context)
  await simulate(async (app) => {
    const old = openLists(Old, app)
    await openLists(ActorService, app).host()
    const host = await old.host()
    await sleep(app.world, 2_000)
    for (const id of idsOf(6))
      await expect(old.call(id, 'push', 200)).rejects.toMatchObject({ code: 'too-large' })
    await host.close()
    await sleep(app.world, 1_000)
    await old.call('a', 'push', 200)
    expect(await old.call('a', 'size')).toBe(200)
  })
})

test('a host of 0.3 refuses an actor only while its redo log is half applied', {
  tags: 'long',
}, async (context) => {
  const Old = await released(context)
  await simulate(async (app) => {
    const sample = readFileSync('src/blocks/actors/testdata/redo-log.json', 'utf8')
    for (const [key, value] of Object.entries<string>(JSON.parse(sample)))
      await app.store.txn({ then: [{ op: 'put', key, value: Buffer.from(value, 'base64') }] })
    const old = openLists(Old, app)
    const oldHost = await old.host()
    await expect(old.call('a', 'size')).rejects.toThrow('deploy the newer code again')
    expect(await old.call('b', 'size')).toBe(0)
    await oldHost.close()
    const host = await openLists(ActorService, app).host()
    await sleep(app.world, 1_000)
    await host.close()
    await old.host()
    expect(await old.call('a', 'size')).toBe(150)
  })
})
