import type { Random } from '../../core/contracts/world.ts'
import type { GroupMachine, MachineEffect, MachineEvent, Standing } from '../machine.ts'
import type {
  Configuration,
  Entry,
  Message,
  NodeId,
  RaftStatus,
  RestoredState,
  Role,
  SnapshotMeta,
} from '../raft/types.ts'
import { Agreement } from './agreement.ts'
import { CatchUp } from './catch-up.ts'
import { Client } from './client.ts'
import { entryOf, Execution } from './execution.ts'
import { withHistory } from './journal.ts'
import type { MessageOf, PbftMessage } from './messages.ts'
import { Primary } from './primary.ts'
import { Reads } from './reads.ts'
import { type PbftOptions, type Peer, Replica } from './replica.ts'
import { Requests } from './requests.ts'
import { StateTransfer } from './state-transfer.ts'
import { Suspicion } from './suspicion.ts'
import { ViewChange } from './view-change.ts'

/**
 * One replica of PBFT, as a pure state machine. The replicas agree on one log while fewer than a third of them are
 * Byzantine. The members never change.
 *
 *     request -> pre-prepare -> prepare -> commit -> execute -> checkpoint      Client, Primary, Agreement, Execution
 *     suspicions -> view-change -> new-view                                     Suspicion, ViewChange
 *     status -> retransmission, fetch, snapshot                                 CatchUp, StateTransfer
 *
 * Each event goes to the part that handles it. Then `#advance` lets every part make progress.
 */
export class Pbft implements GroupMachine {
  readonly configuration: Configuration
  readonly #replica: Replica
  readonly #agreement: Agreement
  readonly #execution: Execution
  readonly #requests: Requests
  readonly #client: Client
  readonly #suspicion: Suspicion
  readonly #viewChange: ViewChange
  readonly #catchUp: CatchUp
  readonly #transfer: StateTransfer
  readonly #reads: Reads
  #primary: Primary | undefined
  #isEligible = true
  #appliedIndex: number
  #nextHeartbeatMs: number
  #reported: { readonly role: Role; readonly term: number; readonly leader: NodeId }
  /** The view and the suspicion that the last status message carried. */
  #announced = { view: 0, isSuspicious: false }

