import type { World } from '../../core/contracts/world.ts'
import { ClusterStore, type ClusterStoreOptions } from '../../cluster/client/cluster-client.ts'
import { renewalEntry } from './renewal-thread.ts'
import { type ClientAdapters, noAdapter } from '../../cluster/client/client-adapters.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { EngineAdapters } from '../engine-adapters.ts'

export type { ClusterStore, ClusterStoreOptions }

/** Implements `openClusterStore`, with the blocks' adapters passed in. */
export function connectCluster<Link>(
  world: World,
  options: ClusterStoreOptions,
  adapters: ClientAdapters<Link>,
): ClusterStore<Link> {
  const { endpoints, clusterId, group, credentials, region } = options
  const engine = { endpoints: [...endpoints], clusterId, greeting: { group, credentials, region } }
  return new ClusterStore(world, options, { entry: renewalEntry, engine }, adapters)
}

/** Opens the sharded store of `althing://...?shards=NAME`. Rejects with `not-found` if there is none. */
export function openExistingShards(
  world: World,
  options: ClusterStoreOptions,
  name: string,
  adapters: EngineAdapters,
): Promise<Store> {
  const opening = adapters.shardedStore?.(world, { ...options, shards: { name }, mustExist: true }, adapters)
  return opening ?? noAdapter('shards')
}
