import type { Random } from '../../core/contracts/world.ts'
import type { MachineOptions } from '../machine.ts'
import { type NodeId, raftDefaults } from '../raft/types.ts'
import type { CopyState } from './copy-state.ts'
import type { Journal } from './journal.ts'
import { type Body, encodeEnvelope } from './messages.ts'
import { latest, noStamps, raised, type Stamps } from './stamps.ts'
import { copiesOf, type View } from './view.ts'

/** What this replica knows of another. It is recreated for each view, since the node may have a new replica by then. */
export class Peer {
  readonly id: NodeId
  heardMs: number
  /** The writes on the peer's disk, or `undefined` until it has sent a message in this view. */
  known: Stamps | undefined
  /** The peer's last heartbeat. */
  beat: (Body<'beat'> & { readonly known: Stamps }) | undefined
  /** This replica has every write that the peer had accepted by this time. */
  freshMs = Number.NEGATIVE_INFINITY

  constructor(id: NodeId, heardMs: number) {
    this.id = id
    this.heardMs = heardMs
  }
}

/** The context that the parts of a `ConvergentMachine` share: the state, the peers, the time and the outbox. */
export class Core {
  readonly self: NodeId
  readonly state: CopyState
  readonly journal: Journal
  readonly heartbeatMs: number
  /** A peer that has been silent for this long counts as away. */
  readonly silenceMs: number
  nowMs: number
  peers: ReadonlyMap<NodeId, Peer> = new Map()
  /** True once this replica is leaving the group, and takes no more calls. */
  isSealed = false
  /** A random base for this run's request IDs, so that late replies to an earlier run match none. */
  readonly firstId: number
  readonly #startedMs: number
  #lastId: number

  constructor(options: MachineOptions, state: CopyState, journal: Journal, random: Random, nowMs: number) {
    this.self = options.id
    this.state = state
    this.journal = journal
    this.heartbeatMs = options.heartbeatMs ?? raftDefaults.heartbeatMs
    this.silenceMs = options.electionTimeoutMs ?? raftDefaults.electionTimeoutMs
    this.nowMs = nowMs
    this.#startedMs = nowMs
    this.firstId = random.integer(1, 2 ** 30) * 2 ** 22
    this.#lastId = this.firstId
  }

  get view(): View {
    return this.state.view
  }

  get isHolder(): boolean {
    return this.view.holders.includes(this.self)
  }

  /** Whether this replica has recently heard from a majority of the holders. */
  get hasQuorum(): boolean {
    const { holders } = this.view
    return 2 * holders.filter((id) => this.isHeard(id)).length > holders.length
  }

  /** The latest stamp that this replica has heard of. */
  get clock(): number {
    return Math.max(latest(this.state.known), latest(this.state.top))
  }

  isHeard(id: NodeId): boolean {
    const heardMs = id === this.self ? this.nowMs : this.peers.get(id)?.heardMs
    return heardMs !== undefined && this.nowMs - heardMs <= this.silenceMs
  }

  /** Whether a peer counts as down. After a start, peers get `silenceMs` to send their first message. */
  isAway(id: NodeId): boolean {
    return !this.isHeard(id) && this.nowMs - this.#startedMs > this.silenceMs
  }

  nextId(): number {
    return ++this.#lastId
  }

  meetPeers(): void {
    const replicas = copiesOf(this.view)
    const others = replicas.includes(this.self) ? replicas.filter((id) => id !== this.self) : []
    const heardMs = (id: NodeId): number => this.peers.get(id)?.heardMs ?? Number.NEGATIVE_INFINITY
    this.peers = new Map(others.map((id) => [id, new Peer(id, heardMs(id))]))
  }

  /** Raises a holder's own entry in `known` to the clock. That is safe, since its next write gets a later stamp. */
  keepUp(): void {
    if (this.isHolder) this.state.know(raised(noStamps, this.self, this.clock))
  }

  send(to: NodeId | readonly NodeId[], body: Body): void {
    const recipients = typeof to === 'number' ? [to] : to
    if (recipients.length === 0) return
    const data = encodeEnvelope({ view: this.view, known: this.state.known, body })
    for (const id of recipients) this.journal.send(id, data)
  }
}
