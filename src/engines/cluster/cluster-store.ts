import type { World } from '../../core/contracts/world.ts'
import { ClusterStore, type ClusterStoreOptions } from '../../cluster/client/cluster-client.ts'
import { renewalEntry } from './renewal-thread.ts'

export type { ClusterStore, ClusterStoreOptions }

/**
 * Opens a client of a cluster, whose leases can be renewed by a thread. Connects when first used; see {@link ClusterStore.connect}. Throws
 * `invalid-argument`.
 */
export function openClusterStore(world: World, options: ClusterStoreOptions): ClusterStore {
  const { endpoints, clusterId, group, credentials, region } = options
  const engine = { endpoints: [...endpoints], clusterId, greeting: { group, credentials, region } }
  return new ClusterStore(world, options, { entry: renewalEntry, engine })
}
