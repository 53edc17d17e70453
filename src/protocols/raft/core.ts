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
 * What every role has: term, vote, log, commit index, the time, and the effects gathered in this step. It keeps the rules that hold in
 * every role: terms only grow, the vote of a term never changes, what is committed is never given up, and nothing is sent before the term
 * and vote that it speaks for are durable.
 */
export class Core extends MemberCore {
  readonly log: RaftLog
  /** Of the configuration in use: the newest in the log. */
  quorum: Quorum
  readonly #random: Random
  #term: number
  #vote: NodeId
  #commitIndex: number
  #isVoter = false
  #mayStillVote = false
  #leaderContactMs: number
  /** The newest round of this term's leader that was heard of; 0 for none. */
  #heardRound = 0
  /** The leader's process is known to have ended, and no candidate has been heard of since. */
  #hasLeaderGone = false
  #answered = { term: 0, round: 0, matchIndex: 0 }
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
    // A received snapshot may reach the disk before the term in which it came. Nothing was said in that term, and no vote given.
    this.isHardStateDirty = term > hardState.term
    this.#vote = this.isHardStateDirty ? 0 : hardState.vote
    this.log = log
    this.quorum = new Quorum(this.configuration)
    this.#commitIndex = snapshot?.index ?? 0
    this.#electionDeadlineMs = nowMs
    this.#noteOwnPart()
    // Where leases are in use a leader may count on what this node answered just before it stopped.
    const usesLeases = options.leaseDriftMax > 0
    this.#leaderContactMs = usesLeases ? nowMs : Number.NEGATIVE_INFINITY
    // A lone voter has nobody to wait for.
    if (!this.isOnlyVoter || usesLeases) this.restartElectionTimer()
    if (RaftLog.isReplaced(restored)) this.persist([], restored.snapshot)
  }

  /** Of the configuration in use. */
  get isVoter(): boolean {
    return this.#isVoter
  }

  /**
   * Also one that the newest configuration leaves out campaigns while that is not known to be committed: it may have entries without which nobody else can be
   * elected (thesis section 4.2.2). One that should not lead does so only where nobody else ever could. One whose log has not reached its voting floor does not:
   * the part that it has may hold an old configuration, by which it would win without what has been committed since.
   */
  get mayCampaign(): boolean {
    return this.#mayStillVote && (this.isEligible || this.isOnlyVoter) && this.#hasReachedFloor
  }

  /** Whether a log that ends at `position` is at least as up-to-date as this node's own, and as the one that it gave up (paper section 5.4.1). */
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
   * A leader lives, as far as this node knows: then it disturbs nobody with votes (thesis section 4.2.3). Where leases are in use it is a promise to the
   * leader that was heard, which neither a later term nor a restart ends (section 6.4.1).
   */
  get isInTouchWithLeader(): boolean {
    if (this.role === 'leader') return true
    if (this.leader === 0 && this.options.leaseDriftMax === 0) return false
    return this.nowMs - this.#leaderContactMs < this.options.electionTimeoutMs
  }

  /** Starts a write of `entries` (and of term and vote, if they changed). Returns its sequence. */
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

  /** For a protocol that keeps a hard state of its own: the next write has it, and no message leaves before. */
  protected hardStateChanged(): void {
    this.isHardStateDirty = true
  }

  /** Follows `leader` (0: unknown) in `term`, which is this node's or a later one. */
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

  /** For protocols in which another group says who leads. Its vote for itself is on its disk before it says anything. */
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

  /** A message of this term's leader came, sent in its `round`. */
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

  /** Notes an acknowledgement, and returns whether the leader was sent the same just before. */
  repeatsAnswer(round: number, matchIndex: number): boolean {
    const last = this.#answered
    this.#answered = { term: this.#term, round, matchIndex }
    return last.term === this.#term && last.round === round && last.matchIndex === matchIndex
  }

  /**
   * The process of `peer` has ended. If it led, its followers are free to choose another at once. Where leases are in use they keep their promise to it: what
   * answers for its machine may be mistaken.
   */
  leaderGone(peer: NodeId): void {
    if (this.role !== 'follower' || this.leader !== peer || this.options.leaseDriftMax > 0) return
    this.setRole('follower', 0)
    this.#hasLeaderGone = true
    this.restartElectionTimer()
  }

  /**
   * Who knows of no leader need not wait out the election timeout once another member is there to be asked. Two heartbeats are time for a leader that lives to speak
   * first, and pre-vote keeps this node from disturbing one that it cannot hear (thesis section 9.6). Not where leases are on: a vote of its own, too, would break
   * the promise to a leader that was heard before a restart. Nor during an election.
   */
  peerReachable(): void {
    const { heartbeatMs, leaseDriftMax } = this.options
    if (this.leader !== 0 || this.role === 'candidate' || leaseDriftMax > 0) return
    const soonMs = this.nowMs + heartbeatMs * 2 * (1 + this.#random.float())
    this.#electionDeadlineMs = Math.min(this.#electionDeadlineMs, soonMs)
  }

  /** Another may campaign, and is given two heartbeats for it: a question of this node that crossed its campaign would split the votes. */
  letCampaign(): void {
    this.#electionDeadlineMs = Math.max(this.#electionDeadlineMs, this.nowMs + 2 * this.options.heartbeatMs)
  }

  /** The leader's process has ended, and the first to ask cannot win: its log is behind. Waiting longer gains nothing. */
  campaignInstead(): void {
    if (!this.#hasLeaderGone || this.role !== 'follower') return
    // In a larger group several may think so, and must not campaign at the same moment.
    const isOnlyChoice = this.configuration.voters.length <= 3
    this.#electionDeadlineMs = isOnlyChoice ? this.nowMs : (this.nowMs + this.#electionDeadlineMs) / 2
  }

  /** Draws a new timeout, so that candidates that collided once do not go on to collide (paper section 5.2). */
  restartElectionTimer(): void {
    this.#electionTimeoutMs = this.#drawElectionTimeout()
    this.#electionDeadlineMs = this.nowMs + this.#electionTimeoutMs
  }

  /** Shorter after the leader's process has ended: long enough for the others to have noticed it too, and for one to be the first to ask. */
  #drawElectionTimeout(): number {
    const { electionTimeoutMs, heartbeatMs } = this.options
    if (this.#hasLeaderGone) return heartbeatMs * (0.5 + 1.5 * this.#random.float())
    return electionTimeoutMs * (1 + this.#random.float() / 2)
  }

  /** Hands the entries up to `index` to the model. */
  commitTo(index: number): void {
    if (index <= this.#commitIndex) return
    assert(index <= this.log.lastIndex, 'commits what it has', { index, lastIndex: this.log.lastIndex })
    const entries = this.log.entries(this.#commitIndex + 1, index, Number.POSITIVE_INFINITY)
    const before = this.#commitIndex
    this.#commitIndex = index
    if (before < this.configurationIndex) this.#noteOwnPart()
    this.emit({ type: 'apply', entries })
  }

  /** A leader's own entries, at the end of its log. */
  append(entries: readonly Entry[]): void {
    this.log.append(entries)
    if (this.configurations.appended(entries)) this.#configurationChanged()
    this.persist(entries)
  }

  /** Takes entries of a leader, after the one at which the logs agree; removes those of its own that differ (paper section 5.3). */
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
   * The model stands at `snapshot`, which is durable. Where the log already has the snapshot's last entry it is kept, for what follows may
   * have been acknowledged; otherwise nothing in it is of worth, and it starts anew (paper section 7).
   */
  installSnapshot(snapshot: SnapshotMeta): void {
    assert(snapshot.index > this.#commitIndex, 'a snapshot never goes back', {
      snapshot,
      commit: this.#commitIndex,
    })
    this.#commitIndex = snapshot.index
    this.applied(snapshot.index)
    if (this.log.term(snapshot.index) === snapshot.term) {
      this.#noteOwnPart()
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
    // Its election time may be long over: it does not storm in.
    if (isEligible) this.restartElectionTimer()
    this.#dropCandidacy()
  }

  #configurationChanged(): void {
    const { configuration, index } = this.configurations.newest
    this.quorum = new Quorum(configuration)
    this.#noteOwnPart()
    this.emit({ type: 'configurationChanged', configuration, index })
    this.#dropCandidacy()
  }

  #noteOwnPart(): void {
    this.#isVoter = this.quorum.has(this.options.id)
    this.#mayStillVote = this.configurations.mayStillVote(this.options.id, this.#commitIndex)
  }

  #dropCandidacy(): void {
    const isCandidate = this.role === 'pre-candidate' || this.role === 'candidate'
    if (isCandidate && !this.mayCampaign) this.becomeFollower(this.#term, 0)
  }
}
