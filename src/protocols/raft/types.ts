// The events, effects and messages of the Raft state machine. In this folder, "paper" is Ongaro and Ousterhout, "In
// Search of an Understandable Consensus Algorithm (Extended Version)", 2014. "Thesis" is Ongaro, "Consensus: Bridging
// Theory and Practice", 2014.

/** A member's ID, a positive integer that is never reused. A member that loses its disk needs a new one. */
export type NodeId = number

/** The type of a log entry: a proposed command, a new leader's empty entry, or a membership change. */
export type EntryKind = 'command' | 'empty' | 'configuration'

export interface Entry {
  /** The entry's position in the log. Indexes start at 1 and have no gaps. */
  readonly index: number
  readonly term: number
  readonly kind: EntryKind
  readonly data: Uint8Array
}

/**
 * A group's voters and learners (Raft thesis, chapter 4). A node uses the latest configuration in its log,
 * even if uncommitted, and reverts if that entry is overwritten.
 */
export interface Configuration {
  /** The voting members. Empty only on a joining node, which waits to be contacted and never campaigns. */
  readonly voters: readonly NodeId[]
  /**
   * The previous voters during joint consensus (Raft thesis, section 4.3). Decisions then need a majority of
   * both these and `voters`. The leader ends this phase once it is committed.
   */
  readonly outgoingVoters?: readonly NodeId[]
  /** Non-voting members that receive the log. One that is also in `outgoingVoters` votes until joint consensus ends. */
  readonly learners?: readonly NodeId[]
  /** Each member's `host:port`. Only the cluster's metadata group sets it, and the protocol does not read it. */
  readonly addresses?: Readonly<Record<NodeId, string>>
  /** In the snapshots of Byzantine protocols, the hex digest of the log up to the snapshot. */
  readonly historyDigest?: string
}

/** The Raft state that must survive a crash besides the log: the current term and vote (Raft paper, figure 2). */
export interface HardState {
  readonly term: number
  /** The candidate voted for in `term`; 0 for none. */
  readonly vote: NodeId
}

/** Where a log ends. The later term, then the greater index, is more up-to-date (paper section 5.4.1). */
export interface LogPosition {
  readonly index: number
  readonly term: number
}

/** Describes a snapshot, which covers the log up to and including `index`. */
export interface SnapshotMeta {
  readonly index: number
  readonly term: number
  readonly configuration: Configuration
}

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

/** The fields of every Raft message: its sender, its receiver and the sender's term, which is never 0. */
interface MessageHead {
  readonly from: NodeId
  readonly to: NodeId
  readonly term: number
}

export type Message = MessageHead &
  (
    | {
        /** Asks for a vote. In a pre-vote, `term` is the term that the candidate would enter (thesis section 9.6). */
        readonly type: 'requestVote'
        readonly preVote: boolean
        readonly lastLogIndex: number
        readonly lastLogTerm: number
        /** Whether this is a leadership transfer, so that voters ignore their leader (thesis section 3.10). */
        readonly transfer: boolean
      }
    | {
        /** Replies to a vote request. A granted pre-vote carries the requested term, and a denied one the voter's. */
        readonly type: 'requestVoteReply'
        readonly preVote: boolean
        readonly granted: boolean
      }
    | {
        /** Replicates log entries. Without entries, it serves as a heartbeat. */
        readonly type: 'appendEntries'
        readonly prevLogIndex: number
        readonly prevLogTerm: number
        readonly entries: readonly Entry[]
        readonly leaderCommit: number
        /** Counts the leader's broadcasts in this term. Followers echo it to confirm reads (ReadIndex). */
        readonly round: number
      }
    | {
        readonly type: 'appendEntriesReply'
        readonly success: boolean
        /** On success: the index up to which the follower's durable log is known to equal the leader's. */
        readonly matchIndex: number
        /** On failure, the `prevLogIndex` that the follower rejected (paper section 5.3). */
        readonly rejectedIndex: number
        /** On failure: the term of the follower's entry at the conflict (0: its log is too short) and an index to try. */
        readonly conflictTerm: number
        /** On success: 1 if the follower serves no reader and may lag until the next heartbeat, otherwise 0. */
        readonly conflictIndex: number
        readonly round: number
      }
    | {
        /** Carries one chunk of a snapshot (paper section 7). */
        readonly type: 'installSnapshot'
        readonly snapshot: SnapshotMeta
        /** Identifies the transfer, so that chunks of different transfers are never mixed. */
        readonly transferId: number
        readonly offset: number
        readonly data: Uint8Array
        readonly done: boolean
        readonly round: number
      }
    | {
        /**
         * Acknowledges a snapshot chunk. The sender resumes at `offset`. `installed` is true once the state
         * is restored and durable.
         */
        readonly type: 'installSnapshotReply'
        readonly transferId: number
        readonly offset: number
        readonly installed: boolean
        /** Index of the snapshot. */
        readonly index: number
        readonly round: number
      }
    | { readonly type: 'timeoutNow' }
    /** A follower asks the leader for a read index on behalf of its own reader. */
    | { readonly type: 'readIndex'; readonly id: number }
    /** The reply to a read index request. `index` is 0 if the node is not the leader. */
    | { readonly type: 'readIndexReply'; readonly id: number; readonly index: number }
    /** An opaque message of a protocol other than Raft, which must validate the bytes. `term` may be 0. */
    | { readonly type: 'protocol'; readonly data: Uint8Array }
  )

