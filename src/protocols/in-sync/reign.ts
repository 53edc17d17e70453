import { type GroupView, nextBeatMs } from '../machine.ts'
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

/** After this many election timeouts without a possible commit, waiting callers get an error. */
const stuckTimeouts = 2
/** Election timeouts between rounds of hand-over offers. Each offer blocks writes for a while. */
const offerTimeouts = 3

/**
 * The leader's state for one epoch of primary-backup or chain replication: commits, reads and hand-over. The commit
 * index is Kafka's high watermark: the lowest index that every in-sync replica has on disk.
 */
export class Reign {
  readonly feed: Feed
  readonly #options: ReignOptions
  readonly #core: SyncCore
  readonly #reads: LeaderReads
  readonly #lineUp: LineUp
  /** The index of the empty entry that begins the epoch. */
  readonly #firstIndex: number
  #route: Route = { line: [], behind: [], sinceRound: 0 }
  readonly #uncommitted: Uncommitted
  #heartbeatDueMs = 0
  #announceDueMs = Number.POSITIVE_INFINITY
  #transfer: Transfer | undefined
  #nextOfferMs = 0
  #offers = 0

  constructor(options: ReignOptions) {
    const { core, view, gone } = options
    this.#options = options
    this.#core = core
    this.feed = new Feed(core)
    this.#reads = new LeaderReads(core)
    this.#firstIndex = core.log.lastIndex + 1
    this.#lineUp = new LineUp(core, view, this.#firstIndex, gone)
    this.#uncommitted = new Uncommitted(core)
    this.#reroute()
    this.#uncommitted.append('empty', [new Uint8Array(0)])
    this.#heartbeat()
  }

  /** Whether the epoch's first entry has committed, so that this leader knows all earlier commits. */
  get isEstablished(): boolean {
    return this.#core.commitIndex >= this.#firstIndex
  }

  get hasEnough(): boolean {
    return this.#lineUp.line.length >= this.#lineUp.minimum
  }

  /**
   * Whether a stuck leader must step down, so that proposers learn that their outcome is unknown. An epoch takes no
   * proposals until it is established, so it need not end before that.
   */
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
      if (this.#transfer !== undefined && nowMs >= this.#transfer.deadlineMs) this.#transfer = undefined
      this.check(true)
    }
    if (nowMs >= this.#announceDueMs) this.#announceCommit()
  }

  viewChanged(view: GroupView): void {
    this.#lineUp.viewChanged(view)
    this.check()
  }

  /** Re-evaluates which followers keep up, and acts on the result. */
  check(isBeatDue = false): void {
    this.#lineUp.check(this.feed.peers)
    if (this.#reroute() || isBeatDue) this.#heartbeat()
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
    if (!admitProposal(this.#core, this.#uncommitted, id, data, false)) return
    this.#uncommitted.append('command', data)
    this.feed.replicate()
  }

  /** Starts a linearizable read. Every counted replica must confirm it, since any of them could be the next leader. */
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

  /** Commits and confirms what it can, after a disk write has finished or a follower has replied. */
  advance(): void {
    this.#commit()
    this.#confirmReads()
    const { commitIndex, log } = this.#core
    const transfer = this.#transfer
    if (transfer === undefined || transfer.hasToldTarget || commitIndex < log.lastIndex) return
    transfer.hasToldTarget = true
    this.#core.send(transfer.to, { type: 'timeoutNow' })
  }

  /** Recounts the uncommitted bytes, since a snapshot received before this epoch can move the commit index. */
  recountBytes(): void {
    this.#uncommitted.recount()
  }

  get #isStuck(): boolean {
    return this.#lineUp.stuckMs >= stuckTimeouts * this.#core.options.electionTimeoutMs
  }

  #refusalOf(data: readonly Uint8Array[]): 'out-of-sync' | 'transferring' | 'overloaded' | undefined {
    if (!this.hasEnough) return 'out-of-sync'
    if (this.#transfer !== undefined || !this.isEstablished) return 'transferring'
    return hasRoomFor(this.#core.options, this.#uncommitted.bytes, data) ? undefined : 'overloaded'
  }

  /** Commits up to the lowest index that all counted replicas have on disk, if there are enough of them. */
  #commit(): void {
    const { log, commitIndex, durability, nowMs, options } = this.#core
    const index = this.#leastOf(matchIndexOf, durability.persistedIndex)
    if (index <= commitIndex || index < this.#firstIndex) return
    if (this.#lineUp.counted.length < this.#lineUp.minimum) return
    this.#uncommitted.commitTo(index)
    // Entries in flight will carry the commit index.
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

  /** The lowest value among all replicas that must acknowledge. `ownValue` stands for this one. */
  #leastOf(valueOf: (peer: Progress) => number, ownValue: number): number {
    let least = ownValue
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

  #heartbeat(): void {
    const { nowMs, options } = this.#core
    this.#heartbeatDueMs = nextBeatMs(nowMs, options.heartbeatMs)
    this.#options.relay?.announce(this.#route, this.feed.round + 1)
    this.#beginRound()
  }

  /** Updates the route and the feed. Returns whether the route changed. */
  #reroute(): boolean {
    const { line, behind } = this.#lineUp
    if (line === this.#route.line && behind.join() === this.#route.behind.join()) return false
    const route = { line, behind, sinceRound: this.feed.round + 1 }
    this.#route = route
    const fed = this.#options.style.fedBy(this.#core.id, route)
    this.feed.setPeers([...line.slice(1), ...behind], fed, route.sinceRound)
    return true
  }

  /** An ineligible or removed leader offers the lead to each heir in turn, and keeps leading until one accepts. */
  #offerLead(): void {
    const { isEligible, id, nowMs, options } = this.#core
    if (isEligible && !this.#lineUp.isDismissed(id)) return
    const { heirs } = this.#lineUp
    if (heirs.length === 0 || nowMs < this.#nextOfferMs || this.#transfer !== undefined) return
    const heir = heirs[this.#offers % heirs.length] as NodeId
    this.#offers += 1
    if (this.#offers % heirs.length === 0)
      this.#nextOfferMs = nowMs + offerTimeouts * options.electionTimeoutMs
    this.transferTo(heir)
  }
}

const matchIndexOf = (peer: Progress): number => peer.matchIndex
const ackedRoundOf = (peer: Progress): number => peer.ackedRound
