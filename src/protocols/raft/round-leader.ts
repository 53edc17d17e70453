import { nextBeatMs } from '../machine.ts'
import type { HandOver } from './hand-over.ts'
import { LeaderLease } from './leader-lease.ts'
import type { MemberCore } from './member-core.ts'
import type { Peers } from './peers.ts'
import type { Progress } from './progress.ts'
import { LeaderReads } from './read-index.ts'
import type { Message, NodeId } from './types.ts'

/** The base class of Raft's and Paxos's leaders: heartbeat rounds, the reads that they confirm, and snapshots. */
export abstract class RoundLeader {
  abstract readonly handOver: HandOver
  /** The newest round that has begun. */
  abstract readonly round: number
  /** Whether the leader has committed an entry of its own term, and so knows all earlier commits. */
  abstract readonly isReady: boolean
  protected readonly peers: Peers
  protected readonly reads: LeaderReads
  /** Absent unless lease reads are enabled. */
  protected readonly lease: LeaderLease | undefined
  readonly #core: MemberCore
  #heartbeatDueMs = 0
  /** When to announce the newest commit to the followers that have not heard of it. */
  #announceDueMs = Number.POSITIVE_INFINITY
  #quorumDeadlineMs: number

  constructor(core: MemberCore, peers: Peers) {
    const { electionTimeoutMs, leaseDriftMax } = core.options
    this.#core = core
    this.peers = peers
    this.reads = new LeaderReads(core)
    this.#quorumDeadlineMs = core.nowMs + electionTimeoutMs
    if (leaseDriftMax > 0) this.lease = new LeaderLease(electionTimeoutMs, leaseDriftMax)
  }

  /** Begins the next round, and sends its heartbeats. */
  protected abstract sendRound(isForReads: boolean): void
  protected abstract announceCommit(): void
  /** Called when the peer has installed the snapshot at `index`. */
  protected abstract installed(peer: Progress, index: number): void

  get nextDeadlineMs(): number {
    const dueMs = Math.min(this.#heartbeatDueMs, this.#announceDueMs)
    return Math.min(dueMs, this.#quorumDeadlineMs, this.handOver.nextDeadlineMs)
  }

  tick(): void {
    const { nowMs } = this.#core
    this.peers.dropDeparted()
    this.handOver.tick()
    if (nowMs >= this.#heartbeatDueMs) this.beginRound()
    if (nowMs >= this.#announceDueMs) this.#announce()
  }

  snapshotAnswered(message: Extract<Message, { type: 'installSnapshotReply' }>): void {
    const peer = this.heardFrom(message.from, message.round)
    if (peer === undefined) return
    if (message.installed) {
      if (peer.state === 'snapshot') peer.leaveSnapshot(message.index)
      this.installed(peer, message.index)
    }
    this.#core.emit({ type: 'snapshotProgress', message })
  }

  get progress(): ReadonlyMap<NodeId, Progress> {
    return this.peers.all
  }

  /** Drops the waiting reads and cancels snapshot transfers, when the leadership ends. */
  end(): void {
    this.reads.dropAll()
    for (const peer of this.peers.values()) {
      if (peer.state === 'snapshot') this.#core.emit({ type: 'cancelSnapshot', to: peer.id })
    }
  }

  /** Whether a quorum has replied within the last election timeout (check-quorum, thesis section 6.2). */
  hasQuorumContact(): boolean {
    const { nowMs } = this.#core
    if (nowMs >= this.#quorumDeadlineMs) this.renewQuorumDeadline()
    return nowMs < this.#quorumDeadlineMs
  }

  read(from: NodeId, id: number): void {
    if (this.isReady && this.lease?.isHeld(this.#core.nowMs) === true) {
      this.reads.answerNow(from, id)
      return
    }
    this.reads.add(from, id)
    this.beginReadRound()
  }

  snapshotSent(to: NodeId, index: number, ok: boolean): void {
    const peer = this.peers.get(to)
    if (peer?.state !== 'snapshot') return
    // Only the follower's own reply counts as a match. The next heartbeat gets it, or starts another transfer.
    if (ok) peer.becomeProbe(index + 1)
    else peer.becomeProbe()
  }

  peerUnreachable(id: NodeId): void {
    const peer = this.peers.get(id)
    if (peer?.state === 'replicate') peer.becomeProbe()
    this.endQuiet()
  }

  /** Records a reply in `round`. Returns the sender's progress, or `undefined` if the reply must be ignored. */
  protected heardFrom(from: NodeId, round: number): Progress | undefined {
    const peer = this.peers.get(from)
    if (peer === undefined || round < peer.firstRound) return undefined
    peer.lastReplyMs = this.#core.nowMs
    if (round > peer.ackedRound) {
      peer.ackedRound = round
      this.#confirmReads()
    }
    return peer
  }

  protected armAnnouncement(): void {
    const { nowMs, options } = this.#core
    this.#announceDueMs = Math.min(this.#announceDueMs, nowMs + options.announceDelayMs)
    if (nowMs >= this.#announceDueMs) this.#announce()
  }

  protected renewQuorumDeadline(): void {
    const { quorum, options } = this.#core
    this.#quorumDeadlineMs = quorum.acknowledged(this.peers.lastReplyMsOf) + options.electionTimeoutMs
  }

  protected beginReadRound(): void {
    if (this.isReady && this.reads.needsRound) this.beginRound(true)
  }

  protected beginRound(isForReads = false): void {
    this.armHeartbeat()
    this.sendRound(isForReads)
    this.lease?.roundBegun(this.round, this.#core.nowMs)
    if (this.isReady) this.reads.roundBegun(this.round)
    this.#confirmReads()
  }

  protected armHeartbeat(): void {
    this.#heartbeatDueMs = nextBeatMs(this.#core.nowMs, this.heartbeatIntervalMs())
  }

  protected heartbeatIntervalMs(): number {
    return this.#core.options.heartbeatMs
  }

  /** Ends the slower heartbeats of an idle group, so that a lost message is resent promptly. */
  protected endQuiet(): void {
    const { nowMs, options } = this.#core
    this.#heartbeatDueMs = Math.min(this.#heartbeatDueMs, nextBeatMs(nowMs, options.heartbeatMs))
  }

  /** A quorum that answers a round proves that no newer leader existed when the round began. */
  #confirmReads(): void {
    if (!this.reads.isConfirming && this.lease === undefined) return
    const round = Math.min(this.#core.quorum.acknowledged(this.peers.ackedRoundOf), this.round)
    this.lease?.roundConfirmed(round)
    if (!this.reads.isConfirming) return
    this.reads.roundConfirmed(round)
    this.beginReadRound()
  }

  #announce(): void {
    this.#announceDueMs = Number.POSITIVE_INFINITY
    this.announceCommit()
  }
}
