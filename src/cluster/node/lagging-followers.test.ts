import { expect, test } from 'vitest'
import { eventually, GrowingCluster, put, sleep } from './growing-cluster.test-support.ts'

test('a follower lags under load, but its linearizable reads see every acknowledged write', async () => {
  const cluster = new GrowingCluster(1, 3)
  await cluster.client(async (world) => {
    const store = cluster.store(world)
    await put(store, 'key', 'first')
    const leader = cluster.leader?.host ?? expect.fail('no leader')
    const hosts = [...cluster.nodes.values()].map(({ host }) => host)
    const lagging = () => hosts.find(({ group }) => group.status().lastIndex < leader.group.appliedIndex - 5)
    await sleep(world, 2_000)
    for (let i = 0; i < 2_000 && lagging() === undefined; i++) await put(store, 'key', `${i}`)
    const spare = lagging() ?? expect.fail('no follower lags')
    const { revision } = leader.model
    const seen = await new Promise((resolve) =>
      spare.range({ key: 'key' }, 'linearizable', (error, reply) => resolve(error ?? reply?.revision)),
    )
    expect(seen).toBe(revision)
    await store.close()
  })
})

test('a watch moves to a new leader, and delivers each change once', async () => {
  const cluster = new GrowingCluster(2, 3)
  await cluster.client(async (world) => {
    const store = cluster.store(world)
    await put(store, 'other', '')
    const batches = store.watch({ key: 'key' })[Symbol.asyncIterator]()
    await batches.next()
    const before = cluster.leader ?? expect.fail('no leader')
    const heir = (before.id % 3) + 1
    before.host.group.transferLeadership(heir)
    await eventually(world, 'the transfer', () => cluster.leader?.id === heir)
    for (let version = 1; version <= 10; version++) {
      await put(store, 'key', '')
      expect((await batches.next()).value).toMatchObject({ events: [{ kv: { version } }] })
    }
    expect([before.host.watches.size, cluster.leader?.host.watches.size]).toEqual([0, 1])
    await store.close()
  })
})