/** An input to the state machine. It has no clock, so each step also takes the monotonic time `nowMs`. */
export type RaftEvent =
  /** Runs due timers. Send it at or soon after `RaftStatus.nextDeadlineMs`. Extra ticks are harmless. */
  | {
      readonly type: 'tick'
      /** Makes a leader send the messages that it has postponed. */
      readonly flush?: boolean
    }
  | { readonly type: 'receive'; readonly message: Message }
  /** Proposes log entries, in order. A node that is not the leader responds with `proposalsDropped`. */
  | { readonly type: 'propose'; readonly id: number; readonly data: readonly Uint8Array[] }
  /** All `persist` effects up to and including `sequence` are durable. */
  | { readonly type: 'persisted'; readonly sequence: number }
  /** The state machine has applied the log up to `index`. */
  | { readonly type: 'applied'; readonly index: number }
  /** Ask for a read index (thesis section 6.4). Answered by `readReady` or `readDropped` with the same id. */
  | { readonly type: 'read'; readonly id: number }
  /**
   * A snapshot is durable, with the configuration from {@link Raft.configurationAt}. The log can be truncated
   * to `keepEntries` entries before it.
   */
  | {
      readonly type: 'compacted'
      readonly snapshot: SnapshotMeta
      readonly keepEntries: number
      /** In Byzantine protocols, the SHA-256 of the snapshot's contents. */
      readonly digest?: Uint8Array
    }
  /**
   * The received snapshot is complete, verified and durable. The model was restored from it, unless it had
   * already applied as much. Queued entries up to `snapshot.index` are skipped.
   */
  | {
      readonly type: 'snapshotInstalled'
      readonly from: NodeId
      readonly transferId: number
      readonly snapshot: SnapshotMeta
    }
  /** A snapshot transfer to a follower ended: it has installed `index`, or the transfer failed. */
  | { readonly type: 'snapshotSent'; readonly to: NodeId; readonly index: number; readonly ok: boolean }
  /**
   * The connection to a peer was lost or replaced. Messages may be lost, so the leader probes it again
   * (thesis section 10.2.2).
   */
  | {
      readonly type: 'peerUnreachable'
      readonly peer: NodeId
      /**
       * Set if the peer's process has exited: its connection closed and a new one was refused. Its followers
       * then start a pre-vote within two heartbeats, without waiting for the election timeout.
       */
      readonly isGone?: boolean
    }
  /** A peer is now reachable in both directions. Without a leader, this can trigger an election. */
  | { readonly type: 'peerReachable'; readonly peer: NodeId }
  /** Hand leadership to `to` (thesis section 3.10), a voter. */
  | { readonly type: 'transferLeadership'; readonly to: NodeId }
  /**
   * Changes the membership to `target`, which must not be joint. Yields `configurationAppended` or
   * `configurationRefused`. Changes run one at a time, after the leader has committed an entry in its term
   * (2015 erratum to thesis section 4.1). Changing more than one voter uses joint consensus.
   */
  | { readonly type: 'changeConfiguration'; readonly id: number; readonly target: Configuration }
  /**
   * Sets whether this node may lead, such as false while its disk is slow or full. An ineligible node votes
   * and stores entries, but does not campaign. As leader, it transfers leadership to the most up-to-date
   * voter, or steps down after an election timeout. A group's only voter always leads.
   */
  | { readonly type: 'setEligible'; readonly eligible: boolean }

