import { assert } from '../../core/base/assert.ts'
import type { Random } from '../../core/contracts/world.ts'
import { ConfigurationHistory } from './configuration-history.ts'
import { isBehind } from './log-position.ts'
import { RaftLog } from './log.ts'
import { Quorum } from './quorum.ts'
import type {
  Entry,
  HardState,
  LogPosition,
  NodeId,
  RaftOptions,
  RestoredState,
  SnapshotMeta,
} from './types.ts'
import { MemberCore } from './member-core.ts'

/**
 * The state that a Raft node has in every role: term, vote, log, commit index and election timer. It enforces the
 * invariants: terms only grow, a term's vote never changes, committed entries are never lost, and no message leaves
 * before its term and vote are durable.
 */
export class Core extends MemberCore {
  readonly log: RaftLog
  /** The quorum of the configuration in effect, which is the newest in the log. */
  quorum: Quorum
  readonly #random: Random
  #term: number
  #vote: NodeId
  #commitIndex: number
  #isVoter = false
  #mayStillVote = false
  #leaderContactMs: number
  /** The latest heartbeat round from this term's leader, or 0. */
  #heardRound = 0
  /** True if the leader's process has exited, and no election has begun since. */
  #hasLeaderGone = false
  #lastAck = { term: 0, round: 0, matchIndex: 0 }
  #electionTimeoutMs = 0
  #electionDeadlineMs: number

  constructor(options: RaftOptions, restored: RestoredState, random: Random, nowMs: number) {
    const { hardState, snapshot } = restored
    const log = RaftLog.restore(restored)
    const term = Math.max(hardState.term, snapshot?.term ?? 0)
    assert(term >= log.lastTerm, 'the term is not behind the log', { term, lastTerm: log.lastTerm })
    const configurations = ConfigurationHistory.restore(restored)
    super(options, restored, { term, lastIndex: log.lastIndex, configurations, nowMs })
    this.#random = random
    this.#term = term
    // A received snapshot may reach the disk before its term does. This node then sent nothing in that term.
    this.isHardStateDirty = term > hardState.term
    this.#vote = this.isHardStateDirty ? 0 : hardState.vote
    this.log = log
    this.quorum = new Quorum(this.configuration)
    this.#commitIndex = snapshot?.index ?? 0
    this.#electionDeadlineMs = nowMs
    this.#updateVoterStatus()
    // With lease reads, a leader may still rely on what this node answered just before it restarted.
    const usesLeases = options.leaseDriftMax > 0
    this.#leaderContactMs = usesLeases ? nowMs : Number.NEGATIVE_INFINITY
    // A lone voter has nobody to wait for.
    if (!this.isOnlyVoter || usesLeases) this.restartElectionTimer()
    if (RaftLog.isReplaced(restored)) this.persist([], restored.snapshot)
  }

  /** Whether this node votes in the configuration in effect. */
  get isVoter(): boolean {
    return this.#isVoter
  }

  /**
   * Whether this node may run for leader:
   * - A removed node still may while its removal is uncommitted, as it may be the only electable one (thesis 4.2.2).
   * - An ineligible node may only if it is the sole voter.
   * - A node whose log is short of its voting floor may not. It could win under an old configuration, and lose
   *   commits.
   */
  get mayCampaign(): boolean {
    return this.#mayStillVote && (this.isEligible || this.isOnlyVoter) && this.#hasReachedFloor
  }

  /** Whether a log that ends at `position` is as up-to-date as this node's, and its discarded one (paper 5.4.1). */
  isUpToDate(position: LogPosition): boolean {
    const { lastIndex, lastTerm } = this.log
    return (
      !isBehind(position.index, position.term, { index: lastIndex, term: lastTerm }) &&
      !isBehind(position.index, position.term, this.votingFloor)
    )
  }

