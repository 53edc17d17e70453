import type { Random } from '../../core/contracts/world.ts'
import { votersOf } from '../raft/configuration.ts'
import type { NodeId } from '../raft/types.ts'
import { type Candidate, isOlder, outranks } from './credentials.ts'
import type { Notification } from './packets.ts'
import type { ZabCore } from './zab-core.ts'

interface Ballot extends Candidate {
  readonly vote: NodeId
  readonly isLooking: boolean
  readonly heardMs: number
}

/** The most members whose ballots are kept. Others are ignored until some ballots expire. */
const maxBallots = 1024

/**
 * Zab's phase 0, after ZooKeeper's fast leader election. Members without a leader exchange votes, and move them to
 * the best candidate by epoch, zxid and ID. The result is only a hint, since discovery is safe whoever wins, so
 * nothing here is written to disk.
 *
 * Ballots expire instead of carrying a round, and nobody votes for a candidate that it cannot hear. A candidate must
 * hear a quorum, and backs off if it does not win. So the best member cannot block the others with a bad link.
 */
export class Election {
  readonly #core: ZabCore
  readonly #random: Random
  readonly #ballots = new Map<NodeId, Ballot>()
  #vote: NodeId = 0
  #notifyAtMs: number
  /** While this member is a candidate, when it withdraws. */
  #withdrawAtMs = Number.POSITIVE_INFINITY
  #backOffUntilMs = Number.NEGATIVE_INFINITY
  /** While a quorum votes for this member, when it stops waiting for a better candidate. */
  #winsAtMs = Number.POSITIVE_INFINITY

  constructor(core: ZabCore, random: Random) {
    this.#core = core
    this.#random = random
    this.#notifyAtMs = core.nowMs
  }

  get isWon(): boolean {
    return this.#core.nowMs >= this.#winsAtMs && this.#core.mayCampaign
  }

  get nextDeadlineMs(): number {
    return this.#isLooking ? Math.min(this.#notifyAtMs, this.#winsAtMs) : Number.POSITIVE_INFINITY
  }

  tick(): void {
    const { nowMs, options } = this.#core
    if (!this.#isLooking) return
    if (nowMs >= this.#withdrawAtMs)
      this.#backOffUntilMs = nowMs + options.electionTimeoutMs * (0.5 + this.#random.float() / 2)
    if (this.#reconsider() || nowMs >= this.#notifyAtMs) this.#notifyAll()
  }

  /** Records the vote of another member that has no leader. */
  receive(from: NodeId, { state, vote, currentEpoch, lastZxid }: Notification): void {
    this.#expire()
    const before = this.#ballots.get(from)
    if (before === undefined && this.#ballots.size >= maxBallots) return
    const isLooking = state === 'looking'
    this.#ballots.set(from, { id: from, currentEpoch, lastZxid, vote, isLooking, heardMs: this.#core.nowMs })
    const hasChanged = this.#reconsider()
    if (hasChanged && this.#isLooking) this.#notifyAll()
    else if (isLooking && (before === undefined || !this.#isLooking)) this.#notify(from)
  }

  peerReachable(peer: NodeId): void {
    if (this.#isLooking && this.#core.quorum.has(peer)) this.#notify(peer)
  }

  peerGone(peer: NodeId): void {
    this.#ballots.delete(peer)
    this.tick()
  }

  /** Whether this member starts exchanges. Others only reply, since they may be voters without knowing it yet. */
  get #isLooking(): boolean {
    return this.#core.isVoter || this.#core.mayCampaign
  }

  /** Recomputes this member's vote, and returns whether it changed. */
  #reconsider(): boolean {
    const { id, nowMs, options, configuration } = this.#core
    this.#expire()
    const before = this.#vote
    this.#vote = this.#bestCandidate()
    const never = Number.POSITIVE_INFINITY
    const isCandidate = this.#vote === id
    this.#withdrawAtMs = isCandidate ? Math.min(this.#withdrawAtMs, nowMs + options.electionTimeoutMs) : never
    const supports = (voter: NodeId): boolean => voter === id || this.#ballots.get(voter)?.vote === id
    if (isCandidate && this.#core.isQuorum(supports)) {
      const waitMs = votersOf(configuration).every(supports) ? 0 : options.heartbeatMs / 2
      this.#winsAtMs = Math.min(this.#winsAtMs, nowMs + waitMs)
    } else this.#winsAtMs = never
    return this.#vote !== before
  }

  #bestCandidate(): NodeId {
    const core = this.#core
    const self = core.asCandidate
    const mayRun =
      core.mayCampaign &&
      core.nowMs >= this.#backOffUntilMs &&
      core.isQuorum((voter) => voter === core.id || this.#ballots.has(voter))
    let best = mayRun ? self : undefined
    for (const ballot of this.#ballots.values()) {
      if (ballot.vote !== ballot.id || isOlder(ballot, self)) continue
      if (best === undefined || outranks(ballot, best)) best = ballot
    }
    return best?.id ?? 0
  }

  #expire(): void {
    const { nowMs, options } = this.#core
    const lifeMs = Math.max(options.electionTimeoutMs / 2, 2 * options.heartbeatMs)
    for (const { id, heardMs } of this.#ballots.values())
      if (nowMs - heardMs > lifeMs) this.#ballots.delete(id)
  }

  #notifyAll(): void {
    const { id, nowMs, options, configuration } = this.#core
    this.#notifyAtMs = nowMs + options.heartbeatMs
    const peers = new Set(votersOf(configuration))
    for (const ballot of this.#ballots.values()) if (ballot.isLooking) peers.add(ballot.id)
    for (const peer of peers) if (peer !== id) this.#notify(peer)
  }

  #notify(peer: NodeId): void {
    this.#core.notify(peer, this.#isLooking ? 'looking' : 'observing', this.#vote)
  }
}
