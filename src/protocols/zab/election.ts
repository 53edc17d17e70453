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

/** Members whose ballots are kept. More are ignored until some have expired. */
const maxBallots = 1024

/**
 * Phase 0, after ZooKeeper's fast leader election: members without a leader tell each other their votes, and move them to the best candidate by epoch, zxid and id.
 * The result is only a hint. Discovery keeps the group safe whoever wins, so nothing here is written to disk.
 *
 * Ballots expire instead of carrying a round, and nobody votes for a candidate that it cannot hear. A candidate must hear a quorum, and it rests if it does not win.
 * So a member with the best history and a bad link cannot block the others.
 */
export class Election {
  readonly #core: ZabCore
  readonly #random: Random
  readonly #ballots = new Map<NodeId, Ballot>()
  #vote: NodeId = 0
  #notifyAtMs: number
  /** While it stands: when it gives up. */
  #withdrawAtMs = Number.POSITIVE_INFINITY
  #restsUntilMs = Number.NEGATIVE_INFINITY
  /** While a quorum votes for it: when it stops waiting for a better candidate. */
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
      this.#restsUntilMs = nowMs + options.electionTimeoutMs * (0.5 + this.#random.float() / 2)
    if (this.#reconsider() || nowMs >= this.#notifyAtMs) this.#notifyAll()
  }

  /** Of a member that has no leader either. */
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

  /** Other members only answer: they may be voters in a configuration that they have not seen yet. */
  get #isLooking(): boolean {
    return this.#core.isVoter || this.#core.mayCampaign
  }

  /** Returns whether the vote has changed. */
  #reconsider(): boolean {
    const { id, nowMs, options, configuration } = this.#core
    this.#expire()
    const before = this.#vote
    this.#vote = this.#bestCandidate()
    const never = Number.POSITIVE_INFINITY
    const stands = this.#vote === id
    this.#withdrawAtMs = stands ? Math.min(this.#withdrawAtMs, nowMs + options.electionTimeoutMs) : never
    const supports = (voter: NodeId): boolean => voter === id || this.#ballots.get(voter)?.vote === id
    if (stands && this.#core.isQuorum(supports)) {
      const waitMs = votersOf(configuration).every(supports) ? 0 : options.heartbeatMs / 2
      this.#winsAtMs = Math.min(this.#winsAtMs, nowMs + waitMs)
    } else this.#winsAtMs = never
    return this.#vote !== before
  }

  #bestCandidate(): NodeId {
    const core = this.#core
    const own = core.asCandidate
    const mayStand =
      core.mayCampaign &&
      core.nowMs >= this.#restsUntilMs &&
      core.isQuorum((voter) => voter === core.id || this.#ballots.has(voter))
    let best = mayStand ? own : undefined
    for (const ballot of this.#ballots.values()) {
      if (ballot.vote !== ballot.id || isOlder(ballot, own)) continue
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
