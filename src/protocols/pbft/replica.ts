import { assert } from '../../core/base/assert.ts'
import type { MachineEffect, MachineOptions } from '../machine.ts'
import { Durability } from '../raft/durability.ts'
import { completeOptions } from '../raft/options.ts'
import type { Message, NodeId, RaftOptions, RestoredState, SnapshotMeta } from '../raft/types.ts'
import { Authenticator } from './authenticator.ts'
import { encode } from '../../core/contracts/binary-format.ts'
import { entriesOf, recover, withAttestation } from './journal.ts'
import {
  type Certificate,
  maxMembers,
  messageFormat,
  type MessageOf,
  type PbftMessage,
  type Position,
  type Votes,
} from './messages.ts'
import { Roster } from './roster.ts'
import type { Slot, SlotLog } from './slot-log.ts'

export type PbftOptions = MachineOptions & {
  /** The slots between checkpoints (default 4096), equal on all members. The watermarks are four times this apart. */
  readonly checkpointInterval?: number
}

/** What this replica knows of another. `status` is the peer's own, unverified claim. */
export interface Peer {
  readonly id: NodeId
  status: MessageOf<'status'>
  /** When its last authenticated message arrived. */
  heardMs: number
  /** True if the transport reports that its process has exited. */
  isGone: boolean
}

/** When a message may be sent. A `durable` one asserts the replica's state, and waits until that is on disk. */
export type Departure = 'now' | 'durable'

const maxWrites = 1_024

const noStatus: MessageOf<'status'> = {
  kind: 'status',
  view: 0,
  suspicion: undefined,
  prePrepared: 0,
  prepared: 0,
  executed: 0,
  lowWatermark: 0,
  logStart: 0,
  snapshots: [],
}

/** The state that all parts of a PBFT replica share, and the current step's effects. A step writes at most once. */
export class Replica {
  readonly id: NodeId
  readonly options: RaftOptions
  readonly checkpointInterval: number
  readonly roster: Roster
  readonly keys: Authenticator
  readonly peers = new Map<NodeId, Peer>()
  readonly log: SlotLog
  readonly durability: Durability
  nowMs: number
  /** `log.start.index <= executed <= committed <= log.last.index`. */
  executed: number
  committed: number
  /** The last stable checkpoint. */
  lowWatermark: number
  /** The attestations of this replica's newest snapshots, oldest first. */
  snapshots: readonly Position[]
  #view: number
  #suspicions: Votes
  #prepared: Certificate | undefined
  #preparedView: number
  #mustWrite = false
  /** The slots up to here need no write. */
  #writtenIndex: number
  #installed: SnapshotMeta | undefined
  #effects: MachineEffect[] = []
  #durableMessages: Message[] = []

  constructor(options: PbftOptions, voters: readonly NodeId[], restored: RestoredState, nowMs: number) {
    const { id, keyring, checkpointInterval = 4_096 } = options
    assert(keyring !== undefined, 'PBFT needs a keyring')
    assert(voters.length <= maxMembers, `PBFT runs on at most ${maxMembers} members`, {
      voters: voters.length,
    })
    assert(
      Number.isSafeInteger(checkpointInterval) && checkpointInterval > 0,
      'checkpointInterval is an integer > 0',
      { checkpointInterval },
    )
    const recovered = recover(restored)
    this.id = id
    this.options = completeOptions(options)
    this.checkpointInterval = checkpointInterval
    this.roster = new Roster(voters.includes(id) ? voters : [])
    this.keys = new Authenticator(id, this.roster.members, keyring)
    this.nowMs = nowMs
    this.log = recovered.log
    this.durability = new Durability(this.log.last.index)
    this.executed = this.lowWatermark = this.log.start.index
    this.committed = recovered.executed
    this.snapshots = recovered.snapshots
    this.#view = recovered.view
    this.#suspicions = recovered.suspicions
    this.#prepared = recovered.prepared
    this.#preparedView = recovered.preparedView
    this.#writtenIndex = this.log.last.index
    for (const peer of this.roster.members)
      if (peer !== id) this.peers.set(peer, { id: peer, status: noStatus, heardMs: nowMs, isGone: false })
  }

  get view(): number {
    return this.#view
  }

  /** The proof that the previous view has ended. Empty if the replica entered this view in another way. */
  get suspicions(): Votes {
    return this.#suspicions
  }

  /** The prepared certificate for the next view change. Absent if it was lost in a crash. */
  get prepared(): Certificate | undefined {
    return this.#prepared
  }

  /** The view of that certificate, even if it was lost. */
  get preparedView(): number {
    return this.#preparedView
  }

  /** How far the replica has prepared in this view, or 0. */
  get preparedIndex(): number {
    return this.#prepared?.claim.view === this.#view ? this.#prepared.claim.index : 0
  }

