/**
 * The vocabulary of the raft machine: what goes in (events), what comes out (effects), what travels (messages).
 *
 * References: "paper" is Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm (Extended Version)", 2014;
 * "thesis" is Ongaro, "Consensus: Bridging Theory and Practice", 2014.
 */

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
  /**
   * Non-voting members that receive the log. One that is also in `outgoingVoters` votes until joint consensus
   * ends.
   */
  readonly learners?: readonly NodeId[]
  /**
   * Each member's `host:port`. Only the cluster's metadata group sets it, and the protocol does not read it.
   */
  readonly addresses?: Readonly<Record<NodeId, string>>
  /** In the snapshots of Byzantine protocols, the hex digest of the log up to the snapshot. */
  readonly historyDigest?: string
}

/** What must survive a crash besides the log (paper figure 2, "persistent state"). */
export interface HardState {
  readonly term: number
  /** The candidate voted for in `term`; 0 for none. */
  readonly vote: NodeId
}

/** Where a log ends: its last entry, or the end of the snapshot before it. Of two logs the one with the later term, then the greater index, is more up-to-date (paper section 5.4.1). */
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

/** Every message names its sender, its receiver and the sender's term (0 is never sent). */
interface MessageHead {
  readonly from: NodeId
  readonly to: NodeId
  readonly term: number
}

