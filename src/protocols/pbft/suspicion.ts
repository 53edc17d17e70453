import type { ByteString } from '../../core/base/bytes.ts'
import type { NodeId } from '../raft/types.ts'
import type { MessageOf } from './messages.ts'
import type { Peer, Replica } from './replica.ts'
import { statements } from './statements.ts'

/** The view's timeout doubles at most this many times. */
const maxDoublings = 5

/** The evidence against the current view from the replica's other parts. */
export interface ViewEvidence {
  /** True if this replica is the primary but cannot lead, or has caught the primary lying. */
  readonly isPrimaryUnfit: boolean
  /** When the oldest pending client request arrived, or `Infinity` if there is none. */
  readonly requestMs: number
}

/**
 * Decides when a PBFT view ends (OSDI section 4.5.2).
 *
 * In the paper, a backup whose timer expires leaves the view on its own, and is useless until the others follow. Here
 * it signs a suspicion and keeps working. The suspicions of f + 1 replicas end the view, and prove that to any
 * replica. So no replica is ever alone in a view.
 */
export class Suspicion {
  readonly #replica: Replica
  #own: ByteString | undefined
  /** The other replicas' verified suspicions of the current view. */
  readonly #others = new Map<NodeId, ByteString>()
  #view: number
  #executed: number
  /** Since when this replica has waited for the view to begin, or for a slot to be executed, or `Infinity`. */
  #waitingMs = Number.POSITIVE_INFINITY
  #doublings = 0
  #hasTimedOut = false
  /** The number of views since one last made progress. */
  #failedViews = 0

  constructor(replica: Replica) {
    this.#replica = replica
    this.#view = replica.view
    this.#executed = replica.executed
  }

  /** This replica's signed suspicion, for its status message. It is withdrawn when the primary recovers. */
  get own(): ByteString | undefined {
    return this.#own
  }

  /** Whether this replica's slots have waited so long that the others should start timing the primary too. */
  get isStalled(): boolean {
    return this.#replica.isActive && this.#replica.nowMs - this.#waitingMs >= this.#timeoutMs / 2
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

  /** Updates this replica's suspicion, and enters the next view if enough replicas suspect. */
  review({ isPrimaryUnfit, requestMs }: ViewEvidence): void {
    const replica = this.#replica
    this.#syncWithReplica()
    const isTimed = replica.isActive || this.#hasQuorumInView
    const isWaiting = isTimed && (!replica.isActive || replica.executed < replica.log.last.index)
    this.#waitingMs = isWaiting ? Math.min(this.#waitingMs, replica.nowMs) : Number.POSITIVE_INFINITY
    // A request gets twice the timeout, since it may be queued behind others.
    const timerStartMs = Math.min(this.#waitingMs, requestMs + this.#timeoutMs)
    const isLate = replica.nowMs - timerStartMs >= this.#timeoutMs
    const isSuspect = isTimed && (isPrimaryUnfit || isLate || this.#hasPrimaryLeft)
    this.#hasTimedOut = isLate
    if (isSuspect) this.#own ??= replica.keys.sign(statements.suspicion(replica.view + 1))
    else this.#own = undefined
    this.#endView()
  }

  get #timeoutMs(): number {
    return this.#replica.options.electionTimeoutMs * 2 ** this.#doublings
  }

  /** A view change's timer starts only once this holds, so that a minority does not race through the views. */
  get #hasQuorumInView(): boolean {
    const replica = this.#replica
    const peersInView = replica.countPeers(
      (peer) => peer.status.view >= replica.view && replica.isHeard(peer),
    )
    return 1 + peersInView >= replica.roster.quorum
  }

  /** Whether the primary is silent, or suspects itself. Once every primary has, the timer paces the views instead. */
  get #hasPrimaryLeft(): boolean {
    const replica = this.#replica
    const primary = replica.peers.get(replica.primary)
    if (primary === undefined) return false
    const maySkipTimer = replica.isActive || this.#failedViews < replica.roster.members.length
    return !replica.isHeard(primary) || (this.#others.has(primary.id) && maySkipTimer)
  }

  #syncWithReplica(): void {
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
    this.#syncWithReplica()
  }
}
