import { assert, unreachable } from '../../core/base/assert.ts'
import type { Random } from '../../core/contracts/world.ts'
import { LeaderMachine } from '../leader-machine.ts'
import type { GroupMachine, MachineEvent, MachineOptions, Standing } from '../machine.ts'
import { completeOptions } from '../raft/options.ts'
import { ForwardedReads } from '../raft/read-index.ts'
import type {
  Message,
  NodeId,
  ProgressStatus,
  RaftEffect,
  RaftStatus,
  RestoredState,
  SnapshotMeta,
} from '../raft/types.ts'
import { Acceptor } from './acceptor.ts'
import { proposerOf } from './ballot.ts'
import { Campaign } from './campaign.ts'
import { Leader } from './leader.ts'
import { Member } from './member.ts'
import { decodeMessage, type PaxosMessage } from './messages.ts'
import { ElectionTimer } from './election-timer.ts'

const noProgress: ReadonlyMap<NodeId, ProgressStatus> = new Map()

/**
 * One member of a Multi-Paxos group, as a pure state machine. Section numbers in this folder refer to Lamport, "Paxos
 * Made Simple", 2001.
 *
 *     event ──> step ──┬─ Acceptor   promises, votes, learns what is chosen
 *                      ├─ Campaign   canvass, then PhaseOne for all open slots
 *                      ├─ Leader     PhaseTwo for each slot; reads, changes of members, HandOver
 *                      └─ Member     promised ballot, Slots, what is durable ──> effects
 *
 * Slots are accepted in any order, but learned in order. So each slot is decided by the voters that the chosen slots
 * before it name.
 */
export class MultiPaxos extends LeaderMachine implements GroupMachine {
  protected readonly core: Member
  readonly #electionTimer: ElectionTimer
  readonly #acceptor: Acceptor
  readonly #campaign: Campaign
  protected readonly forwardedReads: ForwardedReads
  #leader: Leader | undefined

  constructor(options: MachineOptions, restored: RestoredState, random: Random, nowMs: number) {
    super()
    this.core = new Member(completeOptions(options), restored, nowMs)
    this.#electionTimer = new ElectionTimer(this.core, random)
    this.#acceptor = new Acceptor(this.core, this.#electionTimer)
    this.#campaign = new Campaign(this.core, this.#electionTimer)
    this.forwardedReads = new ForwardedReads(this.core, random)
  }

