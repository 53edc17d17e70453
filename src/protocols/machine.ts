// The contract between a replication protocol and the shell that runs it (`src/cluster/replication`). It extends
// Raft's events and effects, and keeps the ordering rules of `RaftEffect`. A leaderless protocol uses the log as a
// private journal: `persist`, then `apply`.
//
// A protocol that orders writes across replicas guarantees this of the entries in `apply`:
// - Every replica gets the same entry at an index, including its `term`, and terms never decrease.
// - A term has one leader. A proposal announced by `proposalsAppended` was applied if the entry at its index is a
//   command of its term; otherwise it never will be. An empty entry of that term may replace it, but only after
//   `stateChanged` has ended the leadership.
// - A leader that applies an entry of its own term has applied all that earlier terms will ever commit.
import { isAlthingError } from '../core/contracts/errors.ts'
import type { Random } from '../core/contracts/world.ts'
import type { ConsensusProtocol } from './consensus.ts'
import type { Keyring } from './keyring.ts'
import type {
  Configuration,
  Entry,
  Message,
  NodeId,
  RaftEffect,
  RaftEvent,
  RaftOptions,
  RaftStatus,
  RestoredState,
  SnapshotMeta,
} from './raft/types.ts'

/** The replication protocols other than the default, Raft. */
export type GroupProtocol = Exclude<ConsensusProtocol, 'raft'> | SyncProtocol | 'quorum' | 'multi-primary'

/** The replication protocols that rely on an in-sync replica set ({@link SyncSet}). */
export const syncProtocols = ['primary-backup', 'chain'] as const
export type SyncProtocol = (typeof syncProtocols)[number]

export function isSyncProtocol(name: unknown): name is SyncProtocol {
  return syncProtocols.some((protocol) => protocol === name)
}

/** The in-sync replicas, which hold every write that the group has acknowledged. */
export interface SyncSet {
  /** Increases with each new leader. Only that leader can change the set within an epoch. */
  readonly epoch: number
  /** The in-sync replicas in chain order, starting with the leader. It is never empty. */
  readonly inSync: readonly NodeId[]
}

/**
 * A group's placement, as recorded in the cluster's metadata (group 1). A node's view may lag or skip
 * versions, but never goes backwards while it runs.
 */
export interface GroupView {
  /** Increases with each change to the view. */
  readonly revision: number
  /** The nodes that should hold the replicas. */
  readonly members: readonly NodeId[]
  /** The nodes that held the replicas before the current move. They keep their data until it ends. */
  readonly holders: readonly NodeId[]
  /**
   * In quorum and multi-primary groups, the nodes that still hold a replica, but are being removed from the
   * cluster and may never respond.
   */
  readonly evicted?: readonly NodeId[] | undefined
  /** The minimum number of in-sync replicas needed to commit. */
  readonly minInSync: number
  readonly sync: SyncSet
}

export type MachineEvent =
  | RaftEvent
  /**
   * A protocol-specific request, which yields one `answer` with the same id. The protocol limits how many can
   * wait, and for how long.
   */
  | { readonly type: 'request'; readonly id: number; readonly request: unknown }
  | { readonly type: 'view'; readonly view: GroupView }
  /** Tells a Byzantine protocol that a snapshot is due. It is repeated until the protocol emits `takeSnapshot`. */
  | { readonly type: 'snapshotWanted' }

export type MachineEffect =
  | RaftEffect
  /** The proposal was rejected because too few replicas are in sync. */
  | { readonly type: 'proposalsDropped'; readonly id: number; readonly reason: 'out-of-sync' }
  | { readonly type: 'answer'; readonly id: number; readonly answer: unknown }
  /**
   * Asks the default store to record `sync` if the view is still at `revision`. The request may be lost or
   * delayed, and only a later `view` confirms it.
   */
  | { readonly type: 'changeView'; readonly revision: number; readonly sync: SyncSet }
  /**
   * In Byzantine protocols, snapshot the state as of the preceding `apply`. All members use the same index,
   * so they can verify each other's snapshots. Reply in order with `compacted` and a digest, unless the disk
   * is full or far behind.
   */
  | { readonly type: 'takeSnapshot' }

/** A replica's role and connectivity, for display. */
export interface Standing {
  /** The replica's role, in its protocol's own terms. */
  readonly role: string
  /** Whether the replica can reach a quorum. */
  readonly hasQuorum: boolean
}

/** One replica's protocol logic, as a synchronous state machine without I/O. It throws if an invariant is violated. */
export interface GroupMachine {
  readonly nextDeadlineMs: number
  readonly configuration: Configuration
  /** Handles an event, and returns the actions for the caller to perform, such as disk writes and messages to send. */
  step(event: MachineEvent, nowMs: number): readonly MachineEffect[]
  /** Returns the replica's role, term and log positions. */
  status(): RaftStatus
  /** Returns the replica's role, and whether it can reach a quorum. */
  standing(nowMs: number): Standing
  /** Returns the membership in effect at a log index. */
  configurationAt(index: number): Configuration
  /** Returns the term of the entry at `index`, or `undefined` if it is not in the log. */
  term(index: number): number | undefined
  /**
   * Returns the log entries after `index`, including uncommitted ones. Protocols that apply entries as soon
   * as they append them omit this method.
   */
  entriesAfter?(index: number): readonly Entry[]
  /** Builds the message for one snapshot chunk. Needed only by protocols that emit `sendSnapshot`. */
  snapshotMessage?(
    to: NodeId,
    transferId: number,
    snapshot: SnapshotMeta,
    offset: number,
    data: Uint8Array,
    done: boolean,
  ): Message | undefined
  /** Builds the reply to a snapshot chunk. Needed only by protocols that emit `acceptSnapshot`. */
  snapshotReply?(to: NodeId, transferId: number, index: number, offset: number): Message
  /** In Byzantine protocols, whether a received snapshot with this SHA-256 is trusted. If not, it is discarded. */
  vouchesFor?(snapshot: SnapshotMeta, digest: Uint8Array): boolean
}

export type MachineOptions = Partial<RaftOptions> & {
  readonly id: NodeId
  /** The keys that Byzantine protocols use to authenticate messages. */
  readonly keyring?: Keyring
}

/**
 * Creates a replica's protocol state machine. Its first events are the group's placement (`view`), if known,
 * and then a timer `tick`.
 */
export type MakeMachine = (
  options: MachineOptions,
  restored: RestoredState,
  random: Random,
  nowMs: number,
) => GroupMachine

/** The next multiple of `intervalMs`. All groups of a node beat at such times, so that they share one socket write. */
export function nextBeatMs(nowMs: number, intervalMs: number): number {
  return (Math.floor(nowMs / intervalMs) + 1) * intervalMs
}

/** Decodes a peer's message. Returns `undefined` if it is malformed, so that it is treated as lost. */
export function unlessMalformed<T>(decode: () => T): T | undefined {
  try {
    return decode()
  } catch (error) {
    if (isAlthingError(error, 'corrupt')) return undefined
    throw error
  }
}
