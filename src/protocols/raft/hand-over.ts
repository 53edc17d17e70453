import type { MemberCore } from './member-core.ts'
import type { Peers } from './peers.ts'
import type { NodeId } from './types.ts'

/** The steps of a leadership transfer that depend on the protocol. */
export interface Succession {
  /** Called when a transfer to this voter begins. */
  begun?(heir: NodeId): void
  /** Whether the voter has caught up enough to win. */
  isReady(heir: NodeId): boolean
  /** Tells the voter to take over at once. */
  tell(heir: NodeId): void
}

/** Leadership transfer (Raft thesis, section 3.10): picks a successor, the `heir`, and tells it once it is ready. */
export class HandOver {
  readonly #core: MemberCore
  readonly #peers: Peers
  readonly #succession: Succession
  #heir: { readonly id: NodeId; readonly deadlineMs: number; isTold: boolean } | undefined
  /** When an ineligible leader steps down, with or without an heir. */
  #resignationMs = Number.POSITIVE_INFINITY
  #hasResigned = false

  constructor(core: MemberCore, peers: Peers, succession: Succession) {
    this.#core = core
    this.#peers = peers
    this.#succession = succession
  }

  /** While true, the log must not grow, or the heir would fall behind. */
  get isInProgress(): boolean {
    return this.#heir !== undefined || this.#hasResigned
  }

  get hasResigned(): boolean {
    return this.#hasResigned
  }

  get nextDeadlineMs(): number {
    return Math.min(this.#heir?.deadlineMs ?? Number.POSITIVE_INFINITY, this.#resignationMs)
  }

  tick(): void {
    const { nowMs, isEligible, isOnlyVoter } = this.#core
    if (this.#heir !== undefined && nowMs >= this.#heir.deadlineMs) this.#heir = undefined
    if (nowMs < this.#resignationMs) return
    this.#resignationMs = Number.POSITIVE_INFINITY
    if (!isEligible && !isOnlyVoter) this.#hasResigned = true
  }

  /** Starts a transfer to a voter, since no other node could win. It is abandoned after an election timeout. */
  transferTo(to: NodeId): void {
    const { id, configuration, nowMs, options } = this.#core
    if (to === id || this.#heir?.id === to || !configuration.voters.includes(to)) return
    this.#heir = { id: to, deadlineMs: nowMs + options.electionTimeoutMs, isTold: false }
    this.#succession.begun?.(to)
    this.proceed()
  }

  /** Makes an ineligible leader step down within an election timeout, whether or not another takes over. */
  giveWay(): void {
    const { isOnlyVoter, nowMs, options } = this.#core
    if (isOnlyVoter) return
    this.#resignationMs = Math.min(this.#resignationMs, nowMs + options.electionTimeoutMs)
    const heir = this.#peers.mostAdvancedVoter()
    if (heir !== undefined && this.#heir === undefined) this.transferTo(heir.id)
  }

  /** Steps down after this leader's removal has committed. Returns the voter that should take over. */
  resign(): NodeId | undefined {
    this.#hasResigned = true
    return this.#peers.mostAdvancedVoter()?.id
  }

  /** Tells the heir to take over, if it is ready. */
  proceed(): void {
    const heir = this.#heir
    if (heir === undefined || heir.isTold || !this.#succession.isReady(heir.id)) return
    heir.isTold = true
    this.#succession.tell(heir.id)
  }
}
