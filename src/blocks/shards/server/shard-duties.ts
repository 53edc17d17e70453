import type { World } from '../../../core/contracts/world.ts'
import { defaultTimeoutMs } from '../../../cluster/store/deadline.ts'
import type { EndpointPool } from '../../../cluster/client/endpoint-pool.ts'
import type { GroupRegistry } from '../../../cluster/groups/group-registry.ts'
import type { OperatorCall } from '../../../cluster/operating/operator-calls.ts'
import type { SystemStore } from '../../../cluster/node/system-store.ts'
import { ShardCatalog } from './shard-catalog.ts'
import { ShardKeeper } from './shard-keeper.ts'
import { ShardLink } from '../adapters/shard-link.ts'
import { ShardRegistry } from './shard-registry.ts'
import { ShardServer, type ShardServerOptions } from './shard-server.ts'

export interface ShardDutiesOptions extends Omit<ShardServerOptions, 'catalog'> {
  readonly world: World
  readonly system: SystemStore
  readonly registry: GroupRegistry
  /** Connections to all nodes, in this node's name. */
  openPool(): EndpointPool
}

/** All that a node does for sharded stores besides holding copies. */
export class ShardDuties {
  readonly catalog: ShardCatalog
  readonly server: ShardServer
  readonly keeper: ShardKeeper
  /** For the leader of group 1. */
  readonly calls: Readonly<Record<string, OperatorCall>>

  constructor(options: ShardDutiesOptions) {
    const { world, group, registry: groups } = options
    const catalog = (this.catalog = new ShardCatalog(options.system))
    this.server = new ShardServer({ ...options, catalog })
    const registry = new ShardRegistry({
      ...options,
      catalog,
      middleOf: (map, shard) => this.keeper.middleOf(map, shard),
      planned: () => this.keeper.tick(),
    })
    this.calls = registry.calls
    this.keeper = new ShardKeeper({
      world,
      catalog,
      registry,
      isLeading: () => group.isLeaderReady,
      openLink: () => new ShardLink(world, options.openPool(), defaultTimeoutMs),
      placesOf: (store) => this.server.placed(store).places,
      leadFrom: (shards, from) => groups.leadFrom(shards, from),
      nodes: () => groups.places().length,
    })
  }
}
