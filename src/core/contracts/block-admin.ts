import type { NodeLocation } from './location.ts'
import type { CallOptions } from './store.ts'

/** How a cluster stores the data blocks that make up its blobs. */
export interface BlockSettings {
  /**
   * The number of replicas per block, from 1 to 9. If too few nodes are available, writes succeed with fewer,
   * but need at least two (one on a single node).
   */
  readonly replicas: number
  /** The block size in bytes: a multiple of 64 KiB, up to 64 MiB. */
  readonly blockBytes: number
  /** A node's replicas are rebuilt elsewhere after it has been unreachable for this many milliseconds. */
  readonly deadAfterMs: number
  /** The bandwidth limit shared by repair, rebalancing, decommissioning and erasure coding. */
  readonly repairBytesPerSecond: number
  /** Blocks older than this many milliseconds are erasure-coded (6+3), if nine nodes are up. 0 disables it. */
  readonly coldAfterMs: number
  /** How often each node verifies all its blocks, in milliseconds. */
  readonly scrubEveryMs: number
  /** The read rate limit for verifying blocks. */
  readonly scrubBytesPerSecond: number
  /** How often each node looks for missing and unused files, in milliseconds. A file found unused twice is deleted. */
  readonly tidyEveryMs: number
}

export interface BlockNodeStatus extends NodeLocation {
  readonly id: number
  readonly address: string
  /**
   * `silent` is unreachable but not yet declared dead, `full` accepts no more blocks, and `leaving` is being
   * decommissioned.
   */
  readonly state: 'up' | 'full' | 'silent' | 'dead' | 'leaving'
  /** The number of replicas and erasure-coded fragments assigned to the node. */
  readonly pieces: number
  readonly usedBytes: number
  /** The free space on the node's file system. Absent while it is unreachable. */
  readonly freeBytes?: number
  /** How long the current leader has been unable to reach the node, in milliseconds. */
  readonly silentForMs?: number
}

export interface BlockRepair {
  readonly block: string
  readonly reason: 'repair' | 'decommission' | 'spread' | 'balance' | 'encode'
  /** The nodes that receive the block. */
  readonly to: readonly number[]
  readonly bytes: number
  /** How long the repair has been running, in milliseconds. */
  readonly forMs: number
}

export interface BlocksStatus {
  readonly settings: BlockSettings
  readonly nodes: readonly BlockNodeStatus[]
  readonly blocks: number
  /** The number of erasure-coded blocks. */
  readonly coded: number
  /** The number of readable blocks with a missing, damaged or unreachable replica or fragment. */
  readonly degraded: number
  /** The number of blocks with too few intact, reachable replicas or fragments to be read. */
  readonly unreadable: number
  /** The keys of up to 100 blobs that have an unreadable block. */
  readonly unreadableKeys: readonly string[]
  /** The size of all blocks, before replication. */
  readonly bytes: number
  /** The size of all replicas and fragments. */
  readonly storedBytes: number
  /** The repairs in progress. */
  readonly repairs: readonly BlockRepair[]
  /** The number of blocks with a queued or running repair. */
  readonly pending: number
  readonly pendingBytes: number
  /** The error of a repair that failed in the last few seconds. The repair is retried. */
  readonly repairProblem?: string
}

export interface ScrubReport {
  readonly node: number
  /** The node's results. Absent if it did not answer. */
  readonly checked?: { readonly pieces: number; readonly bytes: number; readonly damaged: number }
}

/** Administers a cluster's block storage. Every call needs the `admin` permission. Repair runs automatically. */
export interface BlockAdmin {
  /** Returns the health of all blocks and storage nodes. */
  status(options?: CallOptions): Promise<BlocksStatus>
  /** Changes the given settings, and returns all settings. */
  configure(settings: Partial<BlockSettings>, options?: CallOptions): Promise<BlockSettings>
  /** Verifies all blocks on all nodes now, without a rate limit. Damage is repaired afterwards. */
  scrub(options?: CallOptions): Promise<readonly ScrubReport[]>
}
