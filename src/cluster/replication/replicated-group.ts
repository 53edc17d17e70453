import { assert } from '../../core/base/assert.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import { mayHaveLiars } from '../../protocols/consensus.ts'
import type { GroupProtocol, GroupView, MakeMachine, Standing } from '../../protocols/machine.ts'
import { makeRaft } from '../../protocols/raft/make-raft.ts'
import type { Configuration, LogPosition, NodeId, RaftStatus } from '../../protocols/raft/types.ts'
import type { ChangeCallback } from './configuration-changes.ts'
import type { GroupModel } from './group-model.ts'
import { ContentDigest } from '../snapshots/content-digest.ts'
import type { GroupFiles } from '../storage/group-files.ts'
import type { OpenedGroup } from '../storage/node-storage.ts'
import type { ProposalCallback } from './proposals.ts'
import type { AnswerCallback } from './group-calls.ts'
import { GroupShell } from './group-shell.ts'
import type { ReadCallback } from './readers.ts'
import type { GroupObserver, GroupShellOptions } from './group-shell-options.ts'

export type { Configuration, LogPosition, NodeId }

/** A replica's progress and, on the leader, that of its followers. */
export type ReplicationStatus = Omit<RaftStatus, 'vote' | 'lastTerm' | 'nextDeadlineMs' | 'committedInTerm'>

/** A replica's interface to its replication protocol. {@link GroupShell} implements it, and documents its methods. */
export interface ReplicatedGroup {
  readonly failure: AlthingError | undefined
  readonly role: ReplicationStatus['role']
  /** The member id of the leader, or 0 if it is unknown. */
  readonly leader: NodeId
  readonly isLeaderReady: boolean
  readonly appliedIndex: number
  readonly configuration: Configuration
  /** Returns the replica's role, term and log positions. */
  status(): ReplicationStatus
  /** Returns the replica's role, and whether it can reach a quorum. */
  standing(): Standing
  readonly term?: GroupShell['term']
  readonly unapplied?: GroupShell['unapplied']
  readonly takeSnapshot?: GroupShell['takeSnapshot']
  /** Takes a snapshot if one is due. Call it when the model's `isSnapshotDue` changes without a command. */
  takeSnapshotIfDue?(): void
  /** On the leader, updates the followers that were allowed to lag. */
  updateFollowers?(): void
  /** Starts the replication protocol. */
  start(): void
  /** Proposes a command. Calls `done` with the model's reply once it is applied, or with an error. */
  propose(data: Uint8Array, hint: unknown, done: ProposalCallback): void
  /** Calls `done` once a read of the local state would be linearizable. */
  readBarrier(done: ReadCallback): void
  /** Sends a protocol-specific request to the state machine. */
  ask(request: unknown, done: AnswerCallback): void
  /** Tells the replica which nodes its group is placed on, according to the cluster's metadata. */
  setView(view: GroupView): void
  /** Changes the membership to `target`. Only the leader can do this. */
  changeConfiguration(target: Configuration, done: ChangeCallback): void
  /** Starts transferring leadership to the voter `to`. */
  transferLeadership(to: NodeId): void
  /** Sets whether this node can become leader. */
  setEligible(isEligible: boolean): void
  /** Closes the replica permanently, and returns its last log position. */
  giveUp(): LogPosition
  /** Stops the replica permanently after a fatal error. */
  fail(cause: unknown): void
  /** Stops the replica. */
  close(): void
}

/** The events that the replication protocol sends to its replica. */
export interface ReplicationEvents {
  /** Called when this node is the leader and has applied every entry of earlier terms. */
  leaderReady?(): void
  /** Called when this member is not, or no longer, the leader. May be called repeatedly. */
  notLeading?(): void
  /** Called after commands have been applied. */
  applied?(): void
  /** Called after a snapshot from the leader has replaced the state. */
  replaced?(): void
}

/** The stored state and resources that a replica starts from. */
export interface CopyStart {
  /** The latest snapshot on disk, or `undefined` if the model starts empty. */
  readonly snapshot: AsyncIterable<Uint8Array> | undefined
  /** The index of the last log entry that is replayed at startup. */
  readonly replayedIndex: number
  readonly files: GroupFiles | undefined
  /** The replication protocol. Default: raft. */
  readonly protocol?: GroupProtocol | undefined
  /**
   * Attaches the replication protocol to the replicated state machine (the model), without starting it. Pass
   * `machine` if the two share state.
   */
  replicate(model: GroupModel, events: ReplicationEvents, machine?: MakeMachine): ReplicatedGroup
}

/** Opens a replica over its storage. Only nodes pass `machineOf`, so applications load no protocol but Raft. */
export async function openCopy<Copy>(
  opened: OpenedGroup,
  options: Omit<GroupShellOptions, 'model' | 'storage' | 'restored' | 'configuration' | 'machine'>,
  open: (start: CopyStart) => Promise<Copy>,
  machineOf: (protocol?: GroupProtocol | 'raft') => MakeMachine = onlyRaft,
): Promise<Copy> {
  const { storage, restored, files } = opened
  const snapshotFile = restored.snapshot === undefined ? undefined : await storage.openSnapshot()
  assert(
    restored.snapshot === undefined || snapshotFile !== undefined,
    'the snapshot that the log starts after is on disk',
  )
  const { protocol } = restored.initialConfiguration
  options.observer?.opened?.(restored)
  try {
    const digest =
      mayHaveLiars(protocol) && snapshotFile !== undefined
        ? { snapshotDigest: await ContentDigest.of(snapshotFile.chunks()) }
        : {}
    const replica = await open({
      snapshot: snapshotFile?.chunks(),
      replayedIndex: restored.entries.at(-1)?.index ?? 0,
      files,
      protocol,
      replicate: (model, events, machine = machineOf(protocol)) =>
        new GroupShell({
          ...options,
          machine,
          configuration: restored.initialConfiguration,
          storage,
          restored: { ...restored, ...digest },
          model,
          observer: withEvents(events, options.observer ?? {}),
        }),
    })
    if (restored.entries.length > 0) opened.restored = withoutEntries(restored)
    return replica
  } finally {
    await snapshotFile?.close()
  }
}

/** Drops the replayed entries, which the storage would otherwise keep in memory for good. */
function withoutEntries({ entries: _entries, ...rest }: OpenedGroup['restored']): OpenedGroup['restored'] {
  return {
    ...rest,
    get entries(): never {
      throw new Error('a replica of a group can be opened only once')
    },
  }
}

function onlyRaft(protocol: GroupProtocol | 'raft' = 'raft'): MakeMachine {
  assert(protocol === 'raft', 'an embedded group runs on raft', { protocol })
  return makeRaft
}

/** Combines the replica's events with an observer. The replica is notified first. */
function withEvents(events: ReplicationEvents, observer: GroupObserver): GroupObserver {
  return {
    ...observer,
    stateChanged: (status) => {
      if (status.role !== 'leader') events.notLeading?.()
      observer.stateChanged?.(status)
    },
    leaderReady: () => {
      events.leaderReady?.()
      observer.leaderReady?.()
    },
    applied: (index) => {
      events.applied?.()
      observer.applied?.(index)
    },
    restored: (snapshot) => {
      events.replaced?.()
      observer.restored?.(snapshot)
    },
    failed: (error) => {
      events.notLeading?.()
      observer.failed?.(error)
    },
  }
}

/** Resolves once this replica has applied all writes that were acknowledged before the call. */
export function caughtUp(group: ReplicatedGroup): Promise<void> {
  return new Promise((resolve, reject) =>
    group.readBarrier((error) => (error === undefined ? resolve() : reject(error))),
  )
}
