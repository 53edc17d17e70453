import { expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { eventually, sleep } from '../../cluster/node/growing-cluster.test-support.ts'
import { LayeredVersions } from '../../core/model/layered-versions.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { forkShard, shardSnapshot } from './model/shard-snapshot.ts'
import { OrderedHost } from './server/ordered-host.ts'
import { putting, type ShardedScene, withShards } from './sharded-cluster.test-support.ts'

const keyOf = (i: number): string => `k${String(i).padStart(4, '0')}`

test.each(Array.from({ length: effort(1, 30) }, (_, i) => i + 1))(
  'shards move to disk, and keep their keys through splits, moves, large deletes and crashes, seed %i',
  (seed) => {
    const random = new SeededRandom(seed)
    const options: { cacheBytes?: number } = {}
    const body = async ({ cluster, world, store, admin, settled, all }: ShardedScene): Promise<void> => {
      const expected = new Map<string, string>()
      const fill = async (first: number, value: string, lease = 0): Promise<void> => {
        for (let at = first; at < first + 500; at += 50) {
          const keys = Array.from({ length: 50 }, (_, i) => keyOf(at + i))
          await store.txn({ then: keys.map((key) => ({ ...putting(key, value), lease })) })
          for (const key of keys) expected.set(key, value)
        }
      }
      await fill(1_000, 'in memory')
      options.cacheBytes = 8 * 1024
      for (const id of [1, 2, 3, 4]) cluster.processOf(id).restart('kill')
      await sleep(world, 5_000)
      const [first = 0] = await settled()
      const changes = [
        () => admin.split('s', first),
        () => admin.move('s', first, random.shuffle([1, 2, 3, 4]).slice(1)),
        async () => admin.merge('s', (await settled())[1] ?? 0, first),
      ]
      for (const [round, change] of changes.entries()) {
        const { lease } = await store.grantLease({ ttlMs: 600_000 })
        await fill(0, `leased ${round}`, lease)
        await fill(450, `plain ${round}`)
        await change()
        await sleep(world, random.between(0, 60))
        await store.txn({ then: [{ op: 'delete', key: keyOf(400), end: keyOf(900) }] })
        if (round < 2) await store.revokeLease(lease)
        for (const key of expected.keys())
          if (key < keyOf(900) && (round < 2 || key >= keyOf(400))) expected.delete(key)
        cluster.processOf(random.integer(1, 4)).restart(random.pick(['power', 'kill']))
        await sleep(world, 5_000)
        await settled()
        expect(await all()).toEqual(Object.fromEntries(expected))
      }
      const replicas = (): OrderedHost[] =>
        cluster.running.map(({ copies }) => copies.get(first)).filter((copy) => copy instanceof OrderedHost)
      await eventually(world, 'three equal replicas', () => {
        const states = replicas().map(({ model }) =>
          Buffer.concat([...shardSnapshot(forkShard(model))]).toString('hex'),
        )
        return states.length === 3 && new Set(states).size === 1
      })
      const bytes = [...expected].reduce((sum, [key, value]) => sum + key.length + value.length + 32, 0)
      for (const { keys } of replicas().map(({ model }) => model)) {
        expect(keys.versions).toBeInstanceOf(LayeredVersions)
        expect([keys.bytes, [...keys.freeze()].length, [...keys.leased.entries()].length]).toEqual([
          bytes,
          expected.size,
          400,
        ])
      }
    }
    return withShards({ count: 1, by: seed % 2 === 1 ? 'hash' : 'range' }, body, {
      seed,
      nodes: 4,
      snapshotEntries: 8,
      keepEntries: 0,
      store: options,
    })
  },
)
