import type { CopyStatus, Replication } from '../../../core/contracts/shards.ts'
import type { ShardMap } from '../model/shard-map.ts'

/** The body of the method `shards` is `[verb, ...]`. Changes by operators go through `operate`, as `shards.create` and so on. */
export const shardVerbs = {
  /** then the store's name and a version: a node whose map is older catches up first. Reply: a {@link PlacedMap} as JSON. */
  map: 1,
  /** reply: the settings of each store, as JSON */
  list: 2,
  /**
   * then the shard, whether it is for its leader, and the request for `ShardCopy.ask`. A node that is not the one to ask says `unavailable`, with the address to try in
   * `details.ask` and those of all copies in `details.copies`.
   */
  ask: 3,
  /** then the shard; reply: a `CopyReport` */
  report: 4,
} as const

/** The number of these calls in the client protocol. */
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

/** The name of the group of a shard. Operators cannot give a group such a name. */
export function shardGroupName(store: string, shard: number): string {
  return `shard:${store}:${shard}`
}

/** The sharded store that a group is a shard of; `undefined` for any other group. */
export function storeOfGroup(name: string): string | undefined {
  return /^shard:(.+):\d+$/.exec(name)?.[1]
}

export function protocolOf(replication: Replication): Exclude<Replication, 'raft'> | undefined {
  return replication === 'raft' ? undefined : replication
}
