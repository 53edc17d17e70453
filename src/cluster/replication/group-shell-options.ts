import type { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { GroupModel } from './group-model.ts'
import type { GroupShell } from './group-shell.ts'
import type { RaftStorage } from '../storage/storage.ts'
import type { GroupTransport } from '../transport/group-transport.ts'
import type {
  MachineEffect,
  MachineEvent,
  MachineOptions,
  MakeMachine,
  SyncSet,
} from '../../protocols/machine.ts'
import type {
  Configuration,
  NodeId,
  RaftStatus,
  RestoredState,
  SnapshotMeta,
} from '../../protocols/raft/types.ts'

export interface GroupObserver {
  /** The copy starts from this, as its disk holds it. Comes before all else. */
  opened?(restored: Omit<RestoredState, 'initialConfiguration'>): void
  /** Role, term or leader changed. */
  stateChanged?(status: RaftStatus): void
  /** This node leads and has applied every entry of earlier terms: its state is the newest (thesis section 6.4). */
  leaderReady?(): void
  /** Entries up to `index` are applied. */
  applied?(index: number): void
  /** The model was replaced by a snapshot from the leader. */
  restored?(snapshot: SnapshotMeta): void
  /** The configuration in use is another one. It is not committed yet, and may be taken back. `index` is of its entry. */
  configurationChanged?(configuration: Configuration, index: number): void
  /** The configuration of the entry at `index` is committed: it will not be taken back. Not called for one that came with a snapshot. */
  configurationCommitted?(configuration: Configuration, index: number): void
  /** This node leads; `peer` has lost what it had acknowledged up to `matchIndex`, and never catches up: it must be replaced. Told once a reign. */
  lostData?(peer: NodeId, matchIndex: number): void
  /** The node cannot go on (disk failed, corrupt state). Nothing is served afterwards. */
  failed?(error: AlthingError): void
  /** This copy is closed and will be removed, while the group lives on. */
  givenUp?(): void
  /** After every step of the machine: for traces and for the invariants of the simulator. */
  stepped?(event: MachineEvent, effects: readonly MachineEffect[], raft: GroupShell): void
}

export interface GroupShellOptions {
  readonly world: World
  readonly raft: MachineOptions
  /** Default: raft. */
  readonly machine?: MakeMachine
  /** Carries the effect of that name to group 1. */
  changeView?(revision: number, sync: SyncSet): void
  /** The first one, where neither the log nor a snapshot has a later one. */
  readonly configuration: Configuration
  readonly storage: RaftStorage
  readonly restored: Omit<RestoredState, 'initialConfiguration'>
  readonly model: GroupModel
  /** Absent in a group of one. */
  readonly transport?: GroupTransport
  readonly observer?: GroupObserver
  /** A snapshot is taken once this many entries, or bytes of entries, are applied since the last (defaults 100 000 and 64 MiB, and up to four times as many for a large state) ... */
  readonly snapshotEntries?: number
  readonly snapshotBytes?: number
  /** ... or so long after the first entry that the last one has not (default 24 hours): what was deleted does not stay on the disk, and a start has little to do. */
  readonly snapshotAgeMs?: number
  /** Entries kept before a snapshot for followers that are a little behind (default 10 000). */
  readonly keepEntries?: number
  /** See `ClusterNodeOptions`. */
  readonly lingerMs?: number
  /** Proposals waiting to enter the log past which more are refused (default 50 000). */
  readonly waitingProposalsMax?: number
  /** Bytes waiting to enter the log, or to be written by this node's disk, past which proposals are refused (default 64 MiB). */
  readonly unwrittenBytesMax?: number
  /** Readers waiting past which more are refused (default 100 000). */
  readonly readersMax?: number
  /** Replays the restored log in slices, so the node answers peers and probes meanwhile, and waits for the model's `prefetch`. Not for a machine that expects its entries applied at once. */
  readonly slicesReplay?: boolean
}
