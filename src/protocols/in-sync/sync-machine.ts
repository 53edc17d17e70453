import { assert, unreachable } from '../../core/base/assert.ts'
import type { Random } from '../../core/contracts/world.ts'
import { LeaderMachine } from '../leader-machine.ts'
import type {
  GroupMachine,
  GroupView,
  MachineEffect,
  MachineEvent,
  MachineOptions,
  Standing,
} from '../machine.ts'
import { acceptEntries, refuseStaleEntries } from '../raft/append.ts'
import { completeOptions } from '../raft/options.ts'
import { ForwardedReads, refuseReadIndex } from '../raft/read-index.ts'
import { acceptChunk, completeInstall, refuseStaleChunk } from '../raft/snapshot.ts'
import type { Configuration, Message, NodeId, RaftStatus, RestoredState } from '../raft/types.ts'
import type { Feed } from './feed.ts'
import { Reign } from './reign.ts'
import type { Relay, Style } from './style.ts'
import { Succession } from './succession.ts'
import { SyncCore } from './sync-core.ts'

/**
 * One replica of a primary-backup or chain group. An entry commits once all in-sync replicas have it. There are no
 * elections: group 1, the cluster's metadata, stores the in-sync set, and changes it by compare-and-set.
 *
 *     event ──> step ──┬─ Succession    an in-sync replica claims the next epoch
 *                      ├─ Reign         one epoch as leader: commits, reads, hand-over ── LineUp: who is in sync
 *                      ├─ Relay         in a chain: passes entries on
 *                      └─ raft's parts  the log, and its replication
 *
 * No acknowledged write is lost, because each in-sync replica has every commit, and only such a replica may lead. An
 * old leader cannot commit, because its successor was in its set, and no longer acknowledges it.
 */
export class SyncMachine extends LeaderMachine implements GroupMachine {
  readonly #style: Style
  protected readonly core: SyncCore
  readonly #relay: Relay | undefined
  readonly #succession: Succession
  protected readonly forwardedReads: ForwardedReads
  /** The replicas suspected to be down, until they are heard from again. */
  readonly #gone = new Set<NodeId>()
  #view: GroupView | undefined
  #configuration: Configuration = { voters: [] }
  #reign: Reign | undefined

  constructor(style: Style, options: MachineOptions, restored: RestoredState, random: Random, nowMs: number) {
    super()
    this.#style = style
    this.core = new SyncCore(completeOptions(options), restored, random, nowMs)
    this.#relay = style.makeRelay?.(this.core)
    this.core.isRelayed = this.#relay !== undefined
    this.#succession = new Succession(this.core, this.#gone)
    this.forwardedReads = new ForwardedReads(this.core, random)
  }

