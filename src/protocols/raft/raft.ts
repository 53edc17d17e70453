import { assert, unreachable } from '../../core/base/assert.ts'
import type { Random } from '../../core/contracts/world.ts'
import { LeaderMachine } from '../leader-machine.ts'
import type { GroupMachine, MachineEvent, Standing } from '../machine.ts'
import { acceptEntries, refuseStaleEntries } from './append.ts'
import { Core } from './core.ts'
import { Election } from './election.ts'
import { Leadership } from './leadership.ts'
import { completeOptions } from './options.ts'
import { ForwardedReads, refuseReadIndex } from './read-index.ts'
import { acceptChunk, completeInstall, refuseStaleChunk } from './snapshot.ts'
import type {
  Entry,
  Message,
  NodeId,
  ProgressStatus,
  RaftEffect,
  RaftOptions,
  RaftStatus,
  RestoredState,
} from './types.ts'

type RaftMessage = Exclude<Message, { type: 'protocol' }>

const noProgress: ReadonlyMap<NodeId, ProgressStatus> = new Map()

/**
 * One member of a Raft group, as a pure state machine: events in, effects out, with no I/O, clock or promise. The
 * same events, times and random numbers give the same effects.
 *
 *     event ──> step ──┬─ Election      votes, both sides
 *                      ├─ append.ts     a follower's log
 *                      ├─ snapshot.ts   a follower's snapshot
 *                      ├─ Leadership    one term as leader: replication, commit index, reads, transfer, membership
 *                      └─ Core          term, vote, log, what is durable ──> effects
 *
 * It throws an `AssertionError` if an invariant breaks, through a bug or a disk that lost durable data. The node must
 * then stop, since its state cannot be trusted.
 */
export class Raft extends LeaderMachine implements GroupMachine {
  protected readonly core: Core
  readonly #election: Election
  protected readonly forwardedReads: ForwardedReads
  #leadership: Leadership | undefined

  /**
   * `random` supplies election timeouts and read IDs. `nowMs` is monotonic time. Send a `tick` right away, so that a
   * lone voter elects itself.
   */
  constructor(
    options: Partial<RaftOptions> & { readonly id: NodeId },
    restored: RestoredState,
    random: Random,
    nowMs: number,
  ) {
    super()
    this.core = new Core(completeOptions(options), restored, random, nowMs)
    this.#election = new Election(this.core)
    this.forwardedReads = new ForwardedReads(this.core, random)
  }

  /** Handles one event. `nowMs` never decreases. Perform the effects in order: see {@link RaftEffect}. */
  step(event: MachineEvent, nowMs: number): RaftEffect[] {
    this.core.beginStep(nowMs)
    // Check this first: after a stall, this node may have been deposed without knowing it.
    if (this.#leadership?.hasQuorumContact() === false) {
      this.core.becomeFollower(this.core.term, 0)
      this.#settle()
    }
    this.#handle(event)
    this.#settle()
    return this.core.endStep()
  }

  /** Returns a new object, but its `progress` is a live view. */
  status(): RaftStatus {
    return {
      ...this.core.status(),
      progress: this.#leadership?.progress ?? noProgress,
      nextDeadlineMs: this.nextDeadlineMs,
      committedInTerm: this.#leadership?.isReady ?? false,
    }
  }

  standing(): Standing {
    const { role, isVoter, leader, isInTouchWithLeader } = this.core
    const followerRole = isVoter ? 'follower' : 'catching up'
    return { role: role === 'leader' ? role : followerRole, hasQuorum: leader !== 0 && isInTouchWithLeader }
  }

