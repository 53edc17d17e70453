import { isAlthingError } from '../../../core/contracts/errors.ts'
import { isConvergent, type NewShards } from '../../../core/contracts/shards.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { ClusterShards } from './cluster-shards.ts'
import type { ShardLink } from './shard-link.ts'
import type { ShardMap } from '../model/shard-map.ts'
import { assertSameShards, checkShardsName } from '../model/shard-settings.ts'
import { ConvergentStore } from './convergent/convergent-store.ts'
import { ShardRouter } from './shard-router.ts'
import { ShardedStore } from './sharded-store.ts'
import { shardLink } from './shard-adapters.ts'
import { connectCluster } from '../../../engines/cluster/cluster-store.ts'
import type { EngineAdapters, ShardedStoreOptions } from '../../../engines/engine-adapters.ts'

/** Connects to a sharded store, and creates it unless `mustExist` is set. This implements `openShardedStore`. */
export async function connectShards(
  world: World,
  { shards, mustExist = false, ...options }: ShardedStoreOptions,
  adapters: EngineAdapters,
): Promise<Store> {
  checkShardsName(shards.name)
  const defaultStore = connectCluster(world, options, { ...adapters, shardLink })
  try {
    const link = await defaultStore.openShardLink()
    const router = new ShardRouter(link, await mapOf(link, shards, mustExist))
    if (isConvergent(router.settings.replication)) return new ConvergentStore(world, router, defaultStore)
    return new ShardedStore(world, router, defaultStore)
  } catch (error) {
    await defaultStore.close()
    throw error
  }
}

async function mapOf(link: ShardLink, shards: NewShards, mustExist: boolean): Promise<ShardMap> {
  const newest = (): ReturnType<ShardLink['map']> => link.newestMap(shards.name)
  const { map } = await newest().catch(async (error: unknown) => {
    if (mustExist || !isAlthingError(error, 'not-found')) throw error
    await new ClusterShards(link).create(shards)
    return await newest()
  })
  assertSameShards(map.settings, shards)
  return map
}
