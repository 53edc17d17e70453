import type { ByteString } from '../../core/base/bytes.ts'
import type { NodeId } from '../raft/types.ts'
import type { MessageOf } from './messages.ts'
import type { Peer, Replica } from './replica.ts'
import { statements } from './statements.ts'

/** The patience doubles so many times at most. */
const maxDoublings = 5

/** What the rest of the replica has against the view. */
export interface Grievances {
  /** It is the primary and does not lead, or has seen the primary lie. */
  readonly isHopeless: boolean
  /** Since when a client's request has waited; infinite for none. */
  readonly requestMs: number
}

/**
 * Decides when a view ends (OSDI section 4.5.2).
 *
 * In the paper a backup whose timer expires leaves the view alone, and is of no use until the others follow. Here it signs a suspicion and works on. The suspicions
 * of f + 1 replicas end the view, and prove that to anyone. So no replica is ever alone in a view.
 */
export class Suspicion {
  readonly #replica: Replica
  #own: ByteString | undefined
  /** Those that were checked, for the view after this one. */
  readonly #others = new Map<NodeId, ByteString>()
  #view: number
  #executed: number
  /** Since when it has waited for the view to begin, or for a slot to be executed. */
  #waitingMs = Number.POSITIVE_INFINITY
  #doublings = 0
  #hasTimedOut = false
  /** Views since one made progress. */
  #failedViews = 0

  constructor(replica: Replica) {
    this.#replica = replica
    this.#view = replica.view
    this.#executed = replica.executed
  }

  /** For the status. It is taken back when the primary recovers. */
  get own(): ByteString | undefined {
    return this.#own
  }

  /** Its own slots have waited for so long that the others should learn of it. */
  get isStalled(): boolean {
    return this.#replica.isActive && this.#replica.nowMs - this.#waitingMs >= this.#patienceMs / 2
  }

  receiveStatus(from: NodeId, { view, suspicion }: MessageOf<'status'>): void {
    const replica = this.#replica
    if (suspicion === undefined || view !== replica.view) this.#others.delete(from)
    else if (
      this.#others.get(from) !== suspicion &&
      replica.keys.isSigned(from, statements.suspicion(view + 1), suspicion)
    )
      this.#others.set(from, suspicion)
  }

  receiveSuspicions({ view, votes }: MessageOf<'suspicions'>): void {
    const replica = this.#replica
    if (
      view > replica.view &&
      replica.keys.areVotes(votes, replica.roster.blocking, statements.suspicion(view))
    )
      replica.enterView(view, votes)
  }

  retransmit({ id, status }: Peer): void {
    const { view, suspicions: votes } = this.#replica
    if (status.view < view && votes.length > 0) this.#replica.send(id, { kind: 'suspicions', view, votes })
  }

  /** May enter the next view. */
  review({ isHopeless, requestMs }: Grievances): void {
    const replica = this.#replica
    this.#notice()
    const isUnderWay = replica.isActive || this.#hasQuorumInView
    const isWaiting = isUnderWay && (!replica.isActive || replica.executed < replica.log.last.index)
    this.#waitingMs = isWaiting ? Math.min(this.#waitingMs, replica.nowMs) : Number.POSITIVE_INFINITY
    // A request may stand in line behind others.
    const isLate = replica.nowMs - Math.min(this.#waitingMs, requestMs + this.#patienceMs) >= this.#patienceMs
    const isSuspect = isUnderWay && (isHopeless || isLate || this.#hasPrimaryLeft)
    this.#hasTimedOut = isLate
    this.#own = isSuspect
      ? (this.#own ?? replica.keys.sign(statements.suspicion(replica.view + 1)))
      : undefined
    this.#endView()
  }

  get #patienceMs(): number {
    return this.#replica.options.electionTimeoutMs * 2 ** this.#doublings
  }

  /** The timer of a view change starts only now, so that a minority does not run through the views. */
  get #hasQuorumInView(): boolean {
    const replica = this.#replica
    return (
      1 + replica.countPeers((peer) => peer.status.view >= replica.view && replica.isHeard(peer)) >=
      replica.roster.quorum
    )
  }

  /** It is silent, or has given up. Where every replica gives up in turn, the timer sets the pace. */
  get #hasPrimaryLeft(): boolean {
    const replica = this.#replica
    const primary = replica.peers.get(replica.primary)
    if (primary === undefined) return false
    const isHurried = replica.isActive || this.#failedViews < replica.roster.members.length
    return !replica.isHeard(primary) || (this.#others.has(primary.id) && isHurried)
  }

  #notice(): void {
    const { view, executed, log } = this.#replica
    if (view !== this.#view) {
      if (this.#hasTimedOut) this.#doublings = Math.min(maxDoublings, this.#doublings + 1)
      this.#view = view
      this.#failedViews++
      this.#own = undefined
      this.#others.clear()
      this.#waitingMs = Number.POSITIVE_INFINITY
    }
    if (executed === this.#executed) return
    this.#executed = executed
    this.#waitingMs = Number.POSITIVE_INFINITY
    if (log.termAt(executed) === view) this.#doublings = this.#failedViews = 0
  }

  #endView(): void {
    const replica = this.#replica
    const { blocking } = replica.roster
    if (this.#others.size + 1 < blocking) return
    const votes = [...this.#others]
      .filter(([signer]) => replica.isHeard(replica.peers.get(signer) as Peer))
      .map(([signer, signature]) => ({ signer, signature }))
    if (this.#own !== undefined) votes.push({ signer: replica.id, signature: this.#own })
    if (votes.length < blocking) return
    replica.enterView(replica.view + 1, votes.slice(0, blocking))
    replica.multicast({ kind: 'suspicions', view: replica.view, votes: replica.suspicions })
    this.#notice()
  }
}