  /** When the next `tick` is due, or `Infinity` for never. It allocates nothing. */
  get nextDeadlineMs(): number {
    if (this.#leadership !== undefined) return this.#leadership.nextDeadlineMs
    const electionMs = this.core.mayCampaign ? this.core.electionDeadlineMs : Number.POSITIVE_INFINITY
    return Math.min(electionMs, this.forwardedReads.deadlineMs)
  }

  /** The entries from `from` to `through` that fit in `maxBytes`, but at least one. The array is shared. */
  entries(from: number, through: number, maxBytes: number): readonly Entry[] {
    return this.core.log.entries(from, through, maxBytes)
  }

  protected get reader(): Leadership | undefined {
    return this.#leadership
  }

  protected get sentRound(): number | undefined {
    return this.#leadership?.round
  }

  protected heardRound(sender: NodeId): number {
    return this.core.leader === sender ? this.core.heardRound : 0
  }

  #handle(event: MachineEvent): void {
    const core = this.core
    switch (event.type) {
      case 'tick':
        this.#election.tick()
        if (event.flush === true) this.#leadership?.flush()
        return this.#leadership?.tick()
      case 'compacted':
        // Otherwise a follower would need a snapshot for the entries that were withheld from it.
        this.#leadership?.flush()
        return this.handleShared(event)
      case 'receive':
        return this.#receive(event.message)
      case 'propose':
        if (this.#leadership !== undefined) return this.#leadership.propose(event)
        return core.emit({ type: 'proposalsDropped', id: event.id, reason: 'not-leader' })
      case 'persisted':
        core.durability.complete(event.sequence)
        this.#election.persisted()
        return this.#leadership?.persisted()
      case 'snapshotInstalled':
        completeInstall(core, event.from, event.transferId, event.snapshot)
        return this.#leadership?.snapshotInstalled()
      case 'snapshotSent':
        return this.#leadership?.snapshotSent(event.to, event.index, event.ok)
      case 'peerUnreachable':
        this.#leadership?.peerUnreachable(event.peer)
        if (event.peer === core.leader) this.forwardedReads.dropAll()
        if (event.isGone === true) core.leaderGone(event.peer)
        return
      case 'peerReachable':
        return core.peerReachable()
      case 'transferLeadership':
        return this.#leadership?.handOver.transferTo(event.to)
      case 'changeConfiguration':
        if (this.#leadership !== undefined) return this.#leadership.changeConfiguration(event)
        return core.emit({ type: 'configurationRefused', id: event.id, reason: 'not-leader' })
      case 'setEligible':
        if (event.eligible === core.isEligible) return
        core.setEligible(event.eligible)
        if (!event.eligible) this.#leadership?.handOver.giveWay()
        return
      default:
        return this.handleShared(event)
    }
  }

  #receive(message: Message): void {
    const core = this.core
    assert(message.to === core.id && message.from !== core.id, 'a message is for this node', {
      id: core.id,
      from: message.from,
      to: message.to,
    })
    if (message.type === 'protocol') return
    if (message.term > core.term && !this.#entersTerm(message)) return
    if (message.term < core.term) this.#handleStale(message)
    else this.#handleCurrent(message)
  }

  /** Moves to a message's later term (paper section 5.1). Returns whether the message should be handled. */
  #entersTerm(message: Message): boolean {
    const core = this.core
    // Neither a pre-vote request nor its grant changes the term (thesis section 9.6).
    if (message.type === 'requestVote' && message.preVote) return true
    if (message.type === 'requestVoteReply' && message.preVote && message.granted) return true
    // A node that has lost contact with a live leader must not depose it (thesis section 4.2.3).
    if (message.type === 'requestVote' && !message.transfer && core.isInTouchWithLeader) return false
    const isFromLeader = message.type === 'appendEntries' || message.type === 'installSnapshot'
    core.becomeFollower(message.term, isFromLeader ? message.from : 0)
    this.#settle()
    return true
  }

  /** Handles a message of an earlier term. Requests are refused with the current term, and replies are ignored. */
  #handleStale(message: RaftMessage): void {
    const core = this.core
    switch (message.type) {
      case 'requestVote': {
        const { preVote } = message
        return core.send(message.from, { type: 'requestVoteReply', preVote, granted: false })
      }
      case 'requestVoteReply':
        if (message.preVote && !message.granted) this.#election.handleReply(message)
        return
      case 'appendEntries':
        return refuseStaleEntries(core, message)
      case 'installSnapshot':
        return refuseStaleChunk(core, message)
      case 'readIndex':
        return refuseReadIndex(core, message.from, message.id)
      case 'appendEntriesReply':
      case 'installSnapshotReply':
      case 'timeoutNow':
      case 'readIndexReply':
        return
      default:
        return unreachable(message)
    }
  }

  #handleCurrent(message: RaftMessage): void {
    const core = this.core
    switch (message.type) {
      case 'appendEntries':
        return acceptEntries(core, message)
      case 'appendEntriesReply':
        return this.#leadership?.handleAppendReply(message)
      case 'requestVote':
        return this.#election.handleRequest(message)
      case 'requestVoteReply':
        return this.#election.handleReply(message)
      case 'installSnapshot':
        return acceptChunk(core, message)
      case 'installSnapshotReply':
        return this.#leadership?.snapshotAnswered(message)
      case 'timeoutNow':
        return this.#election.handleTimeoutNow()
      case 'readIndex':
      case 'readIndexReply':
        return this.receiveRead(message)
      default:
        return unreachable(message)
    }
  }

  /** Starts or ends the leadership to match the role, and drops reads that were forwarded to a former leader. */
  #settle(): void {
    const core = this.core
    if (this.#leadership?.isOver === true && core.role === 'leader') core.becomeFollower(core.term, 0)
    if (this.#leadership !== undefined && core.role !== 'leader') {
      const ended = this.#leadership
      this.#leadership = undefined
      ended.end()
    }
    this.forwardedReads.check()
    if (this.#leadership === undefined && core.role === 'leader') {
      this.#leadership = new Leadership(core)
      this.#leadership.begin()
    }
  }
}
