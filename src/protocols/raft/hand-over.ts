import type { MemberCore } from './member-core.ts'
import type { Peers } from './peers.ts'
import type { NodeId } from './types.ts'

/** What differs between the protocols. */
export interface Succession {
  /** A hand-over to this voter has begun. */
  begun?(heir: NodeId): void
  /** Whether the voter holds all that it needs to win. */
  isReady(heir: NodeId): boolean
  /** Tells the voter to take over at once. */
  tell(heir: NodeId): void
}

/** A leader's orderly end: it names a successor, and tells it once that has caught up (thesis section 3.10). */
export class HandOver {
  readonly #core: MemberCore
  readonly #peers: Peers
  readonly #succession: Succession
  #heir: { readonly id: NodeId; readonly deadlineMs: number; isTold: boolean } | undefined
  /** When a leader that should not lead goes, with or without an heir. */
  #resignationMs = Number.POSITIVE_INFINITY
  #hasResigned = false

  constructor(core: MemberCore, peers: Peers, succession: Succession) {
    this.#core = core
    this.#peers = peers
    this.#succession = succession
  }

  /** The log must not grow meanwhile: the heir would fall behind. */
  get isUnderWay(): boolean {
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

  /** Only to a voter: nobody else could win. Gives up after an election timeout. */
  transferTo(to: NodeId): void {
    const { id, configuration, nowMs, options } = this.#core
    if (to === id || this.#heir?.id === to || !configuration.voters.includes(to)) return
    this.#heir = { id: to, deadlineMs: nowMs + options.electionTimeoutMs, isTold: false }
    this.#succession.begun?.(to)
    this.proceed()
  }

  /** This member should not lead. It goes within an election timeout, whether or not another takes over. */
  giveWay(): void {
    const { isOnlyVoter, nowMs, options } = this.#core
    if (isOnlyVoter) return
    this.#resignationMs = Math.min(this.#resignationMs, nowMs + options.electionTimeoutMs)
    const heir = this.#peers.mostAdvancedVoter()
    if (heir !== undefined && this.#heir === undefined) this.transferTo(heir.id)
  }

  /** The configuration without this leader is committed. Returns the voter that should take over. */
  resign(): NodeId | undefined {
    this.#hasResigned = true
    return this.#peers.mostAdvancedVoter()?.id
  }

  /** Tells the heir as soon as it is ready. */
  proceed(): void {
    const heir = this.#heir
    if (heir === undefined || heir.isTold || !this.#succession.isReady(heir.id)) return
    heir.isTold = true
    this.#succession.tell(heir.id)
  }
}