  get primary(): NodeId {
    return this.roster.primaryOf(this.#view)
  }

  /** Whether the view change is over. The log shows that, since each view begins with its own null request. */
  get isActive(): boolean {
    return this.log.lastTerm === this.#view
  }

  /** The sequence number of the write that makes the current state durable. */
  get sequence(): number {
    return this.durability.sequence + (this.#mustWrite ? 1 : 0)
  }

  /** Whether the disk lags so far that the replica must stop taking slots. A quorum can proceed without it. */
  get isDiskBehind(): boolean {
    const { sequence, durableSequence, persistedIndex } = this.durability
    const unwrittenBytes = this.log.bytesAfter(Math.max(persistedIndex, this.log.start.index))
    return sequence - durableSequence > maxWrites || unwrittenBytes > this.options.uncommittedBytesMax
  }

  isHeard({ heardMs, isGone }: Peer): boolean {
    return !isGone && this.nowMs - heardMs < this.options.electionTimeoutMs
  }

  countPeers(test: (peer: Peer) => boolean): number {
    let count = 0
    for (const peer of this.peers.values()) if (test(peer)) count++
    return count
  }

  enterView(view: number, suspicions: Votes): void {
    this.#view = view
    this.#suspicions = suspicions
    this.#mustWrite = true
  }

  /** Remembers a snapshot even after its file is gone, since a lagging replica needs f + 1 witnesses for one. */
  attest(snapshot: Position): void {
    this.snapshots = withAttestation(this.snapshots, snapshot)
    this.#mustWrite = true
  }

  setPrepared(certificate: Certificate): void {
    this.#prepared = certificate
    this.#preparedView = certificate.claim.view
    this.#mustWrite = true
  }

  /** Writes the slots, replacing the log from the first one's index on. */
  write(slots: readonly Slot[]): void {
    const first = slots[0]
    if (first === undefined) return
    assert(first.index > this.committed, 'a committed slot never changes', { index: first.index })
    this.log.cutAfter(first.index - 1)
    this.log.append(slots)
    this.durability.truncated(first.index)
    this.#writtenIndex = Math.min(this.#writtenIndex, first.index - 1)
    this.#mustWrite = true
    this.#followLog()
  }

  /** Restarts the log after a snapshot that it does not lead to. `log.start` must already be that snapshot. */
  restartLog(snapshot: SnapshotMeta): void {
    this.#installed = snapshot
    this.durability.replaced(snapshot.index)
    this.#writtenIndex = snapshot.index
    this.#mustWrite = true
    this.#followLog()
  }

  emit(effect: MachineEffect): void {
    this.#effects.push(effect)
  }

  send(to: NodeId, message: PbftMessage, departure: Departure = 'now'): void {
    this.#post(to, encode(messageFormat, message), departure)
  }

  multicast(message: PbftMessage, departure: Departure = 'now'): void {
    if (this.peers.size === 0) return
    const body = encode(messageFormat, message)
    for (const to of this.peers.keys()) this.#post(to, body, departure)
  }

  /** Ends the step, and returns its effects. */
  takeEffects(): MachineEffect[] {
    const effects = this.#effects
    if (this.#mustWrite) effects.unshift(this.#takeWrite())
    // Every write includes the hard state, so this barrier covers all of them.
    const after = this.durability.hardStateBarrier
    for (const message of this.#durableMessages) effects.push({ type: 'send', message, after })
    this.#effects = []
    this.#durableMessages.length = 0
    return effects
  }

  /** Enters the view of the last slot, since a committed slot of a later view proves that view. */
  #followLog(): void {
    if (this.log.lastTerm > this.#view) this.enterView(this.log.lastTerm, [])
  }

  #post(to: NodeId, body: Uint8Array, departure: Departure): void {
    const data = this.keys.seal(to, body)
    const message: Message = { type: 'protocol', from: this.id, to, term: this.#view, data }
    if (departure === 'now') this.#effects.push({ type: 'send', message, after: 0 })
    else this.#durableMessages.push(message)
  }

  #takeWrite(): MachineEffect {
    const { index, digest } = this.log.last
    const snapshot = this.#installed
    const entries = entriesOf(this.log.slice(this.#writtenIndex), index, this.#view, {
      lastDigest: digest,
      prepared: this.#prepared,
      suspicions: this.#suspicions,
      executed: this.executed,
      snapshots: this.snapshots,
    })
    this.#mustWrite = false
    this.#writtenIndex = index
    this.#installed = undefined
    const hardState = { term: this.#view, vote: this.#preparedView }
    const sequence = this.durability.begin(index, true)
    return { type: 'persist', sequence, hardState, entries, ...(snapshot && { snapshot }) }
  }
}
