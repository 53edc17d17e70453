import { assert } from '../../core/base/assert.ts'
import type { Random } from '../../core/contracts/world.ts'
import type { NodeId } from '../raft/types.ts'
import { epochEnds } from './history.ts'
import type { Packet, Propose, Sequenced } from './packets.ts'
import { Session } from './session.ts'
import type { ZabCore } from './zab-core.ts'

/** A follower's state within one session with its leader. */
interface Link {
  readonly session: Session
  /** `adopting` lasts from NEWLEADER until its write is durable. */
  phase: 'discovery' | 'synchronisation' | 'adopting' | 'adopted' | 'broadcast'
  /** The log matches the leader's before this index. After TRUNC, the next write removes any later entries. */
  nextIndex: number
  ackedIndex: number
  /** The index of the last proposal before NEWLEADER. */
  historyEnd: number
}

/** A Zab follower's or observer's side of all three phases, with one leader. A broken session restarts at discovery. */
export class Following {
  readonly leader: NodeId
  readonly #core: ZabCore
  readonly #random: Random
  #link: Link | undefined
  /** The nonce of the CEPOCH that awaits a reply, or 0 before it is sent. */
  #nonce = 0
  /** The epoch that this member has promised to this leader, and to no other. */
  #promisedEpoch = 0
  #heardMs: number
  #isHeir = false

  constructor(core: ZabCore, random: Random, leader: NodeId) {
    this.leader = leader
    this.#core = core
    this.#random = random
    this.#heardMs = core.nowMs
  }

  /** Whether the leader has asked this member to succeed it. */
  get isHeir(): boolean {
    return this.#isHeir
  }

  get isOver(): boolean {
    return this.#core.nowMs >= this.#timeoutAtMs
  }

  get isUpToDate(): boolean {
    return this.#link?.phase === 'broadcast'
  }

  get nextDeadlineMs(): number {
    return Math.min(this.#timeoutAtMs, this.#link?.session.breaksAtMs ?? Number.POSITIVE_INFINITY)
  }

  /** Drops the session, if there is one, and asks for a new one. */
  connect(): void {
    this.#link = undefined
    this.#nonce = 0
    this.#sendEpoch()
  }

  /** Handles an invitation: the leader sees no working session. If it does not know ours, the PONG gets a CLOSE. */
  invited(): void {
    if (this.#link === undefined) this.#sendEpoch()
    else this.#link.session.send({ kind: 'PONG', round: 0 })
  }

  tick(): void {
    if (this.#link?.session.isBroken === true) this.connect()
  }

  persisted(): void {
    if (this.#link !== undefined) this.#acknowledge(this.#link)
    else if (this.#nonce === 0) this.#sendEpoch()
  }

  /** Handles NEWEPOCH, and opens a session (step f.1.2). */
  newEpoch(epoch: number, nonce: number, sessionId: number): void {
    const core = this.#core
    if (this.#link !== undefined || nonce !== this.#nonce || epoch < core.term) return
    if (epoch > core.term) {
      core.acceptEpoch(epoch)
      this.#promisedEpoch = epoch
    }
    const { log, commitIndex, credentials } = core
    const session = new Session(core, this.leader, sessionId)
    const ackedIndex = log.lastIndex
    this.#link = { session, phase: 'discovery', nextIndex: ackedIndex + 1, ackedIndex, historyEnd: 0 }
    this.#heardMs = core.nowMs
    const isPromise = this.#promisedEpoch === epoch
    session.send({ kind: 'ACKEPOCH', isPromise, ...credentials, epochEnds: epochEnds(log, commitIndex) })
  }

  closed(epoch: number, sessionId: number): void {
    if (this.#link?.session.is(epoch, sessionId) === true) this.connect()
  }

  /** Handles a packet, and returns whether it belongs to the current session. */
  receive(epoch: number, packet: Sequenced): boolean {
    const link = this.#link
    if (link === undefined || !link.session.is(epoch, packet.session)) return false
    this.#heardMs = this.#core.nowMs
    if (this.#core.leader === this.leader) this.#core.heardFromLeader(this.leader, 0)
    for (const next of link.session.receive(packet)) this.#handle(link, next)
    this.tick()
    return true
  }

  get #timeoutAtMs(): number {
    return this.#heardMs + this.#core.options.electionTimeoutMs
  }

  /** Sends CEPOCH (step f.1.1) once the log is durable, so that the leader can rely on the following ACKEPOCH. */
  #sendEpoch(): void {
    const core = this.#core
    if (core.durability.persistedIndex < core.log.lastIndex) return
    this.#nonce ||= this.#random.integer(1, 2 ** 40)
    core.post(this.leader, { kind: 'CEPOCH', nonce: this.#nonce })
  }

  #handle(link: Link, packet: Packet): void {
    switch (packet.kind) {
      case 'DIFF':
        return advance(link, 'discovery', 'synchronisation')
      case 'TRUNC':
        link.nextIndex = packet.index + 1
        link.ackedIndex = packet.index
        return advance(link, 'discovery', 'synchronisation')
      case 'PROPOSE':
        return this.#accept(link, packet)
      case 'NEWLEADER':
        advance(link, 'synchronisation', 'adopting')
        link.historyEnd = link.nextIndex - 1
        this.#core.adoptHistory()
        return this.#acknowledge(link)
      case 'COMMIT-LD':
        advance(link, 'adopted', 'broadcast')
        this.#core.heardFromLeader(this.leader, 0)
        return this.#deliver(link, packet.index)
      case 'COMMIT':
        return this.#deliver(link, packet.index)
      case 'PING':
        return link.session.send({ kind: 'PONG', round: packet.round })
      case 'HANDOVER':
        this.#isHeir = this.#core.isVoter && this.#core.mayCampaign
        return
      default:
        // After SNAP, the snapshot arrives outside the session, and a new session follows.
        return
    }
  }

  /** Accepts proposals (step f.3.1), skipping any that came with the history. */
  #accept(link: Link, { entries, committed }: Propose): void {
    const fresh = entries.filter(({ index }) => index >= link.nextIndex)
    const first = fresh[0]
    if (first !== undefined) {
      assert(link.phase !== 'discovery' && first.index === link.nextIndex, 'proposals come without a gap', {
        phase: link.phase,
        index: first.index,
        expected: link.nextIndex,
      })
      this.#core.overwrite(fresh)
      link.nextIndex += fresh.length
    }
    if (committed > 0) this.#deliver(link, committed)
  }

  /** Commits up to `index` (steps f.2.2 and f.3.2). */
  #deliver({ phase, nextIndex }: Link, index: number): void {
    assert(phase === 'broadcast' && index < nextIndex, 'a commit follows its proposal', {
      phase,
      index,
      nextIndex,
    })
    this.#core.commitTo(index)
  }

  /** Acknowledges the proposals that are on disk. */
  #acknowledge(link: Link): void {
    const index = Math.min(this.#core.durability.persistedIndex, link.nextIndex - 1)
    if (link.phase === 'adopting' && this.#core.areEpochsDurable && index >= link.historyEnd) {
      link.phase = 'adopted'
      link.session.send({ kind: 'ACK-LD', index })
    } else if (index > link.ackedIndex) link.session.send({ kind: 'ACK', index })
    link.ackedIndex = index
  }
}

function advance(link: Link, from: Link['phase'], to: Link['phase']): void {
  assert(link.phase === from, 'a session goes through its phases in order', { phase: link.phase, to })
  link.phase = to
}
