import type { IncompleteBackup, LastBackup } from '../backup/last-backup.ts'
import type { Hindrance } from './drain.ts'
import type { LeadershipStatus } from './leadership-log.ts'
import type { ReplicaCheckStatus } from '../replicas/replica-checker.ts'
import type { TroubledGroup } from './troubled-groups.ts'
import type { BlocksStatus } from '../../core/contracts/block-admin.ts'

/** A node's operational status: storage, load, backups and replica consistency. */
export interface OperationsStatus {
  /** The size and quota of the default store. */
  readonly store: {
    /** The store's size in bytes, as counted against its quota. */
    readonly bytes: number
    /** The bytes of history that compaction can free. */
    readonly historyBytes: number
    /** The store's quota, in bytes. */
    readonly quotaBytes: number
    /** The quota of each shard, in bytes. If absent, it equals `quotaBytes`. */
    readonly shardQuotaBytes?: number
    /** The store is `nearly-full` from 80% of its quota. When `full`, it rejects writes that need space. */
    readonly state: 'ok' | 'nearly-full' | 'full'
  }
  /** Up to 20 groups on this node, besides the default store, that are full or nearly full. */
  readonly crowded: readonly CrowdedStore[]
  /** Up to 20 groups on this node, besides the default store, that have no known leader. */
  readonly leaderless: readonly string[]
  /** The groups that need an operator. Empty except on the cluster's leader. */
  readonly troubled?: readonly TroubledGroup[]
  /** The health of the cluster's file and blob data. Reported only by the leader, once a blob has been stored. */
  readonly blocks?: BlockHealth
  /** The reads and writes in all groups since the node started. */
  readonly activity: { readonly reads: number; readonly writes: number }
  /** The leader changes of the default store, as seen by this node. */
  readonly leadership: LeadershipStatus
  readonly disk: {
    /** The free disk space, in bytes. Absent if the operating system does not report it. */
    readonly freeBytes?: number
    readonly isLow: boolean
  }
  /** Counts of the watches on this node that were paused or resynced because their clients read too slowly. */
  readonly watchers: {
    /** The number of watchers that are paused because their consumers read too slowly. */
    readonly setAside: number
    /** The number of times that a watcher was paused. */
    readonly setAsideTotal: number
    /** The number of times that a watcher was sent its whole range, because the events it missed were compacted. */
    readonly resyncsTotal: number
  }
  /** Whether this node can become leader. False while it drains, or its disk is full or slow. */
  readonly isEligible: boolean
  /** The reasons, other than a slow disk, why this node cannot become leader. */
  readonly hindrances: readonly Hindrance[]
  /** The number of requests rejected by rate limits since the node started. */
  readonly rateLimitedTotal: number
  readonly access: {
    /** Whether access control is enabled. */
    readonly isEnabled: boolean
    /** Why the audit log cannot be written. */
    readonly auditProblem?: string
  }
  /** The last backup of the default store. Absent if none was taken. */
  readonly lastBackup?: LastBackup
  /** A more recent backup that is missing some of the data it should contain. */
  readonly incompleteBackup?: IncompleteBackup
  /** The results of this node's replica consistency checks. */
  readonly replicaChecks: readonly ReplicaCheckStatus[]
}

export interface CrowdedStore {
  /** The group's name. The default store is named `default`. */
  readonly name: string
  /** The store's size in bytes, as counted against its quota. */
  readonly bytes: number
  /** The store's quota, in bytes. */
  readonly quotaBytes: number
  readonly state: 'nearly-full' | 'full'
}

export type BlockHealth = Pick<BlocksStatus, 'blocks' | 'degraded' | 'unreadable'>

/** The node's blob storage metrics since it started. */
export interface BlobGauges {
  writtenBytes: number
  readBytes: number
  damaged: number
  /** The health of the cluster's file and blob data. Reported only by the leader, once a blob has been stored. */
  status: BlocksStatus | undefined
}
