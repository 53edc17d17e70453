import type { NodeLocation } from './location.ts'
import type { CallOptions } from './store.ts'

/** How a cluster keeps the blocks of its blobs. */
export interface BlockSettings {
  /** Copies of a block: 1 to 9. A write is acknowledged with fewer only while there are no more nodes to take it, and never with fewer than two (one on a single node). */
  readonly replicas: number
  /** A multiple of 64 KiB, at most 64 MiB. */
  readonly blockBytes: number
  /** The copies of a node that has not answered for so long are made anew. */
  readonly deadAfterMs: number
  /** For repair, balancing, decommissioning and erasure coding together. */
  readonly repairBytesPerSecond: number
  /** An older block is stored as six data and three parity pieces, if nine nodes answer. 0: never. */
  readonly coldAfterMs: number
  /** Each node checks all its blocks so often, ... */
  readonly scrubEveryMs: number
  /** ... and reads no faster than this for it. */
  readonly scrubBytesPerSecond: number
  /** Each node looks so often for files that are missing, and deletes those that were of no use the time before. */
  readonly tidyEveryMs: number
}

export interface BlockNodeStatus extends NodeLocation {
  readonly id: number
  readonly address: string
  /** `silent`: it does not answer, but is not dead yet. `full`: it takes no more blocks. `leaving`: its blocks are on their way to others. */
  readonly state: 'up' | 'full' | 'silent' | 'dead' | 'leaving'
  /** Copies and pieces that it should hold. */
  readonly pieces: number
  readonly usedBytes: number
  /** Of its file system. Absent while it does not answer. */
  readonly freeBytes?: number
  /** While it does not answer: for how long, as far as the present leader has seen. */
  readonly silentForMs?: number
}

export interface BlockRepair {
  readonly block: string
  readonly reason: 'repair' | 'decommission' | 'spread' | 'balance' | 'encode'
  /** The nodes that fetch it. */
  readonly to: readonly number[]
  readonly bytes: number
  /** Since it began. */
  readonly forMs: number
}

export interface BlocksStatus {
  readonly settings: BlockSettings
  readonly nodes: readonly BlockNodeStatus[]
  readonly blocks: number
  /** Of these: erasure-coded. */
  readonly coded: number
  /** Of these: readable, but a copy or piece is missing, damaged, or on a node that does not answer. */
  readonly degraded: number
  /** Of these: too few copies or pieces are intact and on nodes that answer. */
  readonly unreadable: number
  /** Keys of blobs with such a block: at most 100. */
  readonly unreadableKeys: readonly string[]
  /** Of all blocks, and of all their copies and pieces. */
  readonly bytes: number
  readonly storedBytes: number
  /** Under way. */
  readonly repairs: readonly BlockRepair[]
  /** Blocks with work that waits or is under way, and its bytes. */
  readonly pending: number
  readonly pendingBytes: number
  /** Why some of this work failed in the last seconds. It is tried again. */
  readonly repairProblem?: string
}

export interface ScrubReport {
  readonly node: number
  /** Absent: it did not answer. */
  readonly checked?: { readonly pieces: number; readonly bytes: number; readonly damaged: number }
}

/** For operators: all of it needs the right `admin`. Repair needs none of these calls. */
export interface BlockAdmin {
  status(options?: CallOptions): Promise<BlocksStatus>
  /** Changes the settings that are given, and resolves with all. */
  configure(settings: Partial<BlockSettings>, options?: CallOptions): Promise<BlockSettings>
  /** Every node checks all its blocks now, at full speed. What it finds is repaired afterwards. It takes as long as it takes. */
  scrub(options?: CallOptions): Promise<readonly ScrubReport[]>
}
