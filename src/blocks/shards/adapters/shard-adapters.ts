// Loads the shard clients lazily, so that a program without shards does not import them.
import type { ShardLink } from './shard-link.ts'
import { lateModule } from '../../../core/base/late-module.ts'
import type { ClientParts } from '../../../cluster/client/client-adapters.ts'
import type { EngineAdapters } from '../../../engines/engine-adapters.ts'

export async function shardLink(client: ClientParts): Promise<ShardLink> {
  const { ShardLink } = await lateModule(() => import('./shard-link.ts'))
  return new ShardLink(client.world, client.openPool(), client.timeoutMs, client.reserveShare)
}

export const shardAdapters: EngineAdapters = {
  shardLink,
  async clusterShards(client) {
    const { ClusterShards } = await lateModule(() => import('./cluster-shards.ts'))
    return new ClusterShards(await shardLink(client))
  },
  shardedStore: async (...settings) =>
    (await lateModule(() => import('./open-sharded-store.ts'))).connectShards(...settings),
}
