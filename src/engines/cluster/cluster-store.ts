import type { World } from '../../core/contracts/world.ts'
import { ClusterStore, type ClusterStoreOptions } from '../../cluster/client/cluster-client.ts'
import { renewalEntry } from './renewal-thread.ts'
import type { ClientAdapters } from '../../cluster/client/client-adapters.ts'

export type { ClusterStore, ClusterStoreOptions }

/** `openClusterStore` with the given adapters. */
export function connectCluster<Link>(
  world: World,
  options: ClusterStoreOptions,
  adapters: ClientAdapters<Link>,
): ClusterStore<Link> {
  const { endpoints, clusterId, group, credentials, region } = options
  const engine = { endpoints: [...endpoints], clusterId, greeting: { group, credentials, region } }
  return new ClusterStore(world, options, { entry: renewalEntry, engine }, adapters)
}
