import { expect, test } from 'vitest'
import { failed, offer } from '../../core/admission/open-load.test-support.ts'
import { placeOf } from '../../core/admission/places.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { GrowingCluster, sleep } from '../node/growing-cluster.test-support.ts'

const put = (store: Store, key: string, timeoutMs = 2_000) =>
  store.txn({ then: [{ op: 'put', key, value: new Uint8Array(1) }] }, { timeoutMs })
const count = async (store: Store) => (await store.range({ key: 'k', end: 'l', countOnly: true })).count

/** Each write costs the leader `costMs` when it is committed. */
async function withCluster(
  costMs: number,
  body: (world: World, cluster: GrowingCluster) => Promise<void>,
): Promise<void> {
  const cluster = new GrowingCluster(1)
  await cluster.client(async (world) => {
    const { host, id } = cluster.leader ?? expect.unreachable()
    const mutate = host.mutate.bind(host)
    host.mutate = (data, command, done) =>
      mutate(data, command, (error, reply) => {
        cluster.processOf(id).compute(costMs)
        done(error, reply)
      })
    await body(world, cluster)
    expect(cluster.leader?.id).toBe(id)
    expect(placeOf(world.clock, 'store').waiting).toBe(0)
  })
}

function survivesSpike(load: number, clients: number): Promise<void> {
  return withCluster(4, async (world, cluster) => {
    const stores = Array.from({ length: clients }, () => cluster.store(world))
    const [first, other] = [stores[0] as Store, cluster.store(world)]
    for (const store of stores) await put(store, 'warm')
    const { lease } = await first.grantLease({ ttlMs: 2_000 })
    const [greedy, ...spared] = await Promise.all([
      offer(
        world,
        [
          [250 * load, 6_000],
          [100, 9_000],
        ],
        (i) => put(stores[i % clients] as Store, `k${i}`),
      ),
      // Among hundreds of clients, four calls a second are more than a fair share.
      offer(world, clients < 100 ? [[4, 9_000]] : [], () => put(other, 'modest')),
      offer(world, [[2, 9_000]], () => first.keepLeaseAlive(lease)),
      offer(world, [[1, 9_000]], () => first.txn({ then: [{ op: 'delete', key: '/althing/locks/a' }] })),
    ])
    const steady = greedy.filter(({ atMs }) => atMs >= 3_000 && atMs < 6_000)
    const shed = failed(steady).filter(({ result, tookMs }) => result === 'overloaded none' && tookMs <= 250)
    expect(steady.length - failed(steady).length).toBeGreaterThan(0.85 * 750)
    expect(shed.length / failed(steady).length).toBeGreaterThan(0.9)
    expect(failed([...spared.flat(), ...greedy.filter(({ atMs }) => atMs > 8_000)])).toEqual([])
    const stored = new Set((await other.range({ key: 'k', end: 'l' })).kvs.map(({ key }) => key))
    expect(
      greedy.filter(({ result }, i) => (stored.has(`k${i}`) ? result.endsWith('none') : result === 'ok')),
    ).toEqual([])
  })
}

test('a node keeps its goodput, leases and modest clients at three times its capacity', () =>
  survivesSpike(3, 1))

test.for([
  [10, 1],
  [3, 5],
  [3, 30],
  [10, 30],
  [3, 200],
] as const)('a node survives %i times its capacity from %i clients', { tags: 'long' }, ([load, clients]) =>
  survivesSpike(load, clients),
)

test('a burst of 10,000 writes succeeds in order', { tags: 'long' }, () =>
  withCluster(0.1, async (world, cluster) => {
    const store = cluster.store(world)
    await put(store, 'warm')
    await sleep(world, 100)
    const replies = await Promise.all(Array.from({ length: 10_000 }, (_, i) => put(store, `k${i}`, 5_000)))
    expect(replies.every(({ revision }, i) => revision > (replies[i - 1]?.revision ?? 0))).toBe(true)
  }),
)

test('a node drops the waiting writes of a client that has gone', () =>
  withCluster(4, async (world, cluster) => {
    const [busy, gone] = [cluster.store(world), cluster.store(world)]
    await put(gone, 'warm')
    const load = offer(world, [[400, 1_000]], () => put(busy, 'busy'))
    await sleep(world, 800)
    const writes = Promise.allSettled(Array.from({ length: 200 }, (_, i) => put(gone, `k${i}`)))
    await sleep(world, 100)
    await Promise.all([gone.close(), writes, load, sleep(world, 2_000)])
    expect(await count(busy)).toBeLessThan(100)
  }))

test('a node yields between reads that it answers at once', () =>
  withCluster(0, async (world, cluster) => {
    const { host, id } = cluster.leader ?? expect.unreachable()
    const range = host.range.bind(host)
    host.range = (request, _, done) => {
      cluster.processOf(id).compute(10)
      range(request, 'serializable', done)
    }
    const [greedy, other] = [cluster.store(world), cluster.store(world)]
    for (const store of [greedy, other, greedy]) await put(store, 'warm')
    const reads = Promise.all(Array.from({ length: 150 }, () => count(greedy)))
    await sleep(world, 50)
    await Promise.all([put(other, 'modest', 700), reads])
  }))
