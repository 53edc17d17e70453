import { nextBeatMs } from '../machine.ts'
import type { NodeId } from '../raft/types.ts'
import { Broadcast } from './broadcast.ts'
import { Discovery } from './discovery.ts'
import type { LearnerHandler } from './learner-handler.ts'
import { Learners } from './learners.ts'
import type { Packet, PeerState, Sequenced } from './packets.ts'
import { Pings } from './pings.ts'
import type { ZabCore } from './zab-core.ts'

/** One attempt to lead a Zab epoch. It holds the followers' sessions, and routes their packets to the right phase. */
export class Leading {
  readonly learners: Learners
  readonly pings: Pings
  readonly #core: ZabCore
  readonly #discovery: Discovery
  readonly #isHeir: boolean
  readonly #discoveryDeadlineMs: number
  #broadcast: Broadcast | undefined
  #lastSessionId = 0
  #heartbeatAtMs: number
  #quorumDeadlineMs: number
  #laterEpoch = 0

  /** The new epoch will be later than `epochSeen`. */
  constructor(core: ZabCore, isHeir: boolean, epochSeen: number) {
    const { nowMs, options } = core
    this.#core = core
    this.#isHeir = isHeir
    this.learners = new Learners(core)
    this.pings = new Pings(core, this.learners)
    this.#discovery = new Discovery(core, epochSeen)
    this.#heartbeatAtMs = nowMs
    this.#quorumDeadlineMs = nowMs + options.electionTimeoutMs
    this.#discoveryDeadlineMs = nowMs + 2 * options.electionTimeoutMs
  }

  /** Absent during discovery. */
  get broadcast(): Broadcast | undefined {
    return this.#broadcast
  }

  get state(): PeerState {
    if (this.#broadcast !== undefined) return 'leading'
    return this.#isHeir ? 'heir' : 'elected'
  }

  get hasEpoch(): boolean {
    return this.#discovery.hasEpoch
  }

  /** A later epoch that some member has accepted, so that it can never follow this one, or 0. */
  get laterEpoch(): number {
    return this.#laterEpoch
  }

  get nextDeadlineMs(): number {
    const phaseMs = this.#broadcast?.nextDeadlineMs ?? this.#discoveryDeadlineMs
    return Math.min(this.#heartbeatAtMs, this.#quorumDeadlineMs, phaseMs)
  }

  /** Whether this attempt has ended. Synchronization has no time limit, since a large snapshot may take long. */
  isOver(): boolean {
    const { nowMs, role, mayCampaign, quorum, options } = this.#core
    if (role !== 'leader' && !mayCampaign) return true
    if (this.#broadcast === undefined && nowMs >= this.#discoveryDeadlineMs) return true
    if (this.#broadcast?.handOver.hasResigned === true) return true
    if (nowMs >= this.#quorumDeadlineMs)
      this.#quorumDeadlineMs = quorum.acknowledged(this.learners.lastReplyMsOf) + options.electionTimeoutMs
    return nowMs >= this.#quorumDeadlineMs
  }

  /** Drops the waiting reads, cancels snapshot transfers, and tells the followers that this leader has stopped. */
  end(): void {
    this.pings.dropReads()
    for (const { id, state } of this.learners.values()) {
      if (state === 'snapshot') this.#core.emit({ type: 'cancelSnapshot', to: id })
      this.#core.notify(id, 'observing', 0)
    }
  }

  tick(): void {
    this.learners.dropDeparted()
    if (this.#core.nowMs >= this.#heartbeatAtMs) this.#heartbeat()
    this.#broadcast?.tick()
  }

  persisted(): void {
    if (this.#broadcast === undefined) this.#endDiscovery()
    else this.#broadcast.commit()
  }

  invite(peer: NodeId): void {
    if (this.learners.get(peer) !== undefined) this.#core.notify(peer, this.state, this.#core.id)
  }

  /** Handles a follower's CEPOCH. */
  connected(from: NodeId, acceptedEpoch: number, nonce: number): void {
    const learner = this.learners.handler(from)
    if (learner === undefined) return
    learner.progress.lastReplyMs = this.#core.nowMs
    if (this.hasEpoch && acceptedEpoch > this.#core.term) {
      this.#laterEpoch = acceptedEpoch
      return
    }
    learner.connect(nonce)
    if (this.hasEpoch) return learner.offerEpoch(++this.#lastSessionId)
    this.#discovery.connected(from, acceptedEpoch)
    if (this.hasEpoch) for (const other of this.learners.handlers()) other.offerEpoch(++this.#lastSessionId)
  }

  closed(from: NodeId, epoch: number, sessionId: number): void {
    const learner = this.learners.handler(from)
    if (learner?.session?.is(epoch, sessionId) === true) learner.close()
  }

  /** Handles a packet, and returns whether it belongs to a session. */
  receive(from: NodeId, epoch: number, packet: Sequenced): boolean {
    const learner = this.learners.handler(from)
    const session = learner?.session
    if (learner === undefined || session === undefined || !session.is(epoch, packet.session)) return false
    learner.progress.lastReplyMs = this.#core.nowMs
    for (const next of session.receive(packet)) if (learner.session === session) this.#handle(learner, next)
    if (session.isBroken) learner.close()
    return true
  }

  #handle(learner: LearnerHandler, packet: Packet): void {
    switch (packet.kind) {
      case 'ACKEPOCH':
        learner.epochAcknowledged(packet)
        if (this.#broadcast !== undefined) return learner.synchronise()
        this.#discovery.acknowledged(learner.progress.id, packet)
        return this.#endDiscovery()
      case 'ACK':
      case 'ACK-LD':
        return this.#broadcast?.acknowledged(learner, packet.kind, packet.index)
      case 'PONG':
        return this.pings.answered(learner.progress, packet.round)
      default:
        return
    }
  }

  #endDiscovery(): void {
    if (this.#discovery.isComplete) this.#broadcast = new Broadcast(this.#core, this.learners)
  }

  #heartbeat(): void {
    const { nowMs, options } = this.#core
    this.#heartbeatAtMs = nextBeatMs(nowMs, options.heartbeatMs)
    for (const learner of this.learners.handlers()) {
      const isSilent = nowMs - learner.progress.lastReplyMs >= options.electionTimeoutMs
      if (isSilent || learner.session?.isBroken === true) learner.close()
      learner.propose()
      learner.commit()
      if (!learner.isDiscovered) this.invite(learner.progress.id)
    }
    this.pings.beginRound()
  }
}
