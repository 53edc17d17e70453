import type { GroupView } from '../machine.ts'
import { hasRoomFor } from '../raft/log.ts'
import type { Progress } from '../raft/progress.ts'
import { LeaderReads } from '../raft/read-index.ts'
import type { NodeId } from '../raft/types.ts'
import { Feed } from './feed.ts'
import { LineUp } from './line-up.ts'
import type { Relay, Route, Style } from './style.ts'
import type { SyncCore } from './sync-core.ts'
import { admitProposal, Uncommitted } from '../raft/proposals.ts'

export interface ReignOptions {
  readonly core: SyncCore
  readonly style: Style
  readonly relay: Relay | undefined
  readonly view: GroupView
  readonly gone: ReadonlySet<NodeId>
}

interface Transfer {
  readonly to: NodeId
  readonly deadlineMs: number
  hasToldTarget: boolean
}

/** Election timeouts without a way to commit after which those who wait are told so. */
const stuckTimeouts = 2
/** Election timeouts between two offers of a leader that should not lead: each holds up writes. */
const offerTimeouts = 3

/** All that a copy keeps only while it leads one epoch. The commit index is Kafka's high watermark: the least that any copy in sync has on its disk. */
export class Reign {
  readonly feed: Feed
  readonly #options: ReignOptions
  readonly #core: SyncCore
  readonly #reads: LeaderReads
  readonly #lineUp: LineUp
  /** Of the empty entry that the epoch begins with. */
  readonly #firstIndex: number
  #route: Route = { line: [], behind: [], sinceRound: 0 }
  readonly #tail: Uncommitted
  #heartbeatDueMs = 0
  #announceDueMs = Number.POSITIVE_INFINITY
  #transfer: Transfer | undefined
  #offerMs = 0
  #offers = 0

  constructor(options: ReignOptions) {
    const { core, view, gone } = options
    this.#options = options
    this.#core = core
    this.feed = new Feed(core)
    this.#reads = new LeaderReads(core)
    this.#firstIndex = core.log.lastIndex + 1
    this.#lineUp = new LineUp(core, view, this.#firstIndex, gone)
    this.#tail = new Uncommitted(core)
    this.#reroute()
    this.#tail.append('empty', [new Uint8Array(0)])
    this.#beat()
  }

  /** All copies in sync have followed it into its epoch, so it knows what is committed. */
  get isEstablished(): boolean {
    return this.#core.commitIndex >= this.#firstIndex
  }

  get hasEnough(): boolean {
    return this.#lineUp.line.length >= this.#lineUp.minimum
  }

  /** It ends its reign, so that proposers learn that their outcome is unknown. The next one takes no proposals until it can commit, and so needs no such end. */
  get isOver(): boolean {
    return this.isEstablished && this.#isStuck
  }