/**
 * An action for the caller to perform. Perform effects in order, also across steps:
 *
 * - `persist` effects may be batched and written in the background, but must reach the disk in order. Then
 *   send a `persisted` event.
 * - A `send` with `after > 0` must wait until the `persist` with that sequence number is durable. With
 *   `after: 0` it need not wait: a leader replicates while it writes (thesis section 10.2.1), and counts
 *   itself only after `persisted`.
 * - `apply` may run immediately, in index order, since committed entries are durable on a quorum.
 * - A failed `persist` is fatal. Never retry it, since a second fsync may falsely report success.
 */
export type RaftEffect =
  | {
      readonly type: 'persist'
      /** The sequence number of this disk write. The `persisted` event reports it once the write is durable. */
      readonly sequence: number
      readonly hardState?: HardState
      /** The entries to write. They replace the log from the first entry's index onwards. */
      readonly entries: readonly Entry[]
      /** Discards the log and restarts it after this snapshot, which is already durable. `entries` follow it. */
      readonly snapshot?: SnapshotMeta
    }
  | { readonly type: 'send'; readonly message: Message; readonly after: number }
  /** Entries now known to be committed, in order, each given once. */
  | { readonly type: 'apply'; readonly entries: readonly Entry[] }
  /** The proposals of request `id` were appended to the log in `term`, starting at `firstIndex`. */
  | {
      readonly type: 'proposalsAppended'
      readonly id: number
      readonly firstIndex: number
      readonly term: number
      readonly count: number
    }
  /** The proposals were rejected: the node is not the leader, is handing over, or has too much uncommitted data. */
  | {
      readonly type: 'proposalsDropped'
      readonly id: number
      readonly reason: 'not-leader' | 'overloaded' | 'transferring'
    }
  /** Membership change `id` was appended at `index`. It completes when its non-joint configuration commits. */
  | {
      readonly type: 'configurationAppended'
      readonly id: number
      readonly index: number
      readonly term: number
    }
  /** The membership change was rejected. `not-ready` means that the leader has not committed in its term yet. */
  | {
      readonly type: 'configurationRefused'
      readonly id: number
      readonly reason: 'not-leader' | 'in-progress' | 'not-ready' | 'transferring'
    }
  /** The configuration at `index` (0 for the initial one) is now in effect. Connect to its members. */
  | {
      readonly type: 'configurationChanged'
      readonly configuration: Configuration
      readonly index: number
    }
  /**
   * Tells the leader, once per term and peer, that `peer` has lost entries that it had acknowledged up to
   * `matchIndex`. Remove the peer, and add it again with a new id.
   */
  | { readonly type: 'peerLostData'; readonly peer: NodeId; readonly matchIndex: number }
  /** A local reader may be served once `index` is applied. */
  | { readonly type: 'readReady'; readonly id: number; readonly index: number }
  | { readonly type: 'readDropped'; readonly id: number }
  /** The role, term or leader has changed. `leader` is 0 if it is unknown. */
  | { readonly type: 'stateChanged'; readonly role: Role; readonly term: number; readonly leader: NodeId }
  /** The entries that `to` needs are compacted. Send it the latest snapshot, using {@link Raft.snapshotMessage}. */
  | { readonly type: 'sendSnapshot'; readonly to: NodeId }
  /** Stop sending the snapshot: `to` no longer needs it, or this node is no longer the leader. */
  | { readonly type: 'cancelSnapshot'; readonly to: NodeId }
  /** Store this chunk, and reply with {@link Raft.snapshotReply}. After the last, send `snapshotInstalled`. */
  | { readonly type: 'acceptSnapshot'; readonly message: Extract<Message, { type: 'installSnapshot' }> }
  /** A follower's reply to a snapshot chunk from this leader. */
  | {
      readonly type: 'snapshotProgress'
      readonly message: Extract<Message, { type: 'installSnapshotReply' }>
    }
  /** Log entries up to `index` are no longer in memory nor needed on disk. */
  | { readonly type: 'compactLog'; readonly index: number }

