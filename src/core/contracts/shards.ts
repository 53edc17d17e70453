import type { CallOptions } from './store.ts'

/** How the keys of a sharded store are divided. */
export const divisions = ['hash', 'range', 'directory', 'consistent-hash'] as const
export type Division = (typeof divisions)[number]

/** Replication modes that order all writes of a shard, and so support every store feature. */
export const orderedReplications = ['raft', 'primary-backup', 'chain'] as const
/** Replication modes in which any replica accepts writes. They support no conditions, leases or watches. */
export const convergentReplications = ['quorum', 'multi-primary'] as const
export const replications = [...orderedReplications, ...convergentReplications] as const
export type Replication = (typeof replications)[number]

/** Returns whether this replication mode lets replicas diverge temporarily and converge later. */
export function isConvergent(replication: Replication): boolean {
  return (convergentReplications as readonly string[]).includes(replication)
}

/**
 * How a replica behaves on the minority side of a partition: `refuse` serves nothing, `read-only` serves
 * local reads, and `continue` also accepts writes. Only `quorum` and `multi-primary` can continue.
 */
export const partitionPolicies = ['refuse', 'read-only', 'continue'] as const
export type PartitionPolicy = (typeof partitionPolicies)[number]

/** How concurrent writes of a key are resolved. */
export const conflictPolicies = ['last-writer-wins', 'keep-siblings'] as const
export type ConflictPolicy = (typeof conflictPolicies)[number]

export interface ShardSettings {
  /** The store's name: 1 to 40 lowercase ASCII letters, digits, `.`, `_` or `-`. */
  readonly name: string
  readonly by: Division
  readonly replication: Replication
  /** The number of replicas per shard. */
  readonly replicas: number
  readonly onPartition: PartitionPolicy
  /** How concurrent writes are resolved. Only for `quorum` and `multi-primary`. */
  readonly conflicts?: ConflictPolicy
  /**
   * The minimum number of in-sync replicas. With fewer, writes are rejected. Applies only to `primary-backup`
   * and `chain` replication.
   */
  readonly minInSync?: number
  /** With `quorum` replication, the default number of replicas that a read waits for. */
  readonly r?: number
  /** With `quorum` replication, the default number of replicas that a write waits for. */
  readonly w?: number
  /** A shard is split when it serves more calls per second than this. 0 disables it. */
  readonly splitCallsPerSecond: number
  /** A shard is split when it holds more bytes than this. 0 disables it. */
  readonly splitBytes: number
  /**
   * The preferred region for shard leaders, or `writers` for the region with the most writes. By default,
   * leaders are spread evenly.
   */
  readonly leaderRegion?: string
}

export interface NewShards extends Partial<ShardSettings> {
  readonly name: string
  /** The initial number of shards. Default 4, or the number of `boundaries` plus one with `by: 'range'`. */
  readonly count?: number
  /** `by: 'range'` only: the keys at which the second and later shards begin. */
  readonly boundaries?: readonly string[]
}

export const tunableSettings = ['onPartition', 'splitCallsPerSecond', 'splitBytes', 'leaderRegion'] as const
export const fixedSettings = ['by', 'replication', 'replicas', 'conflicts', 'minInSync', 'r', 'w'] as const
/** The fields of {@link NewShards}, except `name`. */
export const newShardsFields = [...fixedSettings, ...tunableSettings, 'count', 'boundaries'] as const

/** The settings that can be changed after creation. `leaderRegion: ''` clears the preferred region. */
export type ShardTuning = Partial<Pick<ShardSettings, (typeof tunableSettings)[number]>>

/** How stale a replica's non-linearizable reads have been since it started, from a sample compared with peers. */
export interface Staleness {
  readonly checked: number
  /** The number of sampled reads that missed a write. */
  readonly stale: number
  /** The highest staleness of a sampled read, in milliseconds. */
  readonly behindMsMax: number
}

