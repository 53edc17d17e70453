/**
 * What the shell of a group (`src/cluster/replication`) asks of the protocol that it runs. The vocabulary is raft's, with a few words more; the rules of order are those of
 * {@link RaftEffect}. A machine uses the words that it needs. One that orders nothing across its copies uses the log as its own journal (`persist`, then `apply`).
 *
 * A machine that orders its copies promises, of the entries in `apply`:
 * - Every copy gets the same entry at an index, its `term` included, and terms never fall.
 * - A term has one leader. An entry that `proposalsAppended` announced was applied if the entry at its index is a command of its term; otherwise it never will be.
 *   An empty entry of that term may take its place, but only after `stateChanged` has ended the lead.
 * - A leader that applies an entry of its own term has applied all that earlier terms will ever commit.
 */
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

/** The protocols besides raft, which is the one where none is named. */
export type GroupProtocol = Exclude<ConsensusProtocol, 'raft'> | SyncProtocol | 'quorum' | 'multi-primary'

/** Those that replicate any model, by a {@link SyncSet}. */
export const syncProtocols = ['primary-backup', 'chain'] as const
export type SyncProtocol = (typeof syncProtocols)[number]

export function isSyncProtocol(name: unknown): name is SyncProtocol {
  return syncProtocols.some((each) => each === name)
}

/** Who holds all that a group has acknowledged. */
export interface SyncSet {
  /** Grows whenever a copy begins to lead. Only that copy changes the set within an epoch. */
  readonly epoch: number
  /** Never empty. The first leads; in a chain, entries pass through them in this order. */
  readonly inSync: readonly NodeId[]
}

/** What group 1 says of a group. A node's copy of group 1 may be behind, and may skip views; it never goes back while the node runs. */
export interface GroupView {
  /** Grows with each change. */
  readonly revision: number
  /** Where the copies belong now. */
  readonly members: readonly NodeId[]
  /** Where they were when the last move had ended, or at the beginning. Those that are no members are leaving, and keep their copies until the move ends. */
  readonly holders: readonly NodeId[]
  /** Quorum and multi-primary: holders that the cluster is removing, and may have lost. */
  readonly evicted?: readonly NodeId[] | undefined
  /** With fewer copies in sync nothing is committed. */
  readonly minInSync: number
  readonly sync: SyncSet
}

export type MachineEvent =
  | RaftEvent
  /** Something that only this protocol understands. Answered, once, by `answer` with the same id; the machine bounds how many wait and for how long. */
  | { readonly type: 'request'; readonly id: number; readonly request: unknown }
  | { readonly type: 'view'; readonly view: GroupView }
  /** Where members may lie, the shell takes no snapshot by itself. It says that one is due, again and again until it gets `takeSnapshot`. */
  | { readonly type: 'snapshotWanted' }

export type MachineEffect =
  | RaftEffect
  /** Nothing of the proposal entered the log: fewer copies keep up than the group's minimum. */
  | { readonly type: 'proposalsDropped'; readonly id: number; readonly reason: 'out-of-sync' }
  | { readonly type: 'answer'; readonly id: number; readonly answer: unknown }
  /** Asks group 1 to take `sync`, if the view is still that of `revision`. There is no answer but the next `view`: the question may be lost, or take effect at any later time. */
  | { readonly type: 'changeView'; readonly revision: number; readonly sync: SyncSet }
  /**
   * Where members may lie: keep the state as the `apply` before has left it. All members do so at the same index, so that they can vouch for each other's snapshots.
   * Answered in order by `compacted` with a digest, unless the disk is full or far behind.
   */
  | { readonly type: 'takeSnapshot' }

/** A copy's part in its group, for people. */
export interface Standing {
  /** In the words of the protocol. */
  readonly role: string
  /** It is in touch with the side that decides. */
  readonly hasQuorum: boolean
}

/** One member of a group, as a pure machine: no I/O, no clock, no promise. It throws when an invariant is broken. `Raft` describes the members. */
export interface GroupMachine {
  readonly nextDeadlineMs: number
  readonly configuration: Configuration
  step(event: MachineEvent, nowMs: number): readonly MachineEffect[]
  status(): RaftStatus
  standing(nowMs: number): Standing
  configurationAt(index: number): Configuration
  term(index: number): number | undefined
  /** The log after `index`, committed or not. Absent in a machine that applies its own log at once. */
  entriesAfter?(index: number): readonly Entry[]
  /** Absent in a machine that never has the effect `sendSnapshot`. */
  snapshotMessage?(
    to: NodeId,
    transferId: number,
    snapshot: SnapshotMeta,
    offset: number,
    data: Uint8Array,
    done: boolean,
  ): Message | undefined
  /** Absent in a machine that never has the effect `acceptSnapshot`. */
  snapshotReply?(to: NodeId, transferId: number, index: number, offset: number): Message
  /** Where members may lie: whether a snapshot that came whole, with this SHA-256 of its content, may replace the state. One that may not is thrown away. */
  vouchesFor?(snapshot: SnapshotMeta, digest: Uint8Array): boolean
}

export type MachineOptions = Partial<RaftOptions> & {
  readonly id: NodeId
  /** Where members may lie. */
  readonly keyring?: Keyring
}

/** Its first event is `view`, where there is one already, and then `tick`. */
export type MakeMachine = (
  options: MachineOptions,
  restored: RestoredState,
  random: Random,
  nowMs: number,
) => GroupMachine
