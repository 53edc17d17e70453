import { expect, test } from 'vitest'
import { open } from '../../../blocks/althing.ts'
import { type Scenario, simulate } from './index.ts'
import { failureOf } from './scenarios.test-support.ts'

const once = { seeds: 1, faults: [] }
const durable = { redis: 'durable', nats: 'durable' } as const

test.each([
  ['file:./data', undefined],
  ['althing://localhost:7401,localhost:7402,localhost:7403', undefined],
  ['etcd://a:2379,b:2379,c:2379', 'kafka://k:9092'],
  ['postgres://user:secret@db/shop', 'nats://n:4222'],
  ['redis://cache:6379', undefined],
])('locks, queues, caches, topics and sagas work on %s, and replay', async (url, log) => {
  const scenario: Scenario = async (sim) => {
    const results = await sim.run('app', async () => {
      await using althing = await open(url, { log })
      const queue = althing.queues.open<number>('doubles')
      queue.process(async ({ data }) => 2 * data)
      const topic = althing.topics.open<string>('news', { partitions: 1 })
      await topic.publish('published')
      const saga = althing.workflows.open('order', (saga, item: string) => saga.step('reserve', () => item))
      const seen: unknown[] = [
        await althing.locks.with('a', { ttl: '5s' }, async () => 'locked'),
        await (await queue.add(21)).result(),
        await althing.caches.open('c', { ttl: '1m', load: async (key) => key }).get('cached'),
        await saga.run('reserved', { id: '1' }),
      ]
      for await (const { data } of topic.consume('readers')) return [...seen, data]
      return seen
    })
    expect(results).toEqual(['locked', 42, 'cached', 'reserved', 'published'])
  }
  const { hashes } = await simulate(scenario, { seeds: [1, 1], faults: [], servers: durable })
  expect(hashes[0]).toBe(hashes[1])
})

test('a crash loses memory: and keeps file:', () =>
  simulate(async (sim) => {
    const found: unknown[] = []
    const app = sim.start('app', async () => {
      for (const url of ['memory:', 'file:/var/app']) {
        const { store } = await open(url)
        found.push((await store.get('key'))?.value)
        await store.put('key', url)
      }
    })
    await sim.sleep('1s')
    app.crash()
    await sim.sleep('1s')
    expect(found).toEqual([undefined, undefined, undefined, 'file:/var/app'])
  }, once))

test('services find each other by discovery and calls', () =>
  simulate(async (sim) => {
    sim.start('orders-1', async () => {
      await (await open('althing://db:7400')).discovery.register({
        service: 'orders',
        address: 'orders-1:80',
      })
      return () => Response.json(7)
    })
    await sim.sleep('3s')
    const { calls } = await open('althing://db:7400')
    expect(await calls.to<{ 'GET /count': { answer: number } }>('orders').call('GET /count')).toBe(7)
  }, once))

test.each(['redis://cache', 'nats://n:4222'])('a lock refuses to start on a lossy %s', async (url) => {
  const { error } = await failureOf(async () => (await open(url)).locks, once)
  expect(error).toMatchObject({ code: 'missing-guarantee' })
})

/** Counts up. Each write that was acknowledged must be there at the end, and a watch must end with what is there. */
function counting(url: string, checksWrites: boolean): Scenario {
  return async (sim) => {
    const { store } = await open(url, { timeout: '1m', accept: ['durable'] })
    let watched = new Set<string>()
    void (async () => {
      for await (const change of store.watchPrefix('n/', { fromRevision: 1 })) {
        if (change.type === 'put') watched.add(change.item.key)
        else if (change.type === 'resync') watched = new Set(change.items.map(({ key }) => key))
      }
    })()
    for (let n = 10; n < 25; n++) await store.put(`n/${n}`, n)
    await sim.heal('3s')
    const { items } = await store.list('n/')
    expect([...watched].toSorted()).toEqual(items.map(({ key }) => key))
    if (checksWrites) expect(items).toHaveLength(15)
  }
}

test('a failover loses acknowledged writes of a lossy Redis, and none of a durable one', async () => {
  const options = { seeds: 8, faults: ['failover'] } as const
  const failure = await failureOf(counting('redis://cache', true), options)
  expect(failure.message).toMatch(/to have a length of 15[^]*Faults \(1.*\n.*redis_1 fails/)
  const { faults } = await simulate(counting('redis://cache', true), { ...options, servers: durable })
  expect(faults.failover).toBeGreaterThan(0)
})

test('a watch learns which writes a failover has lost', async () => {
  const { faults } = await simulate(counting('redis://cache', false), { seeds: 8, faults: ['failover'] })
  expect(faults.failover).toBeGreaterThan(0)
})

test('a lost answer leaves the outcome of a write unknown on etcd only', async () => {
  const options = { seeds: 8, faults: ['lost-answer'] } as const
  const { error } = await failureOf(counting('etcd://a:2379', true), options)
  expect(error).toMatchObject({ code: 'unavailable', outcome: 'unknown' })
  await simulate(counting('postgres://db/shop', true), { ...options, seeds: 2 })
})

test('etcd rounds leases up and keeps no topics, and PostgreSQL takes only short keys', () =>
  simulate(async () => {
    const etcd = await open('etcd://a:2379')
    expect((await etcd.raw.grantLease({ ttlMs: 1_200 })).ttlMs).toBe(2_000)
    await expect(async () => etcd.topics.open('t').publish(1)).rejects.toThrow(/topics/)
    const { store } = await open('postgres://db/shop')
    await expect(store.put('k'.repeat(3_000), 1)).rejects.toMatchObject({ code: 'too-large' })
  }, once))