/** The status that a shard replica reports. */
export interface CopyReport {
  /**
   * The replica's role: `leader`, `follower`, `primary`, `backup`, `head`, `middle`, `tail`, `replica` or
   * `catching up`.
   */
  readonly role: string
  /** Which requests the replica currently serves. `reads` means local reads only. */
  readonly serves: 'everything' | 'reads' | 'nothing'
  /** Whether the replica can reach a quorum. */
  readonly hasQuorum: boolean
  readonly keys: number
  readonly bytes: number
  /** The call rate over the last few seconds. */
  readonly callsPerSecond: number
  /** The number of calls since the replica started. */
  readonly calls: number
  readonly staleness: Staleness
  /** The number of write conflicts since the replica started. Only for `quorum` and `multi-primary`. */
  readonly conflicts?: number
  /** The number of deletes that not all replicas have confirmed. Only for `quorum` and `multi-primary`. */
  readonly tombstones?: number
  /**
   * The number of keys whose writes are held for delivery to a replica that was down (hinted handoff). Only
   * for `quorum` replication.
   */
  readonly hints?: number
}

export interface CopyStatus {
  readonly node: number
  readonly address: string
  readonly region?: string
  readonly zone?: string
  /** The replica's own report. Absent if it did not answer. */
  readonly report?: CopyReport
}

export interface ShardStatus {
  /** The id of the shard and of its replication group. It is never reused. */
  readonly id: number
  readonly replication: Replication
  /** A readable description of the shard's key ranges, hash slots, ring arcs or directories. */
  readonly holds: string
  readonly copies: readonly CopyStatus[]
  readonly keys: number
  readonly bytes: number
  /** The total call rate of all the shard's replicas. */
  readonly callsPerSecond: number
  /** True if the shard's call rate exceeds `splitCallsPerSecond`, or twice the average of the other shards. */
  readonly isHot: boolean
  /** True while the shard's replicas are moving to other nodes. */
  readonly isMoving: boolean
}

/** Keys on their way from one shard to another. */
export interface ShardTransfer {
  readonly reason: 'split' | 'merge' | 'assign' | 'grow'
  readonly from: number
  readonly to: number
  /** When the transfer began, in Unix milliseconds. */
  readonly sinceMs: number
}

export interface ShardsStatus {
  readonly settings: ShardSettings
  /** The configuration version, which increases with every change. */
  readonly version: number
  readonly shards: readonly ShardStatus[]
  /** The pending key transfers. Only the first is running. */
  readonly transfers: readonly ShardTransfer[]
}

export interface SplitOptions extends CallOptions {
  /** With `by: 'range'`, the new shard's first key. Default: the key that halves the load, or else the key count. */
  readonly at?: string
  /** The new shard's replication: `raft`, `primary-backup` or `chain`. Default: the store's setting. */
  readonly replication?: Replication
}

/**
 * Administers a cluster's sharded stores. A change resolves once it is recorded, and then runs online;
 * {@link ShardAdmin.describe} shows its progress. A concurrent change to the same store fails with
 * `conflict`. The shard count of `quorum` and `multi-primary` stores is fixed.
 */
export interface ShardAdmin {
  /** Creates a sharded store, and returns whether it is new. Rejects with `conflict` if its settings differ. */
  create(shards: NewShards, options?: CallOptions): Promise<boolean>
  /** Lists the settings of all sharded stores. */
  list(options?: CallOptions): Promise<readonly ShardSettings[]>
  /** Returns the status of every shard and replica. Rejects with `not-found` for an unknown name. */
  describe(name: string, options?: CallOptions): Promise<ShardsStatus>
  /** Changes a sharded store's tunable settings. */
  configure(name: string, tuning: ShardTuning, options?: CallOptions): Promise<void>
  /** Splits a shard, and returns the id of the new one. */
  split(name: string, shard: number, options?: SplitOptions): Promise<number>
  /** Adds a shard to a `consistent-hash` store, and returns its id. It takes keys from all other shards. */
  grow(name: string, options?: CallOptions): Promise<number>
  /** Moves all keys of `shard` to the shard `into`, then removes `shard`. */
  merge(name: string, shard: number, into: number, options?: CallOptions): Promise<void>
  /** Assigns all keys whose first path segment is `directory` to `shard`. Requires `by: 'directory'`. */
  assign(name: string, directory: string, shard: number, options?: CallOptions): Promise<void>
  /** Moves a shard's replicas to these nodes. The first node is the preferred leader. */
  move(name: string, shard: number, nodes: readonly number[], options?: CallOptions): Promise<void>
  /** Deletes a sharded store and all its keys. */
  remove(name: string, options?: CallOptions): Promise<void>
  /** Closes this handle and releases its resources. */
  close(): Promise<void>
}
