import type { Random } from '../../core/contracts/world.ts'
import type { NodeId } from '../raft/types.ts'
import type { Member } from './member.ts'

/** Decides when a Paxos member stops waiting for a leader. Safety never depends on these timeouts (section 2.4). */
export class ElectionTimer {
  readonly #member: Member
  readonly #random: Random
  #heardMs = Number.NEGATIVE_INFINITY
  #timeoutMs = 0
  #deadlineMs: number
  /** True if the leader's process has exited, and no ballot has begun since. */
  #hasLeaderGone = false
  /** The proposer whose phase 1 last needed another page of votes from this member, and when. */
  #paging = { proposer: 0, atMs: Number.NEGATIVE_INFINITY }

  constructor(member: Member, random: Random) {
    this.#member = member
    this.#random = random
    this.restart()
    // A lone voter has nobody to wait for.
    this.#deadlineMs = member.nowMs + (member.isOnlyVoter ? 0 : this.#timeoutMs)
  }

  get deadlineMs(): number {
    return this.#deadlineMs
  }

  get isInTouchWithLeader(): boolean {
    const { role, leader, nowMs, options } = this.#member
    return role === 'leader' || (leader !== 0 && nowMs - this.#heardMs < options.electionTimeoutMs)
  }

  /** Draws a new random timeout, so that two proposers do not keep duelling. */
  restart(): void {
    const { nowMs, options } = this.#member
    const share = this.#random.float()
    this.#timeoutMs = this.#hasLeaderGone
      ? options.heartbeatMs * (0.5 + 1.5 * share)
      : options.electionTimeoutMs * (1 + share / 2)
    this.#deadlineMs = nowMs + this.#timeoutMs
  }

  /** Grants a full timeout to a phase 1 that has begun, here or elsewhere. */
  awaitBallot(): void {
    this.#hasLeaderGone = false
    this.restart()
  }

  /** Records that a promise of several pages is in progress. */
  turnedPage(proposer: NodeId): void {
    this.#paging = { proposer, atMs: this.#member.nowMs }
  }

  /** Whether another candidate's long phase 1 is in progress. Members that have timed out must not disrupt it. */
  isPagingForAnother(candidate: NodeId): boolean {
    const { nowMs, options } = this.#member
    const { proposer, atMs } = this.#paging
    return proposer !== candidate && nowMs - atMs < options.electionTimeoutMs
  }

  heardFromLeader(): void {
    if (this.#hasLeaderGone) this.awaitBallot()
    this.#heardMs = this.#member.nowMs
    this.#deadlineMs = this.#heardMs + this.#timeoutMs
  }

  leaderGone(): void {
    this.#hasLeaderGone = true
    this.restart()
  }

  /** Shortens the wait to just long enough for a live leader's heartbeat. */
  shorten(): void {
    const { nowMs, options } = this.#member
    const soonMs = nowMs + options.heartbeatMs * 2 * (1 + this.#random.float())
    this.#deadlineMs = Math.min(this.#deadlineMs, soonMs)
  }

  /** Gives another member that canvasses two heartbeats to begin its ballot. */
  giveWay(): void {
    const { nowMs, options } = this.#member
    this.#deadlineMs = Math.max(this.#deadlineMs, nowMs + 2 * options.heartbeatMs)
  }
}
