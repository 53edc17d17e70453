import type { CopyStatus, Replication } from '../../../core/contracts/shards.ts'
import type { ShardMap } from '../model/shard-map.ts'

/** The verbs of the client protocol's `shards` method, whose body is `[verb, ...]`. Admin changes use `operate`. */
export const shardVerbs = {
  /** `[name, version]`: returns a {@link PlacedMap} as JSON. A node with an older map catches up first. */
  map: 1,
  /** Returns the settings of each store, as JSON. */
  list: 2,
  /**
   * `[shard, isForLeader, request]`: calls `ShardCopy.ask`. The wrong node fails with `unavailable`, and gives the
   * address to try in `details.ask`, and those of all replicas in `details.copies`.
   */
  ask: 3,
  /** `[shard]`: returns a `CopyReport`. */
  report: 4,
} as const

/** The method's number in the client protocol. */
export const shardMethod = 15

/** The nodes assigned to a shard's replicas. The first is the preferred leader. */
export interface ShardPlace {
  readonly id: number
  readonly copies: readonly Omit<CopyStatus, 'report'>[]
  readonly isMoving: boolean
}

export interface PlacedMap {
  readonly map: ShardMap
  readonly places: readonly ShardPlace[]
}

/** Returns the name of a shard's group. Operators cannot give a group such a name. */
export function shardGroupName(store: string, shard: number): string {
  return `shard:${store}:${shard}`
}

/** Returns the sharded store that a group belongs to, or `undefined` if the group is not a shard. */
export function storeOfGroup(name: string): string | undefined {
  return /^shard:(.+):\d+$/.exec(name)?.[1]
}

export function protocolOf(replication: Replication): Exclude<Replication, 'raft'> | undefined {
  return replication === 'raft' ? undefined : replication
}
