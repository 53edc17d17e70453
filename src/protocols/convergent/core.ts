import type { Random } from '../../core/contracts/world.ts'
import type { MachineOptions } from '../machine.ts'
import { type NodeId, raftDefaults } from '../raft/types.ts'
import type { CopyState } from './copy-state.ts'
import type { Journal } from './journal.ts'
import { type Body, encodeLetter } from './messages.ts'
import { latest, noStamps, raised, type Stamps } from './stamps.ts'
import { copiesOf, type View } from './view.ts'

/** Another copy, as this one knows it. Made anew with each view, for the node may have a new copy by then. */
export class Peer {
  readonly id: NodeId
  heardMs: number
  /** What it has on its disk; `undefined` until it has spoken in this view. */
  known: Stamps | undefined
  /** From its last heartbeat. */
  beat: (Body<'beat'> & { readonly known: Stamps }) | undefined
  /** This copy has every write that the peer had taken by this time. */
  freshMs = Number.NEGATIVE_INFINITY

  constructor(id: NodeId, heardMs: number) {
    this.id = id
    this.heardMs = heardMs
  }
}

/** What the parts of a convergent machine share: the state, the other copies, the time and the way out. */
export class Core {
  readonly self: NodeId
  readonly state: CopyState
  readonly journal: Journal
  readonly heartbeatMs: number
  /** A peer that has been silent for so long counts as away. */
  readonly silenceMs: number
  nowMs: number
  peers: ReadonlyMap<NodeId, Peer> = new Map()
  /** This copy is leaving, and takes no more calls. */
  isSealed = false
  /** Tells this start of the copy from earlier ones, whose answers may still come. */
  readonly life: number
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
    this.life = random.integer(1, 2 ** 30) * 2 ** 22
    this.#lastId = this.life
  }

  get view(): View {
    return this.state.view
  }

  get isHolder(): boolean {
    return this.view.holders.includes(this.self)
  }

  /** In touch with a majority of the holders. */
  get hasQuorum(): boolean {
    const { holders } = this.view
    return 2 * holders.filter((id) => this.isHeard(id)).length > holders.length
  }

  /** The latest stamp that was heard of. */
  get clock(): number {
    return Math.max(latest(this.state.known), latest(this.state.top))
  }

  isHeard(id: NodeId): boolean {
    const heardMs = id === this.self ? this.nowMs : this.peers.get(id)?.heardMs
    return heardMs !== undefined && this.nowMs - heardMs <= this.silenceMs
  }

  /** A copy that has just started gives the others time to speak. */
  isAway(id: NodeId): boolean {
    return !this.isHeard(id) && this.nowMs - this.#startedMs > this.silenceMs
  }

  nextId(): number {
    return ++this.#lastId
  }

  meetPeers(): void {
    const copies = copiesOf(this.view)
    const others = copies.includes(this.self) ? copies.filter((id) => id !== this.self) : []
    const heardMs = (id: NodeId): number => this.peers.get(id)?.heardMs ?? Number.NEGATIVE_INFINITY
    this.peers = new Map(others.map((id) => [id, new Peer(id, heardMs(id))]))
  }

  /** A holder's next write will have a later stamp than any it has heard of. So it knows all of its own up to there, and may say so. */
  keepUp(): void {
    if (this.isHolder) this.state.know(raised(noStamps, this.self, this.clock))
  }

  send(to: NodeId | readonly NodeId[], body: Body): void {
    const all = typeof to === 'number' ? [to] : to
    if (all.length === 0) return
    const data = encodeLetter({ view: this.view, known: this.state.known, body })
    for (const id of all) this.journal.send(id, data)
  }
}
