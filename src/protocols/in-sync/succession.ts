import type { GroupView } from '../machine.ts'
import type { NodeId } from '../raft/types.ts'
import type { SyncCore } from './sync-core.ts'
import { filledUp } from './view-rules.ts'

/** An ineligible replica waits this many more election timeouts. After that, it is better than no leader. */
const reluctantTimeouts = 3

/**
 * Decides when a follower claims the next epoch from group 1, the cluster's metadata. Only in-sync replicas claim, in
 * the order of the set. A false suspicion costs only time: group 1 grants one claim, and the old leader cannot commit
 * without the claimant.
 */
export class Succession {
  readonly #core: SyncCore
  readonly #gone: Set<NodeId>
  #askAgainMs = 0
  /** The leader of `epoch` has asked this replica to take over. */
  #invitation = { epoch: 0, untilMs: 0 }

  constructor(core: SyncCore, gone: Set<NodeId>) {
    this.#core = core
    this.#gone = gone
  }

  invited(): void {
    const { term, nowMs, options, isEligible } = this.#core
    if (isEligible) this.#invitation = { epoch: term, untilMs: nowMs + options.electionTimeoutMs }
  }

  viewChanged(): void {
    this.#askAgainMs = 0
  }

  /** When this replica should claim the next epoch, or `Infinity` for never. */
  dueMs({ sync }: GroupView): number {
    const { id, term, heardMs, options, isEligible } = this.#core
    const position = sync.inSync.indexOf(id)
    if (position < 0 || sync.epoch !== term) return Number.POSITIVE_INFINITY
    if (this.#isInvited) return this.#askAgainMs
    let livePredecessors = 0
    for (let at = 0; at < position; at++) if (!this.#gone.has(sync.inSync[at] as NodeId)) livePredecessors++
    const isLeaderGone = position === 0 || this.#gone.has(sync.inSync[0] as NodeId)
    // Each live predecessor gets half an election timeout to claim first. A leader that may be alive gets two halves.
    const turn = isLeaderGone ? livePredecessors / 2 : (1 + livePredecessors) / 2
    const reluctance = isEligible || sync.inSync.length === 1 ? 0 : reluctantTimeouts
    return Math.max(this.#askAgainMs, heardMs + (turn + reluctance) * options.electionTimeoutMs)
  }

  /** Claims the next epoch, if that is due, with this replica at the head of the in-sync set. */
  tick(view: GroupView): void {
    const { id, nowMs, options } = this.#core
    if (nowMs < this.dueMs(view)) return
    const [leader = id, ...rest] = view.sync.inSync
    const others = rest.filter((replica) => replica !== id)
    const keepsLeader = leader !== id && this.#isInvited
    const inSync = filledUp([id, ...others, ...(keepsLeader ? [leader] : [])], view)
    this.#askAgainMs = nowMs + 2 * options.heartbeatMs
    // The next epoch routes nothing through the old leader until it is heard from again.
    if (leader !== id && !keepsLeader) this.#gone.add(leader)
    const sync = { epoch: view.sync.epoch + 1, inSync }
    this.#core.emitLast({ type: 'changeView', revision: view.revision, sync })
  }

  get #isInvited(): boolean {
    const { epoch, untilMs } = this.#invitation
    return epoch === this.#core.term && this.#core.nowMs < untilMs
  }
}
