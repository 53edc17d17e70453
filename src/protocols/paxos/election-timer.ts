import type { Random } from '../../core/contracts/world.ts'
import type { NodeId } from '../raft/types.ts'
import type { Member } from './member.ts'

/** When a member stops waiting for a leader. Random timeouts elect the distinguished proposer (section 2.4); safety never depends on them. */
export class ElectionTimer {
  readonly #member: Member
  readonly #random: Random
  #heardMs = Number.NEGATIVE_INFINITY
  #timeoutMs = 0
  #deadlineMs: number
  /** The leader's process has ended, and no ballot has begun since. */
  #hasLeaderGone = false
  /** Whose phase 1 last turned a page here, and when. */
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

  /** Draws a new timeout, so that proposers that duelled once do not duel again. */
  restart(): void {
    const { nowMs, options } = this.#member
    const share = this.#random.float()
    this.#timeoutMs = this.#hasLeaderGone
      ? options.heartbeatMs * (0.5 + 1.5 * share)
      : options.electionTimeoutMs * (1 + share / 2)
    this.#deadlineMs = nowMs + this.#timeoutMs
  }

  /** Phase 1 is under way, here or elsewhere. It gets a whole timeout. */
  awaitBallot(): void {
    this.#hasLeaderGone = false
    this.restart()
  }

  /** A promise of several pages is under way. */
  turnedPage(proposer: NodeId): void {
    this.#paging = { proposer, atMs: this.#member.nowMs }
  }

  /** A long phase 1 outlasts the patience of those that have nothing more to report. They must not end it. */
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

  /** Waits only long enough for a living leader to speak first. */
  shorten(): void {
    const { nowMs, options } = this.#member
    const soonMs = nowMs + options.heartbeatMs * 2 * (1 + this.#random.float())
    this.#deadlineMs = Math.min(this.#deadlineMs, soonMs)
  }

  /** Another member canvasses. It gets two heartbeats to begin its ballot. */
  giveWay(): void {
    const { nowMs, options } = this.#member
    this.#deadlineMs = Math.max(this.#deadlineMs, nowMs + 2 * options.heartbeatMs)
  }
}
