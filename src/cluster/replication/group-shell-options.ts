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

/** Callbacks for the replication events of one replica. */
export interface GroupObserver {
  /** Called first, with the state recovered from disk. */
  opened?(restored: Omit<RestoredState, 'initialConfiguration'>): void
  /** Called when the role, term or leader changes. */
  stateChanged?(status: RaftStatus): void
  /** Called when this node is the leader and has applied every entry of earlier terms. */
  leaderReady?(): void
  /** Called after the entries up to `index` have been applied. */
  applied?(index: number): void
  /** Called after a snapshot from the leader has replaced the state. */
  restored?(snapshot: SnapshotMeta): void
  /** Called when the membership at log entry `index` takes effect. It is not committed yet, and may be rolled back. */
  configurationChanged?(configuration: Configuration, index: number): void
  /** Called when the membership at log entry `index` is committed. Not called for one that came with a snapshot. */
  configurationCommitted?(configuration: Configuration, index: number): void
  /**
   * Called on the leader, once per term, if `peer` has lost entries that it had acknowledged up to
   * `matchIndex`. The peer must be replaced.
   */
  lostData?(peer: NodeId, matchIndex: number): void
  /** Called when the node stops serving after a fatal error, such as a disk failure. */
  failed?(error: AlthingError): void
  /** Called when this replica has closed for removal, while the group continues on other nodes. */
  givenUp?(): void
  /** Called after every step of the protocol's state machine, for tracing and invariant checks. */
  stepped?(event: MachineEvent, effects: readonly MachineEffect[], raft: GroupShell): void
}

export interface GroupShellOptions {
  /** The clock, network and disk to run on. */
  readonly world: World
  readonly raft: MachineOptions
  /** Creates the protocol's state machine. Default: raft. */
  readonly machine?: MakeMachine
  /** Asks the cluster to record which replicas are now in sync, meaning that they hold every acknowledged write. */
  changeView?(revision: number, sync: SyncSet): void
  /** The initial membership, used if neither the log nor a snapshot has a later one. */
  readonly configuration: Configuration
  readonly storage: RaftStorage
  readonly restored: Omit<RestoredState, 'initialConfiguration'>
  readonly model: GroupModel
  /** The transport to the other replicas. Absent in a single-member group. */
  readonly transport?: GroupTransport
  readonly observer?: GroupObserver
  /** Takes a snapshot after this many log entries. Default: 100,000, or up to four times that for a large state. */
  readonly snapshotEntries?: number
  /**
   * Takes a snapshot after this many bytes of log entries. Default: 64 MiB, or up to four times that for a
   * large state.
   */
  readonly snapshotBytes?: number
  /** Takes a snapshot once the oldest entry since the last one is this many milliseconds old. Default: 24 hours. */
  readonly snapshotAgeMs?: number
  /** The number of log entries kept before a snapshot, for lagging followers. Default: 10,000. */
  readonly keepEntries?: number
  /**
   * Batches a busy store's writes into one consensus round per this many milliseconds, at most 50. This saves
   * CPU and disk syncs, but adds latency. 0 never waits. Default: a round waits up to 2 ms for concurrent
   * writers, and a lone caller never waits.
   */
  readonly lingerMs?: number
  /** The maximum number of proposals queued for the log. Default: 50,000. */
  readonly maxWaitingProposals?: number
  /** The maximum bytes of proposals that are queued or not yet on disk. Default: 64 MiB. */
  readonly maxUnwrittenBytes?: number
  /** The maximum number of waiting reads. Default: 100,000. */
  readonly maxReaders?: number
  /**
   * Replays the log in slices at startup, awaiting the model's `prefetch`, so that the node stays responsive.
   * Do not use it with a protocol that needs entries applied synchronously.
   */
  readonly slicesReplay?: boolean
}
