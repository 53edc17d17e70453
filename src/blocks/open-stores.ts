import type { ClusterStore as ClusterClient, ClusterStoreOptions } from '../cluster/client/cluster-client.ts'
import type { ShardLink } from './shards/adapters/shard-link.ts'
import type { World } from '../core/contracts/world.ts'
import { declaredAdapters } from './declared-adapters.ts'
import { connectCluster } from '../engines/cluster/cluster-store.ts'
import type { EngineAdapters } from '../engines/engine-adapters.ts'
import { type LocalStore, type LocalStoreOptions, startLocalStore } from '../engines/local/local-store.ts'

export type ClusterStore = ClusterClient<ShardLink>

/**
 * Opens an embedded, single-node store in this process. With a directory, every write is synced to disk
 * before it is acknowledged. Without one, data is kept only in memory.
 * @throws `corrupt` if the log or snapshot is damaged, or `conflict` if another process is using the
 * directory.
 */
export function openLocalStore(options: LocalStoreOptions): Promise<LocalStore> {
  return startLocalStore(options, declaredAdapters())
}

/**
 * Opens a client of a cluster, whose leases can be renewed by a thread. It connects when first used; see {@link
 * ClusterStore.connect}. Throws `invalid-argument`.
 */
export function openClusterStore(world: World, options: ClusterStoreOptions): ClusterStore {
  return connectCluster(world, options, declaredAdapters() as EngineAdapters<ShardLink>)
}
