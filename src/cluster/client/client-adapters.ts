import type { Blobs } from '../../core/contracts/blobs.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { JobStore } from '../../core/contracts/job-store.ts'
import type { Log } from '../../core/contracts/log.ts'
import type { ShardAdmin } from '../../core/contracts/shards.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ClusterStore } from './cluster-client.ts'
import type { EndpointPool } from './endpoint-pool.ts'
import type { ReserveShare } from '../../core/contracts/store-reserve.ts'

/** The parts of a cluster's client that an adapter may use. */
export interface ClientParts {
  readonly world: World
  readonly timeoutMs: number
  readonly reserveShare: ReserveShare
  /** Opens a connection pool that closes with the store. Throws `closed` if the store is closed. */
  openPool(): EndpointPool
  /** A new client of the default store. The caller closes it. */
  openDefaultStore(): ClusterStore
}

/** Factories with which blocks add topics, jobs, blobs and shards to a cluster client. */
export interface ClientAdapters<Link = unknown> {
  /** Decides which writes may use a full store's reserved space, so that work in flight can still finish. */
  readonly reserveShare?: ReserveShare
  clusterLog?(client: ClientParts): Promise<Log>
  /** Opens the job store. `pool` holds the store's connections to its group. */
  clusterJobs?(client: ClientParts, store: Store, pool: EndpointPool): Promise<JobStore>
  clusterBlobs?(client: ClientParts): Promise<Blobs>
  clusterShards?(client: ClientParts): Promise<ShardAdmin>
  shardLink?(client: ClientParts): Promise<Link>
}

export function noAdapter(contract: string): Promise<never> {
  return Promise.reject(refusal('missing-guarantee', `this store was opened without support for ${contract}`))
}