  constructor(options: PbftOptions, restored: RestoredState, random: Random, nowMs: number) {
    const { historyDigest: _, ...configuration } =
      restored.snapshot?.configuration ?? restored.initialConfiguration
    const replica = new Replica(options, configuration.voters, restored, nowMs)
    this.configuration = configuration
    this.#replica = replica
    this.#agreement = new Agreement(replica)
    this.#requests = new Requests(replica)
    this.#execution = new Execution(replica, (slot) => {
      this.#requests.executed(slot.operation)
      this.#client.executed(slot)
    })
    this.#client = new Client(replica, this.#execution, (request) =>
      this.#requests.receive(request, this.#primary),
    )
    this.#suspicion = new Suspicion(replica)
    this.#viewChange = new ViewChange(replica)
    this.#catchUp = new CatchUp(replica)
    this.#transfer = new StateTransfer(replica)
    this.#reads = new Reads(replica, random)
    this.#appliedIndex = replica.executed
    this.#nextHeartbeatMs = nowMs
    this.#reported = this.#currentRole
  }

  get nextDeadlineMs(): number {
    return this.#nextHeartbeatMs
  }

  step(event: MachineEvent, nowMs: number): readonly MachineEffect[] {
    const replica = this.#replica
    replica.nowMs = nowMs
    this.#handle(event)
    if (replica.roster.members.length > 0) this.#advance()
    return replica.takeEffects()
  }

  status(): RaftStatus {
    const { id, log, executed, durability } = this.#replica
    return {
      id,
      ...this.#reported,
      vote: 0,
      commitIndex: executed,
      appliedIndex: this.#appliedIndex,
      firstIndex: log.start.index + 1,
      lastIndex: log.last.index,
      lastTerm: log.lastTerm,
      persistedIndex: durability.persistedIndex,
      configuration: this.configuration,
      configurationIndex: 0,
      isEligible: this.#isEligible,
      progress: this.#primary?.progress ?? new Map(),
      nextDeadlineMs: this.#nextHeartbeatMs,
      committedInTerm: this.#primary !== undefined && log.termAt(executed) === this.#reported.term,
    }
  }

  standing(): Standing {
    const { role, leader } = this.#reported
    const backupRole = role === 'follower' ? 'backup' : 'changing view'
    return { role: role === 'leader' ? 'primary' : backupRole, hasQuorum: leader !== 0 && this.#hearsQuorum }
  }

  /** Includes the log's digest at `index`, which a snapshot must keep. */
  configurationAt(index: number): Configuration {
    const digest = this.#replica.log.digestAt(index)
    return digest === undefined ? this.configuration : withHistory(this.configuration, digest)
  }

  entriesAfter(index: number): readonly Entry[] {
    const { log } = this.#replica
    return index < log.start.index ? [] : log.slice(index).map(entryOf)
  }

  term(index: number): number | undefined {
    return this.#replica.log.termAt(index)
  }

  snapshotMessage(
    to: NodeId,
    transferId: number,
    snapshot: SnapshotMeta,
    offset: number,
    data: Uint8Array,
    done: boolean,
  ): Message {
    return this.#transfer.chunk(to, { transferId, snapshot, offset, data, done })
  }

  snapshotReply(to: NodeId, transferId: number, index: number, offset: number): Message {
    return this.#transfer.reply(to, transferId, index, offset, false)
  }

  vouchesFor(snapshot: SnapshotMeta, digest: Uint8Array): boolean {
    return this.#transfer.vouchesFor(snapshot, digest)
  }

  get #currentRole(): { role: Role; term: number; leader: NodeId } {
    const replica = this.#replica
    const { view: term, id } = replica
    if (this.#primary !== undefined) return { role: 'leader', term, leader: id }
    const primary = replica.peers.get(replica.primary)
    if (replica.isActive && primary !== undefined && replica.isHeard(primary))
      return { role: 'follower', term, leader: primary.id }
    const isChangingView = !replica.isActive && replica.roster.members.length > 0
    return { role: isChangingView ? 'candidate' : 'follower', term, leader: 0 }
  }

  get #hearsQuorum(): boolean {
    const replica = this.#replica
    return 1 + replica.countPeers((peer) => replica.isHeard(peer)) >= replica.roster.quorum
  }

  /** A lone member leads even if it is not eligible. */
  get #mayLead(): boolean {
    return this.#isEligible || this.#replica.peers.size === 0
  }

  get #statusMessage(): MessageOf<'status'> {
    const { view, isActive, log, preparedIndex, executed, lowWatermark, snapshots } = this.#replica
    return {
      kind: 'status',
      view,
      suspicion: this.#suspicion.own,
      prePrepared: isActive ? log.last.index : 0,
      prepared: preparedIndex,
      executed,
      lowWatermark,
      logStart: log.start.index,
      snapshots,
    }
  }

  #handle(event: MachineEvent): void {
    const replica = this.#replica
    switch (event.type) {
      case 'tick':
        return this.#tick()
      case 'receive':
        return this.#receive(event.message)
      case 'propose':
        if (this.#primary !== undefined) return this.#primary.propose(event.id, event.data)
        return replica.emit({ type: 'proposalsDropped', id: event.id, reason: 'not-leader' })
      case 'request':
        return this.#client.call(event.id, event.request)
      case 'read':
        return this.#reads.add(event.id)
      case 'persisted':
        replica.durability.complete(event.sequence)
        return this.#agreement.persisted(event.sequence)
      case 'applied':
        this.#appliedIndex = event.index
        return
      case 'snapshotWanted':
        return this.#client.wantSnapshot()
      case 'compacted':
        return this.#transfer.compacted(event.snapshot, event.keepEntries, event.digest)
      case 'snapshotInstalled':
        return this.#installed(event.from, event.transferId, event.snapshot)
      case 'peerUnreachable': {
        const peer = replica.peers.get(event.peer)
        if (peer !== undefined && event.isGone === true) peer.isGone = true
        return
      }
      case 'peerReachable':
        return replica.peers.has(event.peer) ? replica.send(event.peer, this.#statusMessage) : undefined
      case 'transferLeadership':
        if (replica.peers.has(event.to)) this.#primary = undefined
        return
      case 'setEligible':
        this.#isEligible = event.eligible
        return
      case 'changeConfiguration':
        return replica.emit({ type: 'configurationRefused', id: event.id, reason: 'not-ready' })
      default:
    }
  }

  #receive(message: Message): void {
    const replica = this.#replica
    const peer = replica.peers.get(message.from)
    if (peer === undefined) return
    if (message.type === 'installSnapshot' || message.type === 'installSnapshotReply')
      return this.#transfer.receive(message)
    const opened = message.type === 'protocol' ? replica.keys.open(peer.id, message.data) : undefined
    if (opened === undefined) return
    peer.heardMs = replica.nowMs
    peer.isGone = false
    this.#dispatch(peer, opened)
  }

  #dispatch(peer: Peer, message: PbftMessage): void {
    const from = peer.id
    switch (message.kind) {
      case 'request':
        return this.#requests.receive(message.operation, this.#primary)
      case 'pre-prepare':
        return this.#agreement.receivePrePrepare(from, message)
      case 'prepare':
        return this.#agreement.receivePrepare(from, message)
      case 'commit':
        return this.#agreement.receiveCommit(from, message)
      case 'checkpoint':
        return this.#execution.receiveCheckpoint(from, message)
      case 'view-change':
        return this.#viewChange.receiveViewChange(from, message)
      case 'new-view':
        return this.#viewChange.receiveNewView(from, message)
      case 'suspicions':
        return this.#suspicion.receiveSuspicions(message)
      case 'status':
        peer.status = message
        return this.#suspicion.receiveStatus(from, message)
      case 'fetch-digests':
        return this.#catchUp.receiveFetchDigests(from, message)
      case 'digests':
        return this.#catchUp.receiveDigests(from, message)
      case 'fetch':
        return this.#catchUp.receiveFetch(from, message)
      case 'data':
        this.#viewChange.receiveData(message)
        return this.#catchUp.receiveData(message)
      case 'fetch-snapshot':
        return this.#transfer.receiveFetchSnapshot(from, message)
      case 'read':
        return this.#reads.receiveRead(from, message)
      case 'read-reply':
        return this.#reads.receiveReply(from, message)
    }
  }

  /** Resends messages only on heartbeats, so that a flood of statuses causes no flood of replies. */
  #tick(): void {
    const replica = this.#replica
    if (replica.nowMs < this.#nextHeartbeatMs) return
    this.#nextHeartbeatMs = replica.nowMs + replica.options.heartbeatMs
    this.#announce()
    for (const peer of replica.peers.values()) {
      if (!replica.isHeard(peer)) continue
      this.#suspicion.retransmit(peer)
      this.#primary?.retransmit(peer)
      this.#agreement.retransmit(peer)
      this.#execution.retransmit(peer)
    }
    this.#viewChange.tick()
    this.#catchUp.tick()
    this.#transfer.tick(this.#catchUp.isFetching)
    this.#requests.tick()
    this.#client.tick()
    this.#reads.tick()
    if (this.#suspicion.isStalled || this.#reads.isStalled) this.#client.nudge()
  }

  #installed(from: NodeId, transferId: number, snapshot: SnapshotMeta): void {
    if (!this.#transfer.installed(from, transferId, snapshot)) return
    this.#appliedIndex = snapshot.index
    this.#execution.restored()
    this.#requests.restored()
    this.#client.restored()
  }

  /** Lets each part make progress, in the order in which they depend on each other. */
  #advance(): void {
    const replica = this.#replica
    this.#execution.run()
    if (!this.#primary?.isCurrent || !this.#mayLead || !this.#hearsQuorum) this.#primary = undefined
    this.#reviewView()
    const newView = this.#viewChange.advance(this.#mayLead)
    if (newView !== undefined) this.#primary = new Primary(replica, this.#agreement, newView)
    this.#agreement.resume()
    this.#execution.run()
    this.#client.advance()
    this.#primary?.prePrepare()
    this.#reads.advance()
    const isSuspicious = this.#suspicion.own !== undefined
    if (this.#announced.view !== replica.view || this.#announced.isSuspicious !== isSuspicious)
      this.#announce()
    this.#reportStateChange()
  }

  #reviewView(): void {
    const replica = this.#replica
    const { view } = replica
    const hasResigned =
      replica.primary === replica.id && (replica.isActive ? this.#primary === undefined : !this.#mayLead)
    this.#suspicion.review({
      isPrimaryUnfit: hasResigned || this.#agreement.equivocatedView === view,
      requestMs: this.#requests.oldestMs,
    })
    // The backups follow a primary that suspects itself, so it must stop leading for good.
    if (replica.view !== view || this.#suspicion.own !== undefined) this.#primary = undefined
  }

  #announce(): void {
    this.#announced = { view: this.#replica.view, isSuspicious: this.#suspicion.own !== undefined }
    this.#replica.multicast(this.#statusMessage)
  }

  #reportStateChange(): void {
    const reported = this.#reported
    const state = this.#currentRole
    if (reported.role === state.role && reported.term === state.term && reported.leader === state.leader)
      return
    this.#reported = state
    this.#replica.emit({ type: 'stateChanged', ...state })
  }
}
