import type { Staleness } from '../../core/contracts/shards.ts'
import type { Random } from '../../core/contracts/world.ts'
import {
  type GroupMachine,
  type MachineEffect,
  type MachineEvent,
  type MachineOptions,
  nextBeatMs,
  type Standing,
  unlessMalformed,
} from '../machine.ts'
import type { Configuration, NodeId, RaftStatus, RestoredState, Role } from '../raft/types.ts'
import { AntiEntropy } from './anti-entropy.ts'
import { Calls } from './calls.ts'
import type { CopyState } from './copy-state.ts'
import { Core, type Peer } from './core.ts'
import { isNews } from './entry.ts'
import { Journal, journalTerm } from './journal.ts'
import { type Body, decodeEnvelope } from './messages.ts'
import { Moves } from './moves.ts'
import type { Request } from './requests.ts'
import { StalenessMeter } from './staleness.ts'
import { covers, merged, noStamps, type Stamps, stampOf } from './stamps.ts'
import type { MakeStyle, Style } from './style.ts'
import { Tombstones } from './tombstones.ts'
import { byId, type View } from './view.ts'

export interface ConvergentParts {
  /** The state from the newest snapshot. The machine replays the journal over it, and then owns it. */
  readonly state: CopyState
  readonly style: MakeStyle
}

/** How many heartbeats' send times are remembered, to match the echoes of peers. */
const beatsKept = 256

/**
 * One replica of a leaderless group, in which every replica takes writes, as a pure state machine. The style decides
 * how calls use the other replicas. Holders are the replicas that serve now; members are those that should.
 *
 *     event ──> step ──┬─ Calls         requests, sessions, partition policy ── Style: quorum or multi-primary
 *                      ├─ AntiEntropy   hash trees
 *                      ├─ Moves         from the holders to the members
 *                      ├─ Tombstones    purges deleted keys
 *                      └─ Journal       what is durable ──> effects
 *
 * The first live member is called the leader only because one node must report a finished move to group 1, which
 * stores the views. Two such leaders at once do no harm.
 */
export class ConvergentMachine implements GroupMachine {
  readonly #core: Core
  readonly #style: Style
  readonly #calls: Calls
  readonly #antiEntropy: AntiEntropy
  readonly #moves: Moves
  readonly #tombstones: Tombstones
  readonly #meter = new StalenessMeter()
  /** True if this replica was created with the group, and does not replace a lost replica. */
  readonly #isFounder: boolean
  readonly #beatSentMs = new Map<number, number>()
  /** Numbers this replica's heartbeats. Peers echo the last number that they got. */
  #beatToken: number
  #nextBeatMs: number
  #leader: NodeId = 0
  #isEligible = true

