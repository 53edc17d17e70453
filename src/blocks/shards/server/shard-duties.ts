import { noSession } from '../../../cluster/store/command-store.ts'
import { defaultTimeoutMs } from '../../../cluster/store/deadline.ts'
import { shardMethod } from './shard-calls.ts'
import { ShardCatalog } from './shard-catalog.ts'
import { ShardKeeper } from './shard-keeper.ts'
import { ShardLink } from '../adapters/shard-link.ts'
import { ShardRegistry } from './shard-registry.ts'
import { ShardServer } from './shard-server.ts'
import { ConvergentHost } from './convergent-host.ts'
import { OrderedHost, type OrderedHostOptions } from './ordered-host.ts'
import { convergentModel, shardModel } from './shard-copy.ts'
import { authorizeCommand } from '../../../cluster/access/requirements.ts'
import type { ClusterParts, NodeDuty, NodePlugin, PluginNode } from '../../../cluster/node/node-plugin.ts'
import type { GroupId } from '../../../cluster/replication/group-id.ts'
import type { ServedSession } from '../../../cluster/serving/client-session.ts'
import type { OwnedRequest } from '../../../cluster/serving/session-access.ts'
import { shardSource } from './shard-backup-source.ts'

const insteadOf = { remove: 'merge it, or remove its store', leadFrom: 'set the leaderRegion of its store' }

/** The node's plugin for sharded stores: it hosts and serves shards, and rebalances while it leads group 1. */
export function shardPlugin({ options: { world, store }, home }: PluginNode): NodePlugin {
  let catalog: ShardCatalog | undefined
  const optionsOf = (shard: GroupId): OrderedHostOptions => ({
    world,
    defaultStore: home,
    cacheBytes: store?.cacheBytes,
    settings: () => catalog?.withShard(shard)?.settings,
    mapped: () => catalog?.withShard(shard)?.shards.find(({ id }) => id === shard),
  })
  return {
    models: {
      [shardModel]: (start, group) => OrderedHost.open(start, optionsOf(group)),
      [convergentModel]: (start, group) => ConvergentHost.open(start, optionsOf(group)),
    },
    start: (cluster) => shardDuty(cluster, (catalog = new ShardCatalog(cluster.system))),
  }
}

function shardDuty(options: ClusterParts, catalog: ShardCatalog): NodeDuty {
  const { world, group, registry: groups } = options
  const server = new ShardServer({ ...options, catalog })
  const registry = new ShardRegistry({
    ...options,
    catalog,
    middleOf: (map, shard) => keeper.middleOf(map, shard),
    planned: () => keeper.tick(),
  })
  const keeper: ShardKeeper = new ShardKeeper({
    world,
    catalog,
    registry,
    isLeading: () => group.isLeaderReady,
    openLink: () => new ShardLink(world, options.openPool(), defaultTimeoutMs),
    placesOf: (store) => server.placed(store).places,
    leadFrom: (shards, from) => groups.leadFrom(shards, from),
    nodes: () => groups.places().length,
  })
  return {
    forBackup: () => shardSource,
    method: shardMethod,
    isQueued: true,
    objection: (group, order) => (group.startsWith('shard:') ? `is a shard: ${insteadOf[order]}` : undefined),
    serve: (request, session) => serve(server, request, session),
    leaderCalls: registry.calls,
    tick: () => keeper.tick(),
    stop: () => keeper.close(),
  }
}

function serve(server: ShardServer, { id, body, ref }: OwnedRequest, session: ServedSession): void {
  const { access, gate, replies, region } = session
  gate.assertNotDraining()
  access.authorizeStatus(ref)
  server.serve(body, {
    region,
    // Permissions in a sharded store are those granted for a group with the store's name.
    authorize(store, txn) {
      if (!access.control.isEnabled) return
      const command = { ...noSession, ...txn }
      access.authorize(ref, 'shards.txn', (principal) =>
        authorizeCommand(principal.rightsIn(store), command, () => []),
      )
    },
    authorizeOperator: (what) => void access.authorizeOperator(ref, what),
    rehearse: (work) => access.rehearse(work),
    done: (error, answer) => replies.reply(id, error, () => answer),
  })
}