  get nextDeadlineMs(): number {
    return Math.min(this.#heartbeatDueMs, this.#announceDueMs)
  }

  end(): void {
    this.#reads.dropAll()
    this.feed.close()
  }

  tick(): void {
    const { nowMs } = this.#core
    if (nowMs >= this.#heartbeatDueMs) {
      if (nowMs >= (this.#transfer?.deadlineMs ?? nowMs)) this.#transfer = undefined
      this.look(true)
    }
    if (nowMs >= this.#announceDueMs) this.#announceCommit()
  }

  viewChanged(view: GroupView): void {
    this.#lineUp.viewChanged(view)
    this.look()
  }

  /** Judges who keeps up, and acts on it. */
  look(isBeatDue = false): void {
    this.#lineUp.look(this.feed.peers)
    if (this.#reroute() || isBeatDue) this.#beat()
    this.advance()
    if (this.#isStuck) this.#reads.dropAll()
    this.#offerLead()
  }

  propose(id: number, data: readonly Uint8Array[]): void {
    const reason = this.#refusalOf(data)
    if (reason !== undefined) {
      this.#core.emitLast({ type: 'proposalsDropped', id, reason })
      return
    }
    if (!admitProposal(this.#core, this.#tail, id, data, false)) return
    this.#tail.append('command', data)
    this.feed.replicate()
  }

  /** Whoever leads next is one of those who count now, and follows this leader no more from then on: so all of them must confirm it. */
  read(from: NodeId, id: number): void {
    this.#reads.add(from, id)
    if (this.#isStuck) this.#reads.dropAll()
    else this.#confirmReads()
  }

  transferTo(to: NodeId): void {
    if (this.#transfer?.to === to || !this.#lineUp.heirs.includes(to)) return
    const deadlineMs = this.#core.nowMs + this.#core.options.electionTimeoutMs
    this.#transfer = { to, deadlineMs, hasToldTarget: false }
    this.advance()
  }

  /** A disk went on, or a copy has answered. */
  advance(): void {
    this.#commit()
    this.#confirmReads()
    const { commitIndex, log } = this.#core
    const transfer = this.#transfer
    if (transfer === undefined || transfer.hasToldTarget || commitIndex < log.lastIndex) return
    transfer.hasToldTarget = true
    this.#core.send(transfer.to, { type: 'timeoutNow' })
  }

  /** A snapshot that came before this reign may move the commit index in it. */
  recountBytes(): void {
    this.#tail.recount()
  }

  get #isStuck(): boolean {
    return this.#lineUp.stuckMs >= stuckTimeouts * this.#core.options.electionTimeoutMs
  }

  #refusalOf(data: readonly Uint8Array[]): 'out-of-sync' | 'transferring' | 'overloaded' | undefined {
    if (!this.hasEnough) return 'out-of-sync'
    if (this.#transfer !== undefined || !this.isEstablished) return 'transferring'
    return hasRoomFor(this.#core.options, this.#tail.bytes, data) ? undefined : 'overloaded'
  }

  #commit(): void {
    const { log, commitIndex, durability, nowMs, options } = this.#core
    const index = this.#leastOf(matchIndexOf, durability.persistedIndex)
    if (index <= commitIndex || index < this.#firstIndex) return
    if (this.#lineUp.counted.length < this.#lineUp.minimum) return
    this.#tail.commitTo(index)
    // While entries are on their way they will carry the commit index.
    if (index < log.lastIndex) return
    this.#announceDueMs = Math.min(this.#announceDueMs, nowMs + options.announceDelayMs)
    if (nowMs >= this.#announceDueMs) this.#announceCommit()
  }

  #announceCommit(): void {
    this.#announceDueMs = Number.POSITIVE_INFINITY
    this.feed.announceCommit()
  }

  #confirmReads(): void {
    if (this.#reads.isConfirming) this.#reads.roundConfirmed(this.#leastOf(ackedRoundOf, this.feed.round))
    if (!this.isEstablished || !this.#reads.needsRound) return
    this.#beginRound()
    this.#confirmReads()
  }

  #leastOf(valueOf: (peer: Progress) => number, own: number): number {
    let least = own
    for (const id of this.#lineUp.counted) {
      if (id === this.#core.id) continue
      const peer = this.feed.peers.get(id)
      least = Math.min(least, peer === undefined ? 0 : valueOf(peer))
    }
    return least
  }

  #beginRound(): void {
    const round = this.feed.round + 1
    if (this.isEstablished) this.#reads.roundBegun(round)
    this.feed.beginRound(round)
  }

  #beat(): void {
    const { nowMs, options } = this.#core
    // Multiples of the interval, so that all the groups of a node beat in one turn of its loop.
    this.#heartbeatDueMs = (Math.floor(nowMs / options.heartbeatMs) + 1) * options.heartbeatMs
    this.#options.relay?.announce(this.#route, this.feed.round + 1)
    this.#beginRound()
  }

  /** Returns whether the route is another one. */
  #reroute(): boolean {
    const { line, behind } = this.#lineUp
    if (line === this.#route.line && behind.join() === this.#route.behind.join()) return false
    const route = { line, behind, sinceRound: this.feed.round + 1 }
    this.#route = route
    const fed = this.#options.style.fedBy(this.#core.id, route)
    this.feed.setPeers([...line.slice(1), ...behind], fed, route.sinceRound)
    return true
  }

  /** A leader that should not lead, or is no member any more, asks the others in turn. It leads on while none takes over. */
  #offerLead(): void {
    const { isEligible, id, nowMs, options } = this.#core
    if (isEligible && !this.#lineUp.isDismissed(id)) return
    const { heirs } = this.#lineUp
    if (heirs.length === 0 || nowMs < this.#offerMs || this.#transfer !== undefined) return
    const heir = heirs[this.#offers++ % heirs.length] as NodeId
    if (this.#offers % heirs.length === 0) this.#offerMs = nowMs + offerTimeouts * options.electionTimeoutMs
    this.transferTo(heir)
  }
}

const matchIndexOf = (peer: Progress): number => peer.matchIndex
const ackedRoundOf = (peer: Progress): number => peer.ackedRound
