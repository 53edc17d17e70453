import type { NodeId } from '../raft/types.ts'
import { ballotAbove } from './ballot.ts'
import type { Member } from './member.ts'
import type { MessageOf } from './messages.ts'
import type { ElectionTimer } from './election-timer.ts'
import { PhaseOne, type Recovered, requestOf } from './phase-one.ts'

/** A Multi-Paxos member's bid for leadership: a pre-vote (the canvass), then phase 1 with a new highest ballot. */
export class Campaign {
  readonly #member: Member
  readonly #electionTimer: ElectionTimer
  readonly #supporters = new Map<NodeId, boolean>()
  #ballotSeen = 0
  /** Absent during the canvass. */
  #phaseOne: PhaseOne | undefined
  #resendMs = Number.POSITIVE_INFINITY

  constructor(member: Member, electionTimer: ElectionTimer) {
    this.#member = member
    this.#electionTimer = electionTimer
  }

  get hasBallot(): boolean {
    return this.#phaseOne !== undefined
  }

  get nextDeadlineMs(): number {
    if (!this.#member.mayCampaign) return Number.POSITIVE_INFINITY
    return Math.min(this.#electionTimer.deadlineMs, this.#resendMs)
  }

  tick(): void {
    const { mayCampaign, nowMs } = this.#member
    if (!mayCampaign) return
    if (nowMs >= this.#electionTimer.deadlineMs) this.canvass()
    else if (nowMs >= this.#resendMs) this.#sendPrepares()
  }

  canvass(): void {
    const member = this.#member
    this.#end()
    member.become('candidate')
    this.#electionTimer.restart()
    const request = requestOf(member)
    for (const voter of member.configuration.voters) {
      if (voter !== member.id) member.tell(voter, { kind: 'canvass', ...request })
    }
    this.supported(member.id, member.term)
  }

  /** Counts a supporter of the canvass. `ballot` is the highest that it has promised. */
  supported(from: NodeId, ballot: number): void {
    if (this.#member.role !== 'candidate' || this.#phaseOne !== undefined) return
    this.#ballotSeen = Math.max(this.#ballotSeen, ballot)
    this.#supporters.set(from, true)
    if (this.#member.quorum.voteOutcome(this.#supporters) === 'won') this.beginBallot()
  }

  beginBallot(): void {
    const member = this.#member
    member.promise(ballotAbove(Math.max(this.#ballotSeen, member.term), member.id))
    member.become('candidate')
    this.#electionTimer.awaitBallot()
    this.#phaseOne = new PhaseOne(member)
    this.#sendPrepares()
  }

  promised(from: NodeId, ballot: number, page: MessageOf<'promise'>): void {
    if (this.#phaseOne?.ballot !== ballot) return
    if (!this.#phaseOne.promised(from, page)) return
    this.#electionTimer.awaitBallot()
    if (page.first + page.votes.length <= page.last) this.#electionTimer.turnedPage(this.#member.id)
  }

  /** Called after each event. Ends a campaign that is lost or won, and returns what a winning phase 1 recovered. */
  conclude(): Recovered | undefined {
    const member = this.#member
    if (member.role === 'candidate' && !member.mayCampaign) member.become('follower')
    const isRunning = member.role === 'candidate'
    const recovered = isRunning && this.#phaseOne?.isComplete === true ? this.#phaseOne.recover() : undefined
    if (!isRunning || recovered !== undefined) this.#end()
    return recovered
  }

  #sendPrepares(): void {
    this.#resendMs = this.#member.nowMs + 2 * this.#member.options.heartbeatMs
    this.#phaseOne?.prepare()
  }

  #end(): void {
    if (this.#supporters.size > 0) this.#supporters.clear()
    this.#phaseOne = undefined
    this.#resendMs = Number.POSITIVE_INFINITY
  }
}