  step(event: MachineEvent, nowMs: number): RaftEffect[] {
    this.core.beginStep(nowMs)
    // Check this first: after a stall, the others may have elected a new leader long ago.
    if (this.#leader?.hasQuorumContact() === false) this.#endBallot()
    this.#handle(event)
    this.#settle()
    return this.core.endStep()
  }

  status(): RaftStatus {
    return {
      ...this.core.status(),
      progress: this.#leader?.progress ?? noProgress,
      nextDeadlineMs: this.nextDeadlineMs,
      committedInTerm: this.#leader?.isReady ?? false,
    }
  }

  standing(): Standing {
    const { role, quorum, id } = this.core
    const followerRole = quorum.has(id) ? 'acceptor' : 'learner'
    const roles = {
      leader: 'leader',
      candidate: 'proposer',
      'pre-candidate': 'proposer',
      follower: followerRole,
    }
    return { role: roles[role], hasQuorum: this.#electionTimer.isInTouchWithLeader }
  }

  get nextDeadlineMs(): number {
    return (
      this.#leader?.nextDeadlineMs ?? Math.min(this.#campaign.nextDeadlineMs, this.forwardedReads.deadlineMs)
    )
  }

  protected get reader(): Leader | undefined {
    return this.#leader
  }

  protected get sentRound(): number | undefined {
    return this.#leader?.round
  }

  protected heardRound(): number {
    return this.#acceptor.heardRound
  }

  #handle(event: MachineEvent): void {
    const member = this.core
    const leader = this.#leader
    switch (event.type) {
      case 'tick':
        return (leader ?? this.#campaign).tick()
      case 'receive':
        return this.#receive(event.message)
      case 'propose':
        if (leader !== undefined) return leader.propose(event.id, event.data)
        return member.emit({ type: 'proposalsDropped', id: event.id, reason: 'not-leader' })
      case 'persisted':
        member.durability.complete(event.sequence)
        return leader?.learn()
      case 'snapshotInstalled':
        this.#install(event.snapshot)
        return this.#acceptor.confirmSnapshot(event.from, event.transferId, event.snapshot)
      case 'snapshotSent':
        return leader?.snapshotSent(event.to, event.index, event.ok)
      case 'peerUnreachable':
        return this.#peerUnreachable(event.peer, event.isGone === true)
      case 'peerReachable':
        if (member.leader === 0 && !this.#campaign.hasBallot) this.#electionTimer.shorten()
        return
      case 'transferLeadership':
        return leader?.handOver.transferTo(event.to)
      case 'changeConfiguration':
        if (leader !== undefined) return leader.changeConfiguration(event.id, event.target)
        return member.emit({ type: 'configurationRefused', id: event.id, reason: 'not-leader' })
      case 'setEligible':
        return this.#setEligible(event.eligible)
      default:
        return this.handleShared(event)
    }
  }

  #receive(message: Message): void {
    const member = this.core
    const { from, to, term: ballot } = message
    assert(to === member.id && from !== member.id, 'a message is for this node', { id: member.id, from, to })
    if (message.type === 'protocol') {
      const decoded = decodeMessage(message.data, ballot)
      if (decoded !== undefined) this.#receivePaxos(from, ballot, decoded)
    } else if (message.type === 'installSnapshot') {
      if (proposerOf(ballot) === from) this.#acceptor.takeChunk(message)
    } else if (message.type === 'installSnapshotReply') {
      if (ballot === member.term) this.#leader?.snapshotAnswered(message)
    } else if (message.type === 'readIndex' || message.type === 'readIndexReply') {
      this.receiveRead(message)
    }
  }

  #receivePaxos(from: NodeId, ballot: number, message: PaxosMessage): void {
    const member = this.core
    const isProposer = proposerOf(ballot) === from
    switch (message.kind) {
      case 'canvass':
        return this.#acceptor.canvassed(from, message)
      case 'support':
        return this.#campaign.supported(from, ballot)
      case 'prepare':
        if (isProposer) this.#acceptor.prepare(from, ballot, message)
        return
      case 'promise':
        return this.#campaign.promised(from, ballot, message)
      case 'accept':
        if (isProposer) this.#acceptor.accept(from, ballot, message)
        return
      case 'accepted':
        if (ballot === member.term) this.#leader?.accepted(from, message)
        return
      case 'preempted':
        return this.#preempted(ballot)
      case 'takeOver':
        if (isProposer && ballot === member.term && member.mayCampaign) this.#campaign.beginBallot()
        return
      default:
        return unreachable(message)
    }
  }

  /** The higher ballot may have failed long ago, so a leader soon canvasses again. Loyal followers will support it. */
  #preempted(ballot: number): void {
    if (ballot <= this.core.term) return
    this.core.promise(ballot)
    if (this.#leader === undefined) return
    this.#endBallot()
    this.#electionTimer.shorten()
  }

  /** A snapshot transfer may finish after this member has begun a ballot. That ballot used other slots, so it ends. */
  #install(snapshot: SnapshotMeta): void {
    if (snapshot.index <= this.core.commitIndex) return
    if (this.core.role !== 'follower') this.#endBallot()
    this.core.install(snapshot)
  }

  #peerUnreachable(peer: NodeId, isGone: boolean): void {
    this.#leader?.peerUnreachable(peer)
    if (peer !== this.core.leader) return
    this.forwardedReads.dropAll()
    if (!isGone) return
    this.core.become('follower')
    this.#electionTimer.leaderGone()
  }

  #setEligible(isEligible: boolean): void {
    if (isEligible === this.core.isEligible) return
    this.core.setEligible(isEligible)
    if (isEligible) this.#electionTimer.restart()
    else this.#leader?.handOver.giveWay()
  }

  /** Ends or begins this member's leadership, according to the state that the step has left. */
  #settle(): void {
    const member = this.core
    const leader = this.#leader
    if (leader !== undefined && member.role !== 'leader') this.#endBallot()
    else if (leader?.isOver === true) {
      this.#endBallot()
      // The voters after the stop sign need a phase 1 of their own.
      if (leader.isStopped && member.mayCampaign) this.#campaign.canvass()
    } else leader?.handOver.proceed()
    const recovered = this.#campaign.conclude()
    if (recovered !== undefined) {
      member.become('leader', member.id)
      this.#leader = new Leader(member, recovered)
    }
    this.forwardedReads.check()
  }

  #endBallot(): void {
    if (this.core.role !== 'follower') this.core.become('follower')
    this.#leader?.end()
    this.#leader = undefined
    this.#electionTimer.awaitBallot()
  }
}
