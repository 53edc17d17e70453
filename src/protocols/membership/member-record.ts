import { isLive } from './claim.ts'
import type { Suspicion } from './suspicion.ts'
import type { Claim, MemberDetails, MemberId, MemberState, MemberView } from './types.ts'

/** After this many slow answers in a row, a member counts as degraded. A single one may be due to the network. */
const maxSlowAnswers = 2

/** What this member of a SWIM group knows about one other member. */
export class MemberRecord {
  readonly id: MemberId
  details: MemberDetails
  claim: Claim
  /** Set exactly while the current claim is `suspect`. */
  suspicion: Suspicion | undefined
  /** If the member has failed, the members that suspected it. */
  blamedBy: readonly MemberId[] = []
  /** The state that was last reported in a `changed` effect. */
  shown: MemberState | undefined
  sinceMs: number
  /** When the member failed or left, or 0 while it is live. */
  endedMs = 0
  recoveredUntilMs = 0
  #roundTripMs: number | undefined
  /** The local health score that the member last reported. */
  score: number | undefined
  #slowAnswers = 0

  constructor(claim: Claim, details: MemberDetails, nowMs: number) {
    this.id = claim.id
    this.claim = claim
    this.details = details
    this.sinceMs = nowMs
  }

  get isLive(): boolean {
    return isLive(this.claim)
  }

  /** The current claim, including the member's details. */
  get fullClaim(): Claim {
    return { ...this.claim, details: this.details }
  }

  state(nowMs: number): MemberState {
    const { state } = this.claim
    if (state !== 'alive') return state
    if (this.details.degraded !== '' || this.isSlow) return 'degraded'
    return nowMs < this.recoveredUntilMs ? 'recovered' : 'alive'
  }

  get isSlow(): boolean {
    return this.#slowAnswers >= maxSlowAnswers
  }

  answered(roundTripMs: number, slowMs: number): void {
    this.#roundTripMs = roundTripMs
    this.#slowAnswers = roundTripMs > slowMs ? Math.min(maxSlowAnswers, this.#slowAnswers + 1) : 0
  }

  view(nowMs: number): MemberView {
    const { claim, details, suspicion } = this
    return {
      id: this.id,
      address: details.address,
      tags: details.tags,
      state: this.state(nowMs),
      sinceMs: this.sinceMs,
      incarnation: claim.incarnation,
      degraded: details.degraded === '' && this.isSlow ? 'response-time' : details.degraded,
      suspectedBy: [...(suspicion?.by ?? this.blamedBy)],
      roundTripMs: this.#roundTripMs,
      healthScore: this.score,
    }
  }
}