  constructor(
    { state, style }: ConvergentParts,
    options: MachineOptions,
    restored: RestoredState,
    random: Random,
    nowMs: number,
  ) {
    for (const { data } of restored.entries) state.replay(data)
    const core = new Core(options, state, new Journal(options.id, restored), random, nowMs)
    const learn = (known: Stamps): void => {
      this.#style.learned(known)
      state.know(known)
    }
    core.meetPeers()
    this.#core = core
    this.#antiEntropy = new AntiEntropy(core, learn)
    this.#moves = new Moves(core, this.#antiEntropy)
    this.#tombstones = new Tombstones(core, this.#antiEntropy, learn)
    this.#style = style({
      core,
      antiEntropy: this.#antiEntropy,
      meter: this.#meter,
      advance: (call) => this.#calls.advance(call),
    })
    this.#calls = new Calls(core, this.#style)
    this.#isFounder = restored.initialConfiguration.voters.length > 0 && restored.votingFloor === undefined
    this.#beatToken = core.firstId
    this.#nextBeatMs = nowMs
  }

  get nextDeadlineMs(): number {
    return this.#nextBeatMs
  }

  get configuration(): Configuration {
    return this.#moves.configuration
  }

  get staleness(): Staleness {
    return this.#meter.staleness
  }

  get hints(): number {
    return this.#style.hints
  }

  /** Whether this replica takes calls, subject to the partition policy. */
  get isServing(): boolean {
    return this.#core.isHolder && !this.#core.isSealed
  }

  step(event: MachineEvent, nowMs: number): readonly MachineEffect[] {
    const core = this.#core
    core.nowMs = nowMs
    this.#handle(event)
    core.keepUp()
    return core.journal.endStep(core.state.takeRecord())
  }

  standing(nowMs: number): Standing {
    const core = this.#core
    core.nowMs = nowMs
    const role = core.isSealed ? 'leaving' : this.#style.role
    return { role: core.isHolder ? role : 'catching up', hasQuorum: core.hasQuorum }
  }

  status(): RaftStatus {
    const { firstIndex, lastIndex, persistedIndex } = this.#core.journal
    return {
      id: this.#core.self,
      role: this.#role,
      term: journalTerm,
      vote: 0,
      leader: this.#leader,
      commitIndex: persistedIndex,
      appliedIndex: persistedIndex,
      firstIndex,
      lastIndex,
      lastTerm: lastIndex === 0 ? 0 : journalTerm,
      persistedIndex,
      configuration: this.configuration,
      configurationIndex: 0,
      isEligible: this.#isEligible,
      progress: new Map(),
      nextDeadlineMs: this.#nextBeatMs,
      committedInTerm: persistedIndex > 0,
    }
  }

  configurationAt(): Configuration {
    return { voters: this.#core.view.holders }
  }

  term(index: number): number | undefined {
    const { firstIndex, lastIndex } = this.#core.journal
    return index >= firstIndex - 1 && index <= lastIndex ? Math.min(index, journalTerm) : undefined
  }

  get #role(): Role {
    return this.#leader === this.#core.self ? 'leader' : 'follower'
  }

  #handle(event: MachineEvent): void {
    const { journal, peers, nowMs } = this.#core
    switch (event.type) {
      case 'tick':
        return nowMs >= this.#nextBeatMs ? this.#tick() : undefined
      case 'request':
        return this.#calls.add(event.id, event.request as Request)
      case 'receive':
        return event.message.type === 'protocol'
          ? this.#receive(event.message.from, event.message.data)
          : undefined
      case 'view': {
        const { revision, holders, members, evicted = [] } = event.view
        return this.#adoptView({ revision, holders: byId(holders), members, evicted })
      }
      case 'persisted':
        return journal.persisted(event.sequence)
      case 'compacted':
        return journal.compacted(event.snapshot.index)
      case 'peerUnreachable': {
        const peer = peers.get(event.peer)
        // Backdate the peer's last message, so that it counts as silent at once.
        if (peer !== undefined && event.isGone === true)
          peer.heardMs = Math.min(peer.heardMs, nowMs - this.#core.silenceMs - 1)
        return
      }
      case 'setEligible':
        this.#isEligible = event.eligible
        return
      case 'propose':
        return journal.emit({ type: 'proposalsDropped', id: event.id, reason: 'not-leader' })
      case 'read':
        return journal.emit({ type: 'readDropped', id: event.id })
      case 'changeConfiguration':
        return journal.emit({ type: 'configurationRefused', id: event.id, reason: 'in-progress' })
      default:
        return
    }
  }

  #adoptView(view: View): void {
    const core = this.#core
    if (view.revision <= core.view.revision) return
    // A view that names a new, empty replica as a holder refers to an earlier replica on this node.
    if (core.view.revision === 0 && !this.#isFounder && view.holders.includes(core.self)) return
    core.state.setView(view)
    core.meetPeers()
    core.keepUp()
    this.#antiEntropy.viewChanged()
    this.#tombstones.viewChanged()
    this.#moves.viewChanged()
    this.#style.viewChanged()
    this.#tick()
  }

  #tick(): void {
    const core = this.#core
    this.#nextBeatMs = nextBeatMs(core.nowMs, core.heartbeatMs)
    if (this.#nextBeatMs <= core.nowMs) this.#nextBeatMs += core.heartbeatMs
    this.#antiEntropy.tick()
    this.#moves.tick()
    this.#tombstones.tick()
    this.#style.tick()
    this.#calls.tick()
    this.#beatSentMs.set(++this.#beatToken, core.nowMs)
    this.#beatSentMs.delete(this.#beatToken - beatsKept)
    for (const peer of core.peers.values()) {
      this.#style.beat(peer)
      this.#sendBeat(peer.id, peer.beat?.token ?? 0)
    }
    const mayLead = (id: NodeId): boolean =>
      id === core.self ? this.#isEligible : core.peers.get(id)?.beat?.mayLead !== false
    const leader = core.view.members.find((id) => core.isHeard(id) && mayLead(id)) ?? 0
    if (leader === this.#leader) return
    this.#leader = leader
    core.journal.emit({ type: 'stateChanged', role: this.#role, term: journalTerm, leader })
  }

  #sendBeat(to: NodeId, echo: number): void {
    const { top } = this.#core.state
    const { stage } = this.#moves
    this.#core.send(to, { type: 'beat', top, token: this.#beatToken, echo, stage, mayLead: this.#isEligible })
  }

  #receive(from: NodeId, data: Uint8Array): void {
    const core = this.#core
    const envelope = unlessMalformed(() => decodeEnvelope(data))
    if (envelope === undefined) return
    const { view, known, body } = envelope
    this.#adoptView(view)
    const peer = core.peers.get(from)
    if (view.revision !== core.view.revision || peer === undefined) {
      // Send the new view to a removed replica. It gets no heartbeats, and may be cut off from group 1.
      if (view.revision < core.view.revision && peer === undefined && body.type === 'beat')
        this.#sendBeat(from, 0)
      return
    }
    peer.heardMs = core.nowMs
    peer.known = merged(peer.known ?? noStamps, known)
    this.#dispatch(peer, body, known)
    core.keepUp()
    this.#calls.wake()
  }

  #dispatch(peer: Peer, body: Body, known: Stamps): void {
    switch (body.type) {
      case 'beat':
        return this.#takeBeat(peer, body, known)
      case 'fetch':
        return this.#answerFetch(peer.id, body, known)
      case 'askTops':
        return this.#antiEntropy.answerTops(peer.id, body)
      case 'tops':
        return this.#antiEntropy.takeTops(peer.id, body, known)
      case 'askLeaves':
        return this.#antiEntropy.answerLeaves(peer.id, body)
      case 'leaves':
        return this.#antiEntropy.takeLeaves(peer.id, body)
      default:
        return this.#style.receive(peer, body, known)
    }
  }

  /** The peer sent this after the heartbeat that it echoes, so freshness is measured on the local clock alone. */
  #takeBeat(peer: Peer, beat: Body<'beat'>, known: Stamps): void {
    peer.beat = { ...beat, known }
    const echoedMs = this.#beatSentMs.get(beat.echo)
    if (echoedMs !== undefined && stampOf(this.#core.state.known, peer.id) >= stampOf(beat.top, peer.id))
      peer.freshMs = Math.max(peer.freshMs, echoedMs)
  }

  #answerFetch(to: NodeId, { id, key, end }: Body<'fetch'>, known: Stamps): void {
    const { state } = this.#core
    const batch = covers(known, state.top)
      ? { items: [], next: null }
      : state.batch(key, end, ({ entry }) => isNews(entry, known))
    this.#core.send(to, { type: 'fetched', id, ...batch })
  }
}
