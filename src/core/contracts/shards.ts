import type { CallOptions } from './store.ts'

/** How the keys of a sharded store are divided. */
export const divisions = ['hash', 'range', 'directory', 'consistent-hash'] as const
export type Division = (typeof divisions)[number]

/** These put all writes of a shard in one order, and so give the whole store contract. */
export const orderedReplications = ['raft', 'primary-backup', 'chain'] as const
/** These take writes at any copy, and reconcile them later: no conditions, leases or watches. */
export const convergentReplications = ['quorum', 'multi-primary'] as const
export const replications = [...orderedReplications, ...convergentReplications] as const
export type Replication = (typeof replications)[number]

export function isConvergent(replication: Replication): boolean {
  return (convergentReplications as readonly string[]).includes(replication)
}

/**
 * What a copy does while it is cut off from the side that decides: `refuse` serves nothing, `read-only` serves the reads that need no other copy, and `continue` takes
 * writes too. Only the convergent styles can continue.
 */
export const partitionPolicies = ['refuse', 'read-only', 'continue'] as const
export type PartitionPolicy = (typeof partitionPolicies)[number]

/** What a read returns of versions that were written without knowledge of each other. */
export const conflictPolicies = ['last-writer-wins', 'keep-siblings'] as const
export type ConflictPolicy = (typeof conflictPolicies)[number]

export interface ShardSettings {
  /** 1 to 40 of `a-z`, `0-9`, `.`, `_` and `-`. */
  readonly name: string
  readonly by: Division
  readonly replication: Replication
  /** Copies of each shard. */
  readonly replicas: number
  readonly onPartition: PartitionPolicy
  /** Convergent styles only. */
  readonly conflicts?: ConflictPolicy
  /** `primary-backup` and `chain` only: with fewer copies in sync, writes are refused. */
  readonly minInSync?: number
  /** `quorum` only: how many copies a read and a write wait for, unless the call says otherwise. */
  readonly r?: number
  readonly w?: number
  /** A shard that serves more calls a second is split. 0: never. */
  readonly splitCallsPerSecond: number
  /** A shard that holds more is split. 0: never. */
  readonly splitBytes: number
  /** Shards are led from this region while it has a copy that answers. `writers`: from the region that most writes come from. Absent: leaders are spread evenly. */
  readonly leaderRegion?: string
}

export interface NewShards extends Partial<ShardSettings> {
  readonly name: string
  /** Shards to begin with. Default 4; with `by: 'range'` one more than there are `boundaries`. */
  readonly count?: number
  /** `by: 'range'` only: the keys at which the second and later shards begin. */
  readonly boundaries?: readonly string[]
}

export const tunableSettings = ['onPartition', 'splitCallsPerSecond', 'splitBytes', 'leaderRegion'] as const
export const fixedSettings = ['by', 'replication', 'replicas', 'conflicts', 'minInSync', 'r', 'w'] as const
/** All that {@link NewShards} may have besides its name. */
export const newShardsFields = [...fixedSettings, ...tunableSettings, 'count', 'boundaries'] as const

/** The settings that can be changed later. `leaderRegion: ''` takes it away. */
export type ShardTuning = Partial<Pick<ShardSettings, (typeof tunableSettings)[number]>>

/** Of the weak reads that a copy has checked against the others since it started. */
export interface Staleness {
  readonly checked: number
  /** So many of them missed a write. */
  readonly stale: number
  /** The longest that one of them was behind. */
  readonly behindMsMax: number
}

