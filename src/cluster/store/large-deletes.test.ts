// Two members have their keys and history on disk, and crash. The third has all in memory, and says what is right.
import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import type { Operation, RangeRequest, Store, WatchBatch, WatchEvent } from '../../core/contracts/store.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import { openClusterStore } from '../../blocks/open-stores.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { eventually, GrowingCluster, sleep } from '../node/growing-cluster.test-support.ts'
import { withoutPrevious } from './watch-group.ts'

const keyOf = (i: number): string => `k${String(i).padStart(4, '0')}`
const all = { key: 'k', end: 'l' }
const text = (value: unknown): string =>
  JSON.stringify(value, [
    'type',
    'key',
    'kv',
    'kvs',
    'previous',
    'modRevision',
    'version',
    'lease',
    'count',
    'more',
  ])

function clusterOf(seed: number): GrowingCluster {
  return new GrowingCluster(seed, 3, (id) => ({
    keepEntries: 0,
    store: { cacheBytes: id === 3 ? undefined : id * 64 * 1024 },
  }))
}

async function fill(store: Store, first: number, count: number, lease = 0): Promise<void> {
  for (let at = first; at < first + count; at += 100) {
    const put = (_: unknown, i: number): Operation => ({
      op: 'put',
      key: keyOf(at + i),
      value: new Uint8Array(9),
      lease,
    })
    await store.txn({ then: Array.from({ length: 100 }, put) })
  }
}

test.each(Array.from({ length: effort(1, 40) }, (_, i) => i + 1))(
  'readers and watchers see each large delete whole and once, seed %i',
  async (seed) => {
    const random = new SeededRandom(seed)
    const cluster = clusterOf(seed)
    const modelOf = (id: number): StoreModel => cluster.nodes.get(id)?.host.model as StoreModel
    await cluster.client(async (world) => {
      const store = cluster.store(world)
      const watchers = [1, 2].map((id) => {
        const range = id === 1 ? { ...all, previous: true } : { key: keyOf(300), end: null }
        const events: WatchEvent[] = []
        const own = openClusterStore(world, { endpoints: [`node${id}:7400`] })
        void (async () => {
          let revision = 0
          for await (const batch of own.watch({ ...range, fromRevision: 1 })) {
            if (batch.kind !== 'events') continue
            expect(batch.revision).toBeGreaterThan(revision)
            revision = batch.revision
            events.push(...batch.events)
          }
        })()
        return { range, events }
      })
      for (let round = 0; round < 6; round++) {
        const victim = cluster.processOf(random.pick([1, 2]))
        const { lease } = await store.grantLease({ ttlMs: 600_000 })
        await fill(store, random.integer(0, 400), 900, lease)
        if (round % 3 === 2) victim.crash('power')
        await fill(store, random.integer(0, 900), 300)
        if (random.chance(0.3)) await store.revokeLease(lease)
        else
          await store.txn({ then: [{ op: 'delete', key: keyOf(random.integer(0, 400)), end: keyOf(1_100) }] })
        await fill(store, 500, 100)
        await sleep(world, random.between(0, 60))
        victim.restart(random.pick(['power', 'kill']))
        await sleep(world, 3_000)
        await eventually(world, 'equal replicas', () =>
          [1, 2].every((id) => modelOf(id).revision === modelOf(3).revision),
        )
        for (let read = 0; read < 10; read++) {
          const range: RangeRequest = {
            key: keyOf(random.integer(0, 700)),
            end: random.pick([undefined, null, keyOf(800)]),
            revision: random.integer(1, modelOf(3).revision),
            limit: random.pick([0, 1, 30]),
            order: random.pick(['ascending', 'descending']),
          }
          expect(text(modelOf(1 + (read % 2)).range(range))).toBe(text(modelOf(3).range(range)))
        }
      }
      const whole = (model: StoreModel): unknown => [
        model.hash(),
        model.stateHash(),
        model.stats,
        model.leases(),
      ]
      for (const id of [1, 2]) expect(whole(modelOf(id))).toEqual(whole(modelOf(3)))
      expect(modelOf(1).history.stored.pages).not.toEqual([])
      for (const { range, events } of watchers) {
        const expected = modelOf(3)
          .eventsBetween(range, 1, Infinity)
          .flatMap((change) => change.events)
        await eventually(world, 'all events', () => events.length >= expected.length)
        expect(text(events) === text('previous' in range ? expected : withoutPrevious(expected))).toBe(true)
      }
    })
  },
)

test('a slow watcher gets a delete in parts as it reads them, even if that is compacted meanwhile', async () => {
  const cluster = clusterOf(1)
  await cluster.client(async (world) => {
    const store = cluster.store(world)
    await fill(store, 0, 2_000)
    await sleep(world, 1_000)
    const seen: (readonly [string, number])[] = []
    const noting = (prefix: string) => (batch: WatchBatch) => {
      if (batch.kind === 'events') seen.push([`${prefix}events`, batch.events.length])
      if (batch.kind === 'resync') seen.push([`${prefix}resync`, batch.kvs.length])
      return prefix === ''
    }
    const sink = { push: noting(''), parts: { push: noting('some '), fail: () => {} } }
    const watcher = cluster.nodes.get(1)?.host.watches.add({ ...all, previous: true }, sink)
    await store.txn({ then: [{ op: 'delete', key: keyOf(1_400), end: null }] })
    await sleep(world, 1_000)
    await store.compact((await store.txn({ then: [{ op: 'delete', key: keyOf(600), end: null }] })).revision)
    await sleep(world, 1_000)
    expect(seen).toHaveLength(1)
    for (let i = 0; i < 3; i++) await sleep(world, 100).then(() => watcher?.resume())
    await sleep(world, 100)
    expect(seen).toEqual([
      ['some events', 266],
      ['some events', 266],
      ['events', 68],
      ['some resync', 393],
      ['resync', 207],
    ])
  })
})
