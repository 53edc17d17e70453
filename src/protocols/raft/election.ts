import { votersOf } from './configuration.ts'
import type { Core } from './core.ts'
import type { Message, NodeId } from './types.ts'

type RequestVote = Extract<Message, { type: 'requestVote' }>
type RequestVoteReply = Extract<Message, { type: 'requestVoteReply' }>

/**
 * Raft's pre-vote and vote, as candidate and as voter (paper sections 5.2 and 5.4.1; thesis sections 3.10, 4.2.3 and
 * 9.6). Winning sets the core's role to `leader`, and `Raft` then starts the leadership.
 */
export class Election {
  readonly #core: Core
  readonly #votes = new Map<NodeId, boolean>()
  /** When this node last started a pre-vote. */
  #preVoteStartedMs = Number.NEGATIVE_INFINITY
  /** The sequence number of the write that makes this candidate's own vote durable. */
  #ownVoteSequence = 0

  constructor(core: Core) {
    this.#core = core
  }

  /** Starts a pre-vote once the election timeout has passed. */
  tick(): void {
    const core = this.#core
    if (core.role === 'leader' || !core.mayCampaign || core.nowMs < core.electionDeadlineMs) return
    this.#startPreVote()
  }

  /** Campaigns at once, without a pre-vote, because the leader is handing over. */
  handleTimeoutNow(): void {
    const core = this.#core
    if (core.role === 'follower' && core.isVoter && core.mayCampaign) this.#campaign(true)
  }

  /** Handles a vote request of the current term, or a pre-vote request of any later one. */
  handleRequest(message: RequestVote): void {
    const core = this.#core
    const isUpToDate = core.isUpToDate({ index: message.lastLogIndex, term: message.lastLogTerm })
    const granted = this.#mayVoteFor(message) && isUpToDate
    if (message.preVote) {
      // A pre-vote changes neither the term nor the vote.
      if (granted) core.letCampaign()
      else if (!isUpToDate) core.campaignInstead()
      const term = granted ? message.term : core.term
      core.sendInTerm(term, message.from, { type: 'requestVoteReply', preVote: true, granted })
      return
    }
    if (granted) {
      core.voteFor(message.from)
      core.restartElectionTimer()
    }
    core.send(message.from, { type: 'requestVoteReply', preVote: false, granted })
  }

  handleReply(message: RequestVoteReply): void {
    const core = this.#core
    if (core.role !== (message.preVote ? 'pre-candidate' : 'candidate')) return
    const term = message.preVote && message.granted ? core.term + 1 : core.term
    // A refused pre-vote may carry an earlier term, but still counts as a refusal.
    const isRefusal = message.preVote && !message.granted
    if (message.term !== term && !isRefusal) return
    this.#countVote(message.from, message.granted)
  }

  /** Counts the candidate's own vote once it is on disk. Before that, a crash could let it vote twice in this term. */
  persisted(): void {
    const core = this.#core
    if (core.role !== 'candidate' || this.#votes.has(core.id)) return
    if (core.durability.durableSequence >= this.#ownVoteSequence) this.#countVote(core.id, true)
  }

  #startPreVote(): void {
    this.#core.becomePreCandidate()
    this.#preVoteStartedMs = this.#core.nowMs
    this.#votes.clear()
    this.#requestVotes(true, false)
    this.#countVote(this.#core.id, true)
  }

  #campaign(isTransfer: boolean): void {
    this.#core.becomeCandidate()
    this.#votes.clear()
    this.#ownVoteSequence = this.#core.persist([])
    this.#requestVotes(false, isTransfer)
  }

  #requestVotes(preVote: boolean, transfer: boolean): void {
    const core = this.#core
    const term = preVote ? core.term + 1 : core.term
    const body = {
      type: 'requestVote' as const,
      preVote,
      transfer,
      lastLogIndex: core.log.lastIndex,
      lastLogTerm: core.log.lastTerm,
    }
    for (const voter of votersOf(core.configuration))
      if (voter !== core.id) core.sendInTerm(term, voter, body)
  }

  #countVote(voter: NodeId, granted: boolean): void {
    const core = this.#core
    this.#votes.set(voter, granted)
    const outcome = core.quorum.voteOutcome(this.#votes)
    if (outcome === 'lost') core.becomeFollower(core.term, 0)
    if (outcome !== 'won') return
    if (core.role === 'pre-candidate') this.#campaign(false)
    else core.becomeLeader()
  }

  // Breaks the tie between simultaneous pre-candidates with equal logs, which could otherwise split the vote: the
  // lower ID wins. A pre-candidate that started earlier does not block others, since it may never win.
  #goesFirst({ from, lastLogIndex, lastLogTerm }: RequestVote): boolean {
    const { id, role, log, nowMs, options } = this.#core
    const isPreVoting = role === 'pre-candidate' && nowMs - this.#preVoteStartedMs < options.heartbeatMs
    return isPreVoting && id < from && lastLogIndex === log.lastIndex && lastLogTerm === log.lastTerm
  }

  #mayVoteFor(message: RequestVote): boolean {
    const core = this.#core
    if (!message.transfer && core.isInTouchWithLeader) return false
    if (message.preVote && message.term > core.term) return !this.#goesFirst(message)
    return core.vote === message.from || (core.vote === 0 && core.leader === 0)
  }
}
