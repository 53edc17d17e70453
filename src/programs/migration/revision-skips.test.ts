import { expect, test } from 'vitest'
import { openLocalStore } from '../../blocks/open-stores.ts'
import { get, GrowingCluster, put, sleep } from '../../cluster/node/growing-cluster.test-support.ts'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { Migration } from './migration.ts'

const gap = 20_000_000_000

test("a cluster skips to the source's revision, and a member that was down follows", async () => {
  const cluster = new GrowingCluster(2, 3)
  await cluster.client(async (world) => {
    const [from, to] = [await openLocalStore({ world }), cluster.store(world)]
    await from.control?.skipTo?.(gap)
    await put(from, 'kept', 'yes')
    const migrate = async () => await (await Migration.begin({ from, to, world })).cutOver()
    cluster.processOf(3).crash()
    expect((await migrate()).newRevision).toBeGreaterThan(gap)
    for (const id of [1, 2, 3]) cluster.processOf(id).restart()
    await sleep(world, 10_000)
    expect(await get(to, 'kept')).toBe('yes')
    expect(cluster.running.map(({ host }) => host.model.revision > gap)).toEqual([true, true, true])
  })
})

test('a skip never goes back', () =>
  simulate(async ({ world }) => {
    const store = await openLocalStore({ world })
    const { model } = store.host
    const skip = (revision: number) => store.control?.skipTo?.(revision)
    await skip(10_000_000)
    expect(model.revision).toBe(10_000_000)
    await skip(gap)
    await put(store, 'a', '1')
    for (const revision of [gap / 2, gap + 1]) await skip(revision)
    await expect(skip(Number.MAX_SAFE_INTEGER)).rejects.toMatchObject({ code: 'invalid-argument' })
    expect([model.revision, model.compactRevision]).toEqual([gap + 1, gap])
  }))
