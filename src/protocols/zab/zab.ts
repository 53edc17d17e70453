import { assert } from '../../core/base/assert.ts'
import type { Random } from '../../core/contracts/world.ts'
import { LeaderMachine } from '../leader-machine.ts'
import type { GroupMachine, MachineEvent, MachineOptions, MakeMachine, Standing } from '../machine.ts'
import { completeOptions } from '../raft/options.ts'
import { ForwardedReads } from '../raft/read-index.ts'
import { acceptChunk, completeInstall } from '../raft/snapshot.ts'
import type { Message, NodeId, RaftEffect, RaftStatus, RestoredState, SnapshotMeta } from '../raft/types.ts'
import { Member } from './member.ts'
import type { Pings } from './pings.ts'
import { ZabCore } from './zab-core.ts'

export const makeZab: MakeMachine = (...start) => new Zab(...start)

/**
 * ZooKeeper's atomic broadcast, as a pure state machine. "The paper" is Junqueira, Reed and Serafini, "Zab:
 * High-performance broadcast for primary-backup systems", DSN 2011. Steps such as f.1.2 are from its section IV.
 *
 *     event ──> Member ──┬─ Election     phase 0
 *                        ├─ Following    phases 1 to 3 at a follower or observer ── Session
 *                        └─ Leading ──┬─ Discovery         phase 1
 *                                     ├─ Broadcast         phases 2 and 3, changes of members
 *                                     ├─ Pings             reads
 *                                     └─ LearnerHandler    one for each other member ── Session
 *
 * `status().term` is the accepted epoch, and `status().vote` the current epoch. A prospective leader is a `candidate`
 * from NEWEPOCH until it is established.
 */
export class Zab extends LeaderMachine implements GroupMachine {
  protected readonly core: ZabCore
  readonly #member: Member
  protected readonly forwardedReads: ForwardedReads

  constructor(options: MachineOptions, restored: RestoredState, random: Random, nowMs: number) {
    super()
    this.core = new ZabCore(completeOptions(options), restored, random, nowMs)
    this.#member = new Member(this.core, random)
    this.forwardedReads = new ForwardedReads(this.core, random)
  }

  step(event: MachineEvent, nowMs: number): RaftEffect[] {
    this.core.beginStep(nowMs)
    // After a stall, this member may have been deposed without knowing it.
    if (this.#member.leading?.isOver() === true) this.#member.look()
    this.#handle(event)
    this.#member.settle()
    this.forwardedReads.check()
    return this.core.endStep()
  }

  status(): RaftStatus {
    const established = this.#member.established
    return {
      ...this.core.status(),
      progress: established?.learners.all ?? new Map(),
      nextDeadlineMs: this.nextDeadlineMs,
      committedInTerm: established !== undefined,
    }
  }

  standing(): Standing {
    const { leader, isInTouchWithLeader } = this.core
    return { role: this.#member.role, hasQuorum: leader !== 0 && isInTouchWithLeader }
  }

  get nextDeadlineMs(): number {
    return Math.min(this.#member.nextDeadlineMs, this.forwardedReads.deadlineMs)
  }

  protected get reader(): Pings | undefined {
    return this.#member.established?.pings
  }

  protected get sentRound(): number | undefined {
    return this.#member.leading?.broadcast === undefined ? undefined : 0
  }

  protected heardRound(): number {
    return 0
  }

  #handle(event: MachineEvent): void {
    const core = this.core
    const member = this.#member
    const broadcast = member.established?.broadcast
    switch (event.type) {
      case 'tick':
        return member.tick()
      case 'receive':
        return this.#receive(event.message)
      case 'propose':
        if (broadcast !== undefined) return broadcast.propose(event.id, event.data)
        return core.emit({ type: 'proposalsDropped', id: event.id, reason: 'not-leader' })
      case 'persisted':
        core.durability.complete(event.sequence)
        return (member.leading ?? member.following)?.persisted()
      case 'snapshotInstalled':
        return this.#snapshotInstalled(event.from, event.transferId, event.snapshot)
      case 'snapshotSent':
        return member.leading?.learners.handler(event.to)?.snapshotEnded()
      case 'peerUnreachable':
        if (event.peer === core.leader) this.forwardedReads.dropAll()
        return member.peerUnreachable(event.peer, event.isGone === true)
      case 'peerReachable':
        return member.peerReachable(event.peer)
      case 'transferLeadership':
        return broadcast?.handOver.transferTo(event.to)
      case 'changeConfiguration':
        if (broadcast !== undefined) return broadcast.changeConfiguration(event.id, event.target)
        return core.emit({ type: 'configurationRefused', id: event.id, reason: 'not-leader' })
      case 'setEligible':
        if (event.eligible === core.isEligible) return
        core.setEligible(event.eligible)
        return event.eligible ? undefined : broadcast?.handOver.giveWay()
      default:
        return this.handleShared(event)
    }
  }

  #receive(message: Message): void {
    const core = this.core
    const { from, to, term } = message
    const { leading, following } = this.#member
    assert(to === core.id && from !== core.id, 'a message is for this node', { id: core.id, from, to })
    switch (message.type) {
      case 'protocol':
        return this.#member.receive(from, term, message.data)
      case 'installSnapshot':
        return following?.leader === from && term === core.term ? acceptChunk(core, message) : undefined
      case 'installSnapshotReply':
        return leading === undefined ? undefined : core.emit({ type: 'snapshotProgress', message })
      case 'readIndex':
      case 'readIndexReply':
        return this.receiveRead(message)
      default:
        return
    }
  }

  /** A snapshot may arrive late, in any role. If it replaces the history, sessions based on the old one must end. */
  #snapshotInstalled(from: NodeId, transferId: number, snapshot: SnapshotMeta): void {
    const core = this.core
    const member = this.#member
    const replacesHistory =
      snapshot.index > core.commitIndex && core.log.term(snapshot.index) !== snapshot.term
    if (replacesHistory && member.leading !== undefined) member.look()
    completeInstall(core, from, transferId, snapshot)
    member.leading?.broadcast?.recount()
    if (replacesHistory) member.following?.connect()
  }
}