export type Message = MessageHead &
  (
    | {
        /**
         * Asks for a vote. In a pre-vote, `term` is the term that the candidate would enter (thesis section
         * 9.6).
         */
        readonly type: 'requestVote'
        readonly preVote: boolean
        readonly lastLogIndex: number
        readonly lastLogTerm: number
        /** Set after `timeoutNow`: voters may not refuse because they hear from a leader (thesis section 3.10). */
        readonly transfer: boolean
      }
    | {
        /** Reply to a granted pre-vote carries the asked term, to a refused one the voter's own. */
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
        /**
         * Counts the leader's broadcasts in this term. Followers echo it to confirm leadership for reads
         * (ReadIndex).
         */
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
        readonly conflictIndex: number
        readonly round: number
      }
    | {
        /** Carries one chunk of a snapshot (paper section 7). */
        readonly type: 'installSnapshot'
        readonly snapshot: SnapshotMeta
        /** Names one transfer: the chunks of two transfers are never mixed. */
        readonly transferId: number
        readonly offset: number
        readonly data: Uint8Array
        readonly done: boolean
        readonly round: number
      }
    | {
        /** `offset`: the bytes received without a gap; the sender goes on from there. `installed` once the state is restored and durable. */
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
    /** `index` 0: refused (not the leader, or it stepped down). */
    | { readonly type: 'readIndexReply'; readonly id: number; readonly index: number }
    /** Of another protocol than raft, whose machine encodes the bytes and must distrust them. Its `term` may be 0. */
    | { readonly type: 'protocol'; readonly data: Uint8Array }
  )

/** An input to the state machine. It has no clock, so each step also takes the monotonic time `nowMs`. */
export type RaftEvent =
  /** Time may have come for something. Call it at `RaftStatus.nextDeadlineMs` or a little after; more often does no harm. */
  | { readonly type: 'tick' }
  | { readonly type: 'receive'; readonly message: Message }
  /** New entries for the log, in order. Only a leader takes them; otherwise the effect `proposalsDropped` comes back. */
  | { readonly type: 'propose'; readonly id: number; readonly data: readonly Uint8Array[] }
  /** All `persist` effects up to and with this `sequence` are durable. */
  | { readonly type: 'persisted'; readonly sequence: number }
  /** The model has applied the log up to `index`. */
  | { readonly type: 'applied'; readonly index: number }
  /** Ask for a read index (thesis section 6.4). Answered by `readReady` or `readDropped` with the same id. */
  | { readonly type: 'read'; readonly id: number }
  /** A snapshot of the state at `snapshot.index`, under {@link Raft.configurationAt} it, is durable here: the log may be cut, keeping `keepEntries` before it for slow followers. */
  | {
      readonly type: 'compacted'
      readonly snapshot: SnapshotMeta
      readonly keepEntries: number
      /** In Byzantine protocols, the SHA-256 of the snapshot's contents. */
      readonly digest?: Uint8Array
    }
  /**
   * The snapshot received by `acceptSnapshot` effects is complete, checked and durable, and the model has been restored from it, unless it had
   * already applied as much (entries of `apply` effects up to `snapshot.index` that are still queued are then skipped).
   */
  | {
      readonly type: 'snapshotInstalled'
      readonly from: NodeId
      readonly transferId: number
      readonly snapshot: SnapshotMeta
    }
  /** A snapshot transfer to a follower ended: it has installed `index`, or the transfer failed. */
  | { readonly type: 'snapshotSent'; readonly to: NodeId; readonly index: number; readonly ok: boolean }
  /** The connection to a peer broke or was made anew: what was in flight may be lost, so probe again (thesis section 10.2.2). */
  | {
      readonly type: 'peerUnreachable'
      readonly peer: NodeId
      /**
       * Set if the peer's process has exited: its connection closed and a new one was refused. Its followers
       * then start a pre-vote within two heartbeats, without waiting for the election timeout.
       */
      readonly isGone?: boolean
    }
  /** Messages reach the peer, and its answers this node, from now on. Where nobody leads it is time to ask: see `Core.peerReachable`. */
  | { readonly type: 'peerReachable'; readonly peer: NodeId }
  /** Hand leadership to `to` (thesis section 3.10), a voter. */
  | { readonly type: 'transferLeadership'; readonly to: NodeId }
  /**
   * Change the members to `target`, which is not joint. Answered by `configurationAppended` or `configurationRefused` with the same id. Only one change is
   * under way at a time, and only once the leader has committed an entry of its own term (the erratum of 2015 to thesis section 4.1). Where the sets of
   * voters differ by more than one member the machine goes through a joint configuration.
   */
  | { readonly type: 'changeConfiguration'; readonly id: number; readonly target: Configuration }
  /**
   * Whether this node may lead: false while its disk is slow or full. A leader then hands over to the voter that is furthest along, and the node does not
   * campaign until it is told true again; where nobody takes over within an election timeout it steps down all the same. It still votes and stores. The only
   * voter of a group leads in any case: nobody else could.
   */
  | { readonly type: 'setEligible'; readonly eligible: boolean }

/**
 * What the shell must do. Effects of one step come as a list, and the lists of successive steps are one sequence; the shell performs it in order, with
 * these rules:
 *
 * 1. `persist` may be done in the background, and several may be done as one write, but they reach the disk in their order; the shell then
 *    steps `persisted`.
 * 2. A `send` with `after > 0` leaves only when the `persist` of that sequence is durable. One with `after: 0` may leave at once: a leader sends
 *    entries to followers while its own disk works (thesis section 10.2.1) and counts itself only after `persisted`.
 * 3. `apply` may be done at once (entries that are committed are durable on a quorum, even where this node's own write is still under way), in index order.
 * 4. A failed `persist` is fatal for the node: it is never retried (fsync after a failed fsync proves nothing).
 */
export type RaftEffect =
  | {
      readonly type: 'persist'
      /** Numbers the `persist` effects consecutively. */
      readonly sequence: number
      readonly hardState?: HardState
      /** The entries to write. They replace the log from the first entry's index onwards. */
      readonly entries: readonly Entry[]
      /**
       * Discards the log and restarts it after this snapshot, which is already durable. `entries` follow it.
       */
      readonly snapshot?: SnapshotMeta
    }
  | { readonly type: 'send'; readonly message: Message; readonly after: number }
  /** Entries now known to be committed, in order, each given once. */
  | { readonly type: 'apply'; readonly entries: readonly Entry[] }
  /** The machine took the proposals of `id`; they are the entries from `firstIndex` on, in `term`. */
  | {
      readonly type: 'proposalsAppended'
      readonly id: number
      readonly firstIndex: number
      readonly term: number
      readonly count: number
    }
  /** Nothing of the proposal entered the log. `not-leader` or `overloaded` (uncommitted bytes over the limit) or `transferring`. */
  | {
      readonly type: 'proposalsDropped'
      readonly id: number
      readonly reason: 'not-leader' | 'overloaded' | 'transferring'
    }
  /** The change asked for with `id` stands in the log at `index`; it is done when the last, not joint, configuration of it is committed. */
  | {
      readonly type: 'configurationAppended'
      readonly id: number
      readonly index: number
      readonly term: number
    }
  /** Nothing was changed. `not-ready`: this leader has not yet committed an entry of its term. */
  | {
      readonly type: 'configurationRefused'
      readonly id: number
      readonly reason: 'not-leader' | 'in-progress' | 'not-ready' | 'transferring'
    }
  /** This node now uses `configuration`, of the entry at `index` (0: the first of all). The shell connects to who is in it. */
  | {
      readonly type: 'configurationChanged'
      readonly configuration: Configuration
      readonly index: number
    }
  /**
   * Leader only, once a reign for each peer: `peer` refuses entries up to `matchIndex`, which it had acknowledged as durable. Its disk has lost them, so it can never
   * be brought up to date under its number: remove it, and add it again under another.
   */
  | { readonly type: 'peerLostData'; readonly peer: NodeId; readonly matchIndex: number }
  /** A local reader may be served once `index` is applied. */
  | { readonly type: 'readReady'; readonly id: number; readonly index: number }
  | { readonly type: 'readDropped'; readonly id: number }
  /** Role, term or leader changed. `leader` 0: unknown. */
  | { readonly type: 'stateChanged'; readonly role: Role; readonly term: number; readonly leader: NodeId }
  /** A leader's log no longer reaches back to what `to` needs: stream the newest snapshot to it with `installSnapshot` messages (via {@link Raft.snapshotMessage}). */
  | { readonly type: 'sendSnapshot'; readonly to: NodeId }
  /** Stop streaming to `to`: it needs it no more, or this node leads no more. */
  | { readonly type: 'cancelSnapshot'; readonly to: NodeId }
  /** A chunk for the shell to store; the shell answers with {@link Raft.snapshotReply}, and at the end steps `snapshotInstalled`. */
  | { readonly type: 'acceptSnapshot'; readonly message: Extract<Message, { type: 'installSnapshot' }> }
  /** A reply about a snapshot transfer that this leader runs, for the shell's stream. */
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
  /** The maximum bytes of entries per message, though one entry is always sent. Default: 1 MiB. */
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
}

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

/** What a node finds on its disk when it starts. */
export interface RestoredState {
  readonly hardState: HardState
  /** The latest snapshot. If there is none, `initialConfiguration` applies. */
  readonly snapshot?: SnapshotMeta
  /** In Byzantine protocols, the SHA-256 of the snapshot's contents. */
  readonly snapshotDigest?: Uint8Array
  /** The entries after the snapshot, or, where more were kept, from any earlier index on. */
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
  /** Leader only: it has committed an entry of its own term, so it knows the commit index (thesis section 6.4). */
  readonly committedInTerm: boolean
}
