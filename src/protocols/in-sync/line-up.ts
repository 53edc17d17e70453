import type { GroupView } from '../machine.ts'
import type { Progress } from '../raft/progress.ts'
import type { NodeId } from '../raft/types.ts'
import type { SyncCore } from './sync-core.ts'
import { filledUp, haveArrived, minimumOf } from './view-rules.ts'

/** How well a follower keeps up. All times but `lastReplyMs` exclude the leader's own stalls. */
/**  */
interface Pace {
  lastReplyMs: number
  heardMs: number
  /** The follower's mark: the leader's last index at `owedMs`. Once it is reached, the mark moves to the new end. */
  owedIndex: number
  owedMs: number
}

/** How many election timeouts a follower may take to reach the end of the log. */
const lagTimeouts = 2

/**
 * Tracks which replicas keep up with the leader (the `line`), and asks group 1, the cluster's metadata, to record
 * them as the in-sync set.
 *
 *     behind ── reaches the end of the log in time ──> line ── has all that is committed, and group 1 agrees ──> in sync
 *
 * A commit waits for every replica that is, or may become, part of the recorded set. So a replica counts from before
 * it is requested until its removal is confirmed.
 */
export class LineUp {
  readonly #core: SyncCore
  readonly #firstIndex: number
  readonly #suspected: ReadonlySet<NodeId>
  readonly #paces = new Map<NodeId, Pace>()
  #view: GroupView
  #line: readonly NodeId[]
  #counted: readonly NodeId[] = []
  /** Every replica in a set that was requested on the basis of the current view. */
  #requested: readonly NodeId[] = []
  #nextRequestMs = 0
  #evaluatedMs: number
  /** Elapsed time without this node's own stalls, for which no follower is to blame. */
  #awakeMs = 0
  #unstuckMs = 0

  /** `firstIndex` is the epoch's first entry. `gone` is the live set of replicas suspected to be down. */
  constructor(core: SyncCore, view: GroupView, firstIndex: number, gone: ReadonlySet<NodeId>) {
    this.#core = core
    this.#view = view
    this.#firstIndex = firstIndex
    this.#suspected = gone
    this.#evaluatedMs = core.nowMs
    this.#line = view.sync.inSync.filter((id) => !gone.has(id))
    this.#updateCounted()
  }

  /** The leader, then the followers that keep up. The array is replaced when it changes. */
  get line(): readonly NodeId[] {
    return this.#line
  }

  /** The replicas that must acknowledge each commit and each read, including the leader. */
  get counted(): readonly NodeId[] {
    return this.#counted
  }

