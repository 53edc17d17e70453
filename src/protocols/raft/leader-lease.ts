interface SentRound {
  readonly round: number
  readonly sentMs: number
}

/** The most unconfirmed rounds to track. A reply to an untracked round counts for the last tracked one. */
const maxRounds = 16

/**
 * Tracks until when a Raft leader may serve reads without a quorum (thesis section 6.4.1). A follower that answers a
 * round votes for no other node for an election timeout, unless this leader asks it to. So the lease lasts an
 * election timeout, less the clock drift, from the sending of the newest round that a quorum answered.
 */
export class LeaderLease {
  readonly #lengthMs: number
  #rounds: SentRound[] = []
  #endMs = Number.NEGATIVE_INFINITY
  #isForfeited = false

  constructor(electionTimeoutMs: number, maxDrift: number) {
    this.#lengthMs = electionTimeoutMs * (1 - maxDrift)
  }

  isHeld(nowMs: number): boolean {
    return nowMs < this.#endMs
  }

  roundBegun(round: number, nowMs: number): void {
    if (this.#isForfeited) return
    while (this.#rounds.length > 0 && (this.#rounds[0] as SentRound).sentMs + this.#lengthMs <= nowMs) {
      this.#rounds.shift()
    }
    if (this.#rounds.length < maxRounds) this.#rounds.push({ round, sentMs: nowMs })
  }

  /** Extends the lease after a quorum has answered `round`. */
  roundConfirmed(round: number): void {
    while (this.#rounds.length > 0 && (this.#rounds[0] as SentRound).round <= round) {
      this.#endMs = (this.#rounds.shift() as SentRound).sentMs + this.#lengthMs
    }
  }

  /** Drops the lease after a configuration change, since the new quorums have promised nothing yet. */
  renounce(): void {
    this.#rounds = []
    this.#endMs = Number.NEGATIVE_INFINITY
  }

  /** Drops the lease for the rest of the term, since a transfer's `timeoutNow` may arrive at any time. */
  forfeit(): void {
    this.renounce()
    this.#isForfeited = true
  }
}
