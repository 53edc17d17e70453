import type { Store } from '../core/contracts/store.ts'
import type { World } from '../core/contracts/world.ts'
import { declaredAdapters } from './declared-adapters.ts'
import { connectShards } from './shards/adapters/open-sharded-store.ts'
import type { ShardedStoreOptions } from '../engines/engine-adapters.ts'

/**
 * Opens a sharded store of a cluster, and makes it where there is none of that name; only an operator may do that. Rejects with `invalid-argument`, `unavailable`,
 * `permission-denied`, or `conflict` (it exists with other settings).
 */
export function openShardedStore(world: World, options: ShardedStoreOptions): Promise<Store> {
  return connectShards(world, options, declaredAdapters())
}