export interface RaftOptions {
  /** This node's ID. */
  readonly id: NodeId
  /**
   * A follower campaigns after 1 to 1.5 times this many milliseconds without a leader. Pre-vote and
   * check-quorum use it too. Default: 1,000.
   */
  readonly electionTimeoutMs: number
  /** The heartbeat interval in milliseconds. Keep it well below the election timeout. Default: 100. */
  readonly heartbeatMs: number
  /** The maximum bytes of entries per message, though one entry is always sent. Default: 1 MiB, or 128 KiB for Raft on a node. */
  readonly messageBytesMax: number
  /** The maximum number of unacknowledged append messages per follower. Default: 64. */
  readonly inflightMessagesMax: number
  /** The maximum bytes of unacknowledged entries per follower. Default: 8 MiB. */
  readonly inflightBytesMax: number
  /** The maximum bytes of uncommitted entries. Further proposals are rejected. Default: 64 MiB. */
  readonly uncommittedBytesMax: number
  /** The maximum number of reads waiting for a read index. Further reads are rejected. Default: 100,000. */
  readonly pendingReadsMax: number
  /**
   * Enables lease reads (thesis section 6.4.1) if above 0. It is the largest fraction, below 1, by which
   * members' clock rates may differ. Use the same value on all members.
   *
   * A leader then serves reads locally for `electionTimeoutMs * (1 - leaseDriftMax)` after sending a round
   * that a quorum acknowledged. A leadership transfer ends the lease. Reads can be stale if clocks drift
   * further, or stop while a virtual machine is paused. Default: 0, so a quorum confirms every read.
   */
  readonly leaseDriftMax: number
  /**
   * How many milliseconds an idle leader waits before announcing a commit. A delay of 1 saves messages under
   * sequential writes, but delays watches and reads on followers. Default: 0.
   */
  readonly announceDelayMs: number
  /**
   * The heartbeat interval of a Raft group while nothing is written and every follower answers, in
   * milliseconds. It is kept between `heartbeatMs` and a quarter of the election timeout, and ignored with lease
   * reads. Default: 250 on a node with the default `heartbeatMs`, otherwise `heartbeatMs`.
   */
  readonly quietHeartbeatMs?: number | undefined
}

/** The `conflictIndex` of a successful reply from a follower that may lag. Older leaders ignore it. */
export const mayLagFlag = 1

export const raftDefaults: Omit<RaftOptions, 'id'> = {
  electionTimeoutMs: 1_000,
  heartbeatMs: 100,
  messageBytesMax: 1024 * 1024,
  inflightMessagesMax: 64,
  inflightBytesMax: 8 * 1024 * 1024,
  uncommittedBytesMax: 64 * 1024 * 1024,
  pendingReadsMax: 100_000,
  leaseDriftMax: 0,
  announceDelayMs: 0,
}

/** The state that a node recovers from disk at startup. */
export interface RestoredState {
  readonly hardState: HardState
  /** The latest snapshot. If there is none, `initialConfiguration` applies. */
  readonly snapshot?: SnapshotMeta
  /** In Byzantine protocols, the SHA-256 of the snapshot's contents. */
  readonly snapshotDigest?: Uint8Array
  /** The log entries after the snapshot, preceded by any earlier ones that were retained. */
  readonly entries: readonly Entry[]
  readonly initialConfiguration: Configuration
  /**
   * Where this member's log ended before it was discarded. Until the new log catches up to here, the member
   * neither campaigns nor votes for a candidate that is behind this position.
   */
  readonly votingFloor?: LogPosition
}

/** A follower's replication progress, as the leader sees it. */
export interface ProgressStatus {
  readonly state: 'probe' | 'replicate' | 'snapshot'
  readonly matchIndex: number
  readonly nextIndex: number
  readonly inflightMessages: number
  readonly lastReplyMs: number
  /** Whether the follower has lost entries that it had acknowledged as durable. */
  readonly hasLostData: boolean
}

export interface RaftStatus {
  readonly id: NodeId
  readonly role: Role
  readonly term: number
  readonly vote: NodeId
  /** The leader's ID, or 0 if it is unknown. */
  readonly leader: NodeId
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly firstIndex: number
  readonly lastIndex: number
  readonly lastTerm: number
  /** The last log index that is durable on this node. */
  readonly persistedIndex: number
  /** The configuration in use, which is the latest in the log. */
  readonly configuration: Configuration
  /** The index of the entry or snapshot that holds the configuration, or 0 for the initial one. */
  readonly configurationIndex: number
  /** Whether this node may become leader. */
  readonly isEligible: boolean
  /** On the leader, the progress of every other member. Removed members stay for one election timeout. */
  readonly progress: ReadonlyMap<NodeId, ProgressStatus>
  /** When the next `tick` event is due, in monotonic milliseconds. */
  readonly nextDeadlineMs: number
  /**
   * On the leader: whether it has committed an entry in its own term, and therefore knows the latest commit
   * index (Raft thesis, section 6.4).
   */
  readonly committedInTerm: boolean
}