/** What one copy of a shard says of itself. */
export interface CopyReport {
  /** In the words of its style: `leader`, `follower`, `primary`, `backup`, `head`, `middle`, `tail`, `replica`, `catching up`. */
  readonly role: string
  /** What it does for clients now. `reads`: only those that need no other copy. */
  readonly serves: 'everything' | 'reads' | 'nothing'
  /** It is in touch with the side that decides. */
  readonly hasQuorum: boolean
  readonly keys: number
  readonly bytes: number
  /** Over the last few seconds. */
  readonly callsPerSecond: number
  /** Since it started. */
  readonly calls: number
  readonly staleness: Staleness
  /** Convergent styles: how often, since it started, it has met versions that were written without knowledge of each other. */
  readonly conflicts?: number
  /** Convergent styles: deleted keys that not every copy is known to have deleted. */
  readonly tombstones?: number
  /** `quorum`: keys that wait to be handed to a copy that was away. */
  readonly hints?: number
}

export interface CopyStatus {
  readonly node: number
  readonly address: string
  readonly region?: string
  readonly zone?: string
  /** Absent: it did not answer. */
  readonly report?: CopyReport
}

export interface ShardStatus {
  /** Never used twice in a cluster. It is the id of the shard's group too. */
  readonly id: number
  readonly replication: Replication
  /** What it holds, for people: key ranges, hash slots, arcs or directories. */
  readonly holds: string
  readonly copies: readonly CopyStatus[]
  readonly keys: number
  readonly bytes: number
  /** Of all its copies together. */
  readonly callsPerSecond: number
  /** It serves more than `splitCallsPerSecond`, or more than twice the mean of the others. */
  readonly isHot: boolean
  /** Its copies are on their way to other nodes. */
  readonly isMoving: boolean
}

/** Keys on their way from one shard to another. */
export interface ShardTransfer {
  readonly reason: 'split' | 'merge' | 'assign' | 'grow'
  readonly from: number
  readonly to: number
  /** Wall clock. */
  readonly sinceMs: number
}

export interface ShardsStatus {
  readonly settings: ShardSettings
  /** Grows with every change. */
  readonly version: number
  readonly shards: readonly ShardStatus[]
  /** The first is under way, the others wait. */
  readonly transfers: readonly ShardTransfer[]
}

export interface SplitOptions extends CallOptions {
  /** `by: 'range'` only: the first key of the new shard. Default: where the load is halved, or else the keys. */
  readonly at?: string
  /** Of the new shard: one of the ordered styles. Default: that of the store. */
  readonly replication?: Replication
}

/**
 * The sharded stores of a cluster, for operators. A change resolves when it is decided and kept; the cluster then carries it out while it serves, and {@link ShardAdmin.describe}
 * shows how far it is. One change of a store at a time: another is refused with `conflict`. The number of shards of a convergent store is fixed (`invalid-argument`).
 */
export interface ShardAdmin {
  /** Resolves with whether it is new. Where it exists, settings that are given and differ are a `conflict`. */
  create(shards: NewShards, options?: CallOptions): Promise<boolean>
  list(options?: CallOptions): Promise<readonly ShardSettings[]>
  /** Asks every copy. `not-found` for an unknown name, as all below. */
  describe(name: string, options?: CallOptions): Promise<ShardsStatus>
  configure(name: string, tuning: ShardTuning, options?: CallOptions): Promise<void>
  /** Resolves with the id of the new shard. */
  split(name: string, shard: number, options?: SplitOptions): Promise<number>
  /** `by: 'consistent-hash'` only: a new shard takes its arcs from all others. Resolves with its id. */
  grow(name: string, options?: CallOptions): Promise<number>
  /** `into` takes all keys of `shard`, which is then removed. */
  merge(name: string, shard: number, into: number, options?: CallOptions): Promise<void>
  /** `by: 'directory'` only: the keys that begin with this first segment go to `shard`. */
  assign(name: string, directory: string, shard: number, options?: CallOptions): Promise<void>
  /** The copies of `shard` go to these nodes. The first is to lead. */
  move(name: string, shard: number, nodes: readonly number[], options?: CallOptions): Promise<void>
  /** With all its keys. */
  remove(name: string, options?: CallOptions): Promise<void>
  close(): Promise<void>
}