  get #hasReachedFloor(): boolean {
    return !isBehind(this.log.lastIndex, this.log.lastTerm, this.votingFloor)
  }

  get term(): number {
    return this.#term
  }

  get vote(): NodeId {
    return this.#vote
  }

  protected get lastTerm(): number {
    return this.log.lastTerm
  }

  get commitIndex(): number {
    return this.#commitIndex
  }

  get electionDeadlineMs(): number {
    return this.#electionDeadlineMs
  }

  /**
   * Whether a leader seems alive, so that this node ignores vote requests (thesis section 4.2.3). With lease reads,
   * this is a promise to that leader, which outlasts a new term and a restart (section 6.4.1).
   */
  get isInTouchWithLeader(): boolean {
    if (this.role === 'leader') return true
    if (this.leader === 0 && this.options.leaseDriftMax === 0) return false
    return this.nowMs - this.#leaderContactMs < this.options.electionTimeoutMs
  }

  /** Starts a write of `entries`, and of the term and vote if they changed. Returns its sequence number. */
  persist(entries: readonly Entry[], snapshot?: SnapshotMeta): number {
    const sequence = this.durability.begin(this.log.lastIndex, this.isHardStateDirty)
    this.emit({
      type: 'persist',
      sequence,
      entries,
      ...(this.isHardStateDirty && { hardState: this.hardState }),
      ...(snapshot !== undefined && { snapshot }),
    })
    this.isHardStateDirty = false
    return sequence
  }

  get hardState(): HardState {
    return { term: this.#term, vote: this.#vote }
  }

  /** Follows `leader` (0 if unknown) in `term`, which is the current term or a later one. */
  becomeFollower(term: number, leader: NodeId): void {
    assert(term >= this.#term, 'the term only grows', { term, before: this.#term })
    if (term > this.#term) {
      this.#term = term
      this.#vote = 0
      this.#heardRound = 0
      this.isHardStateDirty = true
    }
    if (this.role === 'leader') this.restartElectionTimer()
    this.setRole('follower', leader)
  }

  becomePreCandidate(): void {
    assert(this.role !== 'leader', 'a leader does not campaign')
    this.setRole('pre-candidate', 0)
    this.restartElectionTimer()
  }

  /** Enters the next term and votes for itself (paper section 5.2). */
  becomeCandidate(): void {
    assert(this.role !== 'leader' && this.mayCampaign, 'a voter that does not lead campaigns', {
      role: this.role,
    })
    this.setRole('candidate', 0)
    this.#hasLeaderGone = false
    this.#heardRound = 0
    this.#term++
    this.#vote = this.options.id
    this.isHardStateDirty = true
    this.restartElectionTimer()
  }

  becomeLeader(): void {
    assert(this.role === 'candidate', 'only a candidate becomes leader', { role: this.role })
    this.setRole('leader', this.options.id)
  }

  /** Leads without an election, for protocols in which another group appoints the leader. It still votes for itself. */
  becomeAppointedLeader(): void {
    this.voteFor(this.options.id)
    this.setRole('leader', this.options.id)
  }

  /** Votes for `candidate` in this term. */
  voteFor(candidate: NodeId): void {
    assert(this.#vote === 0 || this.#vote === candidate, 'one vote a term', { vote: this.#vote, candidate })
    if (this.#vote === candidate) return
    this.#vote = candidate
    this.isHardStateDirty = true
  }

  get heardRound(): number {
    return this.#heardRound
  }

  /** Records a message from this term's leader, sent in its heartbeat `round`. */
  heardFromLeader(leader: NodeId, round: number): void {
    assert(this.role !== 'leader', 'one leader a term (paper section 5.2)', { term: this.#term, leader })
    assert(this.leader === 0 || this.leader === leader, 'one leader a term (paper section 5.2)', {
      term: this.#term,
      known: this.leader,
      leader,
    })
    if (this.role !== 'follower' || this.leader !== leader) this.becomeFollower(this.#term, leader)
    if (this.#hasLeaderGone) {
      this.#hasLeaderGone = false
      this.restartElectionTimer()
    }
    this.#heardRound = Math.max(this.#heardRound, round)
    this.#leaderContactMs = this.nowMs
    this.#electionDeadlineMs = this.nowMs + this.#electionTimeoutMs
  }

  /** Records an acknowledgement, and returns whether it equals the previous one. */
  repeatsAnswer(round: number, matchIndex: number): boolean {
    const last = this.#lastAck
    this.#lastAck = { term: this.#term, round, matchIndex }
    return last.term === this.#term && last.round === round && last.matchIndex === matchIndex
  }

  /**
   * Called when a peer's process has exited. If it was the leader, an election may start at once. With lease reads,
   * followers still wait out their promise, since the report may be wrong.
   */
  leaderGone(peer: NodeId): void {
    if (this.role !== 'follower' || this.leader !== peer || this.options.leaseDriftMax > 0) return
    this.setRole('follower', 0)
    this.#hasLeaderGone = true
    this.restartElectionTimer()
  }

  /**
   * Called when a peer becomes reachable. Without a leader, this node then campaigns early. Two to four heartbeats
   * give a live leader time to speak first, and pre-vote protects one that it cannot hear (thesis section 9.6). It
   * does not apply during an election, or with lease reads, where a vote would break a promise made before a restart.
   */
  peerReachable(): void {
    const { heartbeatMs, leaseDriftMax } = this.options
    if (this.leader !== 0 || this.role === 'candidate' || leaseDriftMax > 0) return
    const soonMs = this.nowMs + heartbeatMs * 2 * (1 + this.#random.float())
    this.#electionDeadlineMs = Math.min(this.#electionDeadlineMs, soonMs)
  }

  /** Delays this node's own campaign by two heartbeats after granting a pre-vote, to avoid a split vote. */
  letCampaign(): void {
    this.#electionDeadlineMs = Math.max(this.#electionDeadlineMs, this.nowMs + 2 * this.options.heartbeatMs)
  }

  /** Campaigns sooner, because the leader has exited and the first candidate's log is too far behind to win. */
  campaignInstead(): void {
    if (!this.#hasLeaderGone || this.role !== 'follower') return
    // In a larger group, several nodes may do this, and must not all campaign at once.
    const isOnlyChoice = this.configuration.voters.length <= 3
    this.#electionDeadlineMs = isOnlyChoice ? this.nowMs : (this.nowMs + this.#electionDeadlineMs) / 2
  }

  /** Draws a new random timeout, so that candidates do not keep colliding (paper section 5.2). */
  restartElectionTimer(): void {
    this.#electionTimeoutMs = this.#drawElectionTimeout()
    this.#electionDeadlineMs = this.nowMs + this.#electionTimeoutMs
  }

  /** After the leader has exited, the timeout is just long enough for the others to notice, and for one to go first. */
  #drawElectionTimeout(): number {
    const { electionTimeoutMs, heartbeatMs } = this.options
    if (this.#hasLeaderGone) return heartbeatMs * (0.5 + 1.5 * this.#random.float())
    return electionTimeoutMs * (1 + this.#random.float() / 2)
  }

  /** Commits the entries up to `index`, and emits them to be applied. */
  commitTo(index: number): void {
    if (index <= this.#commitIndex) return
    assert(index <= this.log.lastIndex, 'commits what it has', { index, lastIndex: this.log.lastIndex })
    const entries = this.log.entries(this.#commitIndex + 1, index, Number.POSITIVE_INFINITY)
    const before = this.#commitIndex
    this.#commitIndex = index
    if (before < this.configurationIndex) this.#updateVoterStatus()
    this.emit({ type: 'apply', entries })
  }

  /** Appends a leader's own entries. */
  append(entries: readonly Entry[]): void {
    this.log.append(entries)
    if (this.configurations.appended(entries)) this.#configurationChanged()
    this.persist(entries)
  }

  /** Appends a leader's entries after the last matching one, removing any that conflict (paper section 5.3). */
  overwrite(entries: readonly Entry[]): void {
    const first = entries[0] as Entry
    assert(first.index > this.#commitIndex, 'committed entries are never overwritten (paper section 5.4)', {
      index: first.index,
      commitIndex: this.#commitIndex,
    })
    let hasChanged = false
    if (first.index <= this.log.lastIndex) {
      this.log.truncateFrom(first.index)
      this.durability.truncated(first.index)
      hasChanged = this.configurations.truncatedFrom(first.index)
    }
    this.log.append(entries)
    if (this.configurations.appended(entries) || hasChanged) this.#configurationChanged()
    this.persist(entries)
  }

  /**
   * Continues from a durable snapshot that has replaced the applied state. A log that has the snapshot's last entry
   * is kept, since its later entries may have been acknowledged. Any other log is discarded (paper section 7).
   */
  installSnapshot(snapshot: SnapshotMeta): void {
    assert(snapshot.index > this.#commitIndex, 'a snapshot never goes back', {
      snapshot,
      commit: this.#commitIndex,
    })
    this.#commitIndex = snapshot.index
    this.applied(snapshot.index)
    if (this.log.term(snapshot.index) === snapshot.term) {
      this.#updateVoterStatus()
      return
    }
    this.log.reset(snapshot.index, snapshot.term)
    this.durability.replaced(snapshot.index)
    this.configurations.reset(snapshot)
    this.#configurationChanged()
    this.persist([], snapshot)
  }

  override setEligible(isEligible: boolean): void {
    super.setEligible(isEligible)
    // Its election deadline may have passed long ago, and it should not campaign at once.
    if (isEligible) this.restartElectionTimer()
    this.#dropCandidacy()
  }

  #configurationChanged(): void {
    const { configuration, index } = this.configurations.newest
    this.quorum = new Quorum(configuration)
    this.#updateVoterStatus()
    this.emit({ type: 'configurationChanged', configuration, index })
    this.#dropCandidacy()
  }

  #updateVoterStatus(): void {
    this.#isVoter = this.quorum.has(this.options.id)
    this.#mayStillVote = this.configurations.mayStillVote(this.options.id, this.#commitIndex)
  }

  #dropCandidacy(): void {
    const isCandidate = this.role === 'pre-candidate' || this.role === 'candidate'
    if (isCandidate && !this.mayCampaign) this.becomeFollower(this.#term, 0)
  }
}