  step(event: MachineEvent, nowMs: number): readonly MachineEffect[] {
    this.core.beginStep(nowMs)
    this.#handle(event)
    if (this.#reign?.isOver === true) this.#enterEpoch(this.core.term)
    this.#relay?.passOn()
    this.forwardedReads.check()
    return this.core.takeEffects()
  }

  get nextDeadlineMs(): number {
    if (this.#reign !== undefined) return this.#reign.nextDeadlineMs
    const { leader, heardMs, options } = this.core
    const never = Number.POSITIVE_INFINITY
    const silenceMs = leader === 0 ? never : heardMs + options.electionTimeoutMs
    const claimMs = this.#view === undefined ? never : this.#succession.dueMs(this.#view)
    return Math.min(silenceMs, claimMs, this.forwardedReads.deadlineMs)
  }

  /** Shows the in-sync replicas as voters, in their order, and the other members as learners. */
  override get configuration(): Configuration {
    return this.#configuration
  }

  status(): RaftStatus {
    return {
      ...this.core.status(),
      configuration: this.#configuration,
      configurationIndex: 0,
      progress: this.#reign?.feed.peers ?? new Map(),
      nextDeadlineMs: this.nextDeadlineMs,
      committedInTerm: this.#reign?.isEstablished ?? false,
    }
  }

  standing(): Standing {
    const { id, leader, term, log, commitIndex } = this.core
    const { voters } = this.#configuration
    const role = voters.includes(id) ? this.#style.roleAt(voters.indexOf(id), voters.length) : 'catching up'
    // A stuck leader begins a new epoch, so a commit in the current epoch shows that the group serves.
    const isServed = leader !== 0 && log.term(commitIndex) === term
    return { role, hasQuorum: isServed && this.#reign?.hasEnough !== false }
  }

  protected get reader(): Reign | undefined {
    return this.#reign
  }

  protected get sentRound(): number | undefined {
    return this.#feed?.round
  }

  protected heardRound(): number {
    return this.core.round
  }

  get #feed(): Feed | undefined {
    return this.#reign?.feed ?? this.#relay?.feed
  }

  #handle(event: MachineEvent): void {
    const core = this.core
    switch (event.type) {
      case 'tick':
        return this.#tick()
      case 'receive':
        return this.#receive(event.message)
      case 'view':
        return this.#viewChanged(event.view)
      case 'propose':
        if (this.#reign !== undefined) return this.#reign.propose(event.id, event.data)
        return core.emit({ type: 'proposalsDropped', id: event.id, reason: 'not-leader' })
      case 'persisted':
        core.durability.complete(event.sequence)
        return this.#reign?.advance()
      case 'snapshotInstalled':
        completeInstall(core, event.from, event.transferId, event.snapshot)
        return this.#reign?.recountBytes()
      case 'snapshotSent':
        return this.#feed?.snapshotSent(event.to, event.index, event.ok)
      case 'peerUnreachable':
        return this.#peerUnreachable(event.peer, event.isGone === true)
      case 'peerReachable':
        return void this.#gone.delete(event.peer)
      case 'transferLeadership':
        return this.#reign?.transferTo(event.to)
      case 'setEligible':
        core.setEligible(event.eligible)
        return this.#reign?.check()
      case 'changeConfiguration':
        return assert(false, 'the members come with the view')
      default:
        return this.handleShared(event)
    }
  }

  #tick(): void {
    if (this.#reign !== undefined) return this.#reign.tick()
    const { nowMs, heardMs, options, term } = this.core
    if (nowMs >= heardMs + options.electionTimeoutMs) this.core.becomeFollower(term, 0)
    if (this.#view !== undefined) this.#succession.tick(this.#view)
  }

  #viewChanged(view: GroupView): void {
    const core = this.core
    const { epoch, inSync } = view.sync
    // The winner of an epoch is alive. Two replicas that kept suspecting each other would trade the lead forever.
    if (this.#view !== undefined && epoch > this.#view.sync.epoch) this.#gone.delete(inSync[0] as NodeId)
    this.#view = view
    this.#configuration = { voters: inSync, learners: view.members.filter((id) => !inSync.includes(id)) }
    this.#succession.viewChanged()
    if (epoch > core.term) this.#enterEpoch(epoch)
    if (this.#reign !== undefined) return this.#reign.viewChanged(view)
    // Never lead an epoch twice. After a crash, this replica could reuse the index of an entry that it lost.
    if (epoch < core.term || inSync[0] !== core.id || core.vote !== 0) return
    core.becomeAppointedLeader()
    this.#reign = new Reign({ core, style: this.#style, relay: this.#relay, view, gone: this.#gone })
  }

  #enterEpoch(epoch: number): void {
    this.#reign?.end()
    this.#reign = undefined
    this.core.enterEpoch(epoch)
  }

  #peerUnreachable(peer: NodeId, isGone: boolean): void {
    const { leader, term } = this.core
    this.#feed?.peerUnreachable(peer)
    if (peer === leader) this.forwardedReads.dropAll()
    if (!isGone) return
    this.#gone.add(peer)
    if (peer === leader) this.core.becomeFollower(term, 0)
    this.#reign?.check()
  }

  #receive(message: Message): void {
    const core = this.core
    if (message.term > core.term) this.#enterEpoch(message.term)
    if (message.term < core.term) return this.#refuseStale(message)
    this.#gone.delete(message.from)
    switch (message.type) {
      case 'appendEntries':
        return acceptEntries(core, message)
      case 'installSnapshot':
        return acceptChunk(core, message)
      case 'appendEntriesReply':
      case 'installSnapshotReply':
        if (this.#feed?.answered(message) === true) this.#reign?.advance()
        return
      case 'protocol':
        return this.#relay?.receive(message)
      case 'timeoutNow':
        return this.#succession.invited()
      case 'readIndex':
      case 'readIndexReply':
        return this.receiveRead(message)
      case 'requestVote':
      case 'requestVoteReply':
        return
      default:
        return unreachable(message)
    }
  }

  /** Refuses a request from an earlier epoch. The reply tells the sender the current one. */
  #refuseStale(message: Message): void {
    if (message.type === 'appendEntries') refuseStaleEntries(this.core, { ...message, round: 0 })
    else if (message.type === 'installSnapshot') refuseStaleChunk(this.core, { ...message, round: 0 })
    else if (message.type === 'readIndex') refuseReadIndex(this.core, message.from, message.id)
  }
}
