import { expect, test } from 'vitest'
import { withShards } from '../../blocks/shards/sharded-cluster.test-support.ts'
import { eventually, put } from '../node/growing-cluster.test-support.ts'

test('a client finds the nearest copy of a shard whose former nodes have all left the cluster', () =>
  withShards({ count: 1, replicas: 1 }, async ({ cluster, world, store, admin }) => {
    await put(store, 'k', 'x')
    const id = (await admin.describe('s')).shards[0]?.copies[0]?.node ?? 0
    await cluster.operate(world, 'member.remove', { id }, (id % 3) + 1)
    await eventually(world, 'it has ended', () => cluster.ends.has(id))
    expect((await store.range({ key: 'k' }, { consistency: 'eventual' })).kvs).toHaveLength(1)
  }))
