import type { Store } from '../core/contracts/store.ts'
import type { World } from '../core/contracts/world.ts'
import { declaredAdapters } from './declared-adapters.ts'
import { connectShards } from './shards/adapters/open-sharded-store.ts'
import type { ShardedStoreOptions } from '../engines/engine-adapters.ts'

/**
 * Opens a cluster's sharded store. If it does not exist, it is created, which needs operator permissions.
 * @throws `conflict` if it exists with different settings, `invalid-argument`, `unavailable` or
 * `permission-denied`.
 */
export function openShardedStore(world: World, options: ShardedStoreOptions): Promise<Store> {
  return connectShards(world, options, declaredAdapters())
}