  get behind(): readonly NodeId[] {
    return [...new Set([...this.#counted, ...this.#view.members])].filter((id) => !this.#line.includes(id))
  }

  get minimum(): number {
    return minimumOf(this.#view)
  }

  /** How long commits have been waiting for a lagging replica, or for enough replicas. */
  get stuckMs(): number {
    return this.#awakeMs - this.#unstuckMs
  }

  /** The members that could take over as leader at once. */
  get heirs(): readonly NodeId[] {
    const { members, sync } = this.#view
    return this.#line.slice(1).filter((id) => members.includes(id) && sync.inSync.includes(id))
  }

  /** Whether `id` is no longer a member, and the members can do without it. */
  isDismissed(id: NodeId): boolean {
    const { members, sync } = this.#view
    if (members.includes(id)) return false
    if (!sync.inSync.includes(id)) return true
    const staying = this.#line.filter((replica) => members.includes(replica) && sync.inSync.includes(replica))
    return haveArrived(this.#view) && staying.length >= this.minimum
  }

  /** Forgets earlier requests: each is either reflected in this view, or will never be granted. */
  viewChanged(view: GroupView): void {
    this.#view = view
    this.#requested = []
    this.#nextRequestMs = 0
  }

  /** Re-evaluates the followers. Called on each heartbeat, and when the view or a peer's status changes. */
  check(peers: ReadonlyMap<NodeId, Progress>): void {
    const { nowMs, options, id: self } = this.#core
    this.#awakeMs += Math.min(nowMs - this.#evaluatedMs, 2 * options.heartbeatMs)
    this.#evaluatedMs = nowMs
    for (const id of [...this.#paces.keys()]) if (!peers.has(id)) this.#paces.delete(id)
    const inTime = [...peers.values()].filter((peer) => this.#hasKeptUp(peer)).map(({ id }) => id)
    const joining = inTime.filter((id) => !this.#line.includes(id))
    const line = [...this.#withoutFailed(), ...joining].filter((id) => id === self || !this.isDismissed(id))
    if (line.join() !== this.#line.join()) this.#line = line
    this.#requestSet(peers)
    this.#updateCounted()
    if (this.#counted.length === line.length && line.length >= this.minimum) this.#unstuckMs = this.#awakeMs
  }

  /** Whether the follower is responsive, and has just reached its mark in time. */
  #hasKeptUp({ id, matchIndex, lastReplyMs }: Progress): boolean {
    const { lastIndex } = this.#core.log
    const nowMs = this.#awakeMs
    const pace = this.#paces.get(id) ?? { lastReplyMs, heardMs: nowMs, owedIndex: lastIndex, owedMs: nowMs }
    this.#paces.set(id, pace)
    if (lastReplyMs > pace.lastReplyMs) pace.heardMs = nowMs
    pace.lastReplyMs = lastReplyMs
    if (matchIndex < pace.owedIndex) return false
    const isInTime = !this.#lags(id)
    pace.owedIndex = lastIndex
    pace.owedMs = nowMs
    return isInTime && !this.#isSilent(id)
  }

  // Drops the silent replicas, or else the first that lags. In a chain, one failure stalls all replicas after it, so
  // the rest get a fresh deadline.
  #withoutFailed(): readonly NodeId[] {
    const silent = this.#line.filter((id) => this.#isSilent(id))
    const failed = silent.length > 0 ? silent : this.#line.filter((id) => this.#lags(id)).slice(0, 1)
    if (failed.length === 0) return this.#line
    const remaining = this.#line.filter((id) => !failed.includes(id))
    for (const [id, pace] of this.#paces) if (remaining.includes(id)) pace.owedMs = this.#awakeMs
    return remaining
  }

  #isSilent(id: NodeId): boolean {
    const heardMs = this.#paces.get(id)?.heardMs ?? this.#awakeMs
    return this.#suspected.has(id) || this.#awakeMs - heardMs >= this.#core.options.electionTimeoutMs
  }

  #lags(id: NodeId): boolean {
    const owedMs = this.#paces.get(id)?.owedMs ?? this.#awakeMs
    return this.#awakeMs - owedMs >= lagTimeouts * this.#core.options.electionTimeoutMs
  }

  /** Requests the new in-sync set. After any request, it keeps asking, since only a new view settles the outcome. */
  #requestSet(peers: ReadonlyMap<NodeId, Progress>): void {
    const { commitIndex, nowMs, options } = this.#core
    const { revision, sync } = this.#view
    // Earlier leaders may have committed anything before the epoch's first entry.
    const completeIndex = Math.max(commitIndex, this.#firstIndex)
    const isComplete = (id: NodeId): boolean =>
      sync.inSync.includes(id) || (peers.get(id)?.matchIndex ?? 0) >= completeIndex
    const inSync = filledUp(this.#line.filter(isComplete), this.#view)
    const isUnchanged = this.#requested.length === 0 && inSync.join() === sync.inSync.join()
    if (isUnchanged || nowMs < this.#nextRequestMs) return
    this.#requested = [...new Set([...this.#requested, ...inSync])]
    this.#nextRequestMs = nowMs + 2 * options.heartbeatMs
    this.#core.emitLast({ type: 'changeView', revision, sync: { epoch: sync.epoch, inSync } })
  }

  #updateCounted(): void {
    this.#counted = [...new Set([...this.#view.sync.inSync, ...this.#requested, ...this.#line])]
  }
}
