import { compareClaims, equalDetails, isLive } from './claim.ts'
import type { Core } from './core.ts'
import { MemberRecord } from './member-record.ts'
import { Suspicion } from './suspicion.ts'
import { type Claim, type MemberDetails, type MemberId, membershipLimits } from './types.ts'

/** Applies SWIM claims (a member is alive, suspect, failed or has left) to the member list, and gossips new ones. */
export class Claims {
  readonly #core: Core
  readonly #onNamesake: (address: string) => void
  /** True while the members being added are new only to this member, so that they need not be gossiped. */
  isNewHere = false

  /** `onNamesake` is called with the address of another process that is reported to use this member's name. */
  constructor(core: Core, onNamesake: (address: string) => void) {
    this.#core = core
    this.#onNamesake = onNamesake
  }

  /** Applies a peer's full state. As in memberlist, a failure becomes a suspicion, which can still be refuted. */
  takeState(claims: readonly Claim[]): void {
    for (const claim of claims) {
      const record = this.#core.records.get(claim.id)
      if (claim.state === 'failed' && record?.isLive === true) {
        this.#learnDetails(record, claim)
        this.take({ ...claim, state: 'suspect' })
      } else this.take(claim)
    }
  }

  /** Applies a gossiped claim. A stale claim, or one about a member that does not fit, changes nothing. */
  take(claim: Claim): void {
    if (claim.incarnation >= membershipLimits.maxIncarnation) return
    if (claim.id === this.#core.options.id) {
      this.#applyToSelf(claim)
      return
    }
    const record = this.#core.records.get(claim.id)
    if (record === undefined) this.#applyToUnknown(claim)
    else this.#applyToKnown(record, claim)
  }

  /** Suspects a member that did not answer this member's own probe. */
  suspect(record: MemberRecord): void {
    const { id, incarnation, state } = record.claim
    if (state === 'alive') this.#core.stats.suspicions++
    this.take({ id, incarnation, state: 'suspect', by: this.#core.options.id })
  }

  /** Declares a member failed once its suspicion has timed out without a refutation. */
  settle(): void {
    const { suspects, stats, options, nowMs } = this.#core
    for (const record of [...suspects]) {
      if (record.suspicion === undefined || record.suspicion.dueMs > nowMs) continue
      const { id, incarnation } = record.claim
      stats.failures++
      this.take({ id, incarnation, state: 'failed', by: options.id })
    }
  }

  /** Overrides a claim about this member by announcing a higher incarnation. */
  refute(incarnation: number): void {
    this.#core.stats.refutations++
    this.#core.updateSelf({ incarnation: incarnation + 1 })
  }

  setDetails(details: MemberDetails): void {
    const { self } = this.#core
    if (!equalDetails(self.details, details))
      this.#core.updateSelf({ incarnation: self.incarnation + 1, details })
  }

  forget(record: MemberRecord): void {
    const core = this.#core
    if (record.isLive) core.toggleInDigest(record.claim)
    core.records.delete(record.id)
    core.order.remove(record.id)
    core.suspects.delete(record)
    core.recovering.delete(record)
    core.news.remove(record.id)
    core.emit({ type: 'forgotten', id: record.id })
  }

  #applyToSelf(claim: Claim): void {
    const { self, health } = this.#core
    // A member that has left refutes nothing.
    if (self.state !== 'alive' || claim.incarnation < self.incarnation) return
    if (claim.state === 'suspect' || claim.state === 'failed') health.change(1)
    else if (claim.state === 'alive' && this.#isOwn(claim)) return
    this.refute(claim.incarnation)
  }

  /** Whether a claim about this member is its own, rather than from before a restart or from a namesake. */
  #isOwn({ incarnation, details }: Claim): boolean {
    const { self } = this.#core
    if (details === undefined) return true
    if (incarnation === self.incarnation && equalDetails(details, self.details)) return true
    if (details.address !== self.details.address) this.#onNamesake(details.address)
    return false
  }

  #applyToUnknown(claim: Claim): void {
    const core = this.#core
    const { details } = claim
    // Ignore an unknown member that has already failed or left.
    if (details === undefined || !isLive(claim) || !this.#hasRoom()) return
    const alive: Claim = { id: claim.id, incarnation: claim.incarnation, state: 'alive', by: '' }
    const record = new MemberRecord(alive, details, core.nowMs)
    core.records.set(claim.id, record)
    core.order.add(claim.id)
    core.toggleInDigest(alive)
    if (!this.isNewHere) core.news.add({ ...alive, details })
    core.changed(record)
    if (claim.state === 'suspect') this.#applyToKnown(record, claim)
  }

  /** Adopts a claim that overrides the recorded one, and gossips it. An equal claim may confirm a suspicion. */
  #applyToKnown(record: MemberRecord, claim: Claim): void {
    const order = compareClaims(claim, record.claim)
    if (order === 0) this.#confirm(record, claim)
    if (order <= 0) return
    const core = this.#core
    const { id, incarnation, state, by } = claim
    const wasLive = record.isLive
    if (state === 'alive' && claim.details === undefined) return
    if (wasLive) core.toggleInDigest(record.claim)
    const hasNewDetails = this.#learnDetails(record, claim)
    record.claim = { id, incarnation, state, by }
    if (record.isLive) core.toggleInDigest(record.claim)
    if (state === 'suspect') this.#beginSuspicion(record, by)
    else this.#endSuspicion(record)
    if (wasLive !== record.isLive) this.#livenessChanged(record)
    core.news.add(state === 'alive' ? record.fullClaim : record.claim)
    if (hasNewDetails) core.detailsChanged(record)
    else core.changed(record)
  }

  /** Adopts the claim's address and tags. Returns whether they changed. */
  #learnDetails(record: MemberRecord, { details, incarnation }: Claim): boolean {
    if (details === undefined || incarnation < record.claim.incarnation) return false
    if (equalDetails(details, record.details)) return false
    record.details = details
    return true
  }

  #livenessChanged(record: MemberRecord): void {
    const core = this.#core
    if (!record.isLive) {
      record.endedMs = core.nowMs
      core.order.remove(record.id)
      core.recovering.delete(record)
      return
    }
    record.endedMs = 0
    record.recoveredUntilMs = core.nowMs + core.options.recoveredMs
    core.recovering.add(record)
    core.order.add(record.id)
  }

  #confirm(record: MemberRecord, { state, by }: Claim): void {
    if (state !== 'suspect' || record.suspicion?.confirm(by) !== true) return
    // The first few confirmations are gossiped like the suspicion itself.
    record.claim = { ...record.claim, by }
    this.#core.news.add(record.claim)
  }

  #beginSuspicion(record: MemberRecord, by: MemberId): void {
    const { nowMs, suspects } = this.#core
    record.suspicion = new Suspicion(by, nowMs, this.#suspicionBounds())
    suspects.add(record)
  }

  #endSuspicion(record: MemberRecord): void {
    record.blamedBy = record.claim.state === 'failed' ? (record.suspicion?.by ?? [record.claim.by]) : []
    record.suspicion = undefined
    this.#core.suspects.delete(record)
  }

  #suspicionBounds() {
    const { options, size } = this.#core
    const { suspicionAlpha, suspicionBeta, suspicionConfirmations, probeIntervalMs } = options
    const minMs = suspicionAlpha * Math.max(1, Math.log10(size)) * probeIntervalMs
    // There must be enough members to confirm, besides this one and the suspect.
    const isDynamic = options.refinements.dynamicSuspicion && size - 2 >= suspicionConfirmations
    return { minMs, maxMs: suspicionBeta * minMs, confirmations: isDynamic ? suspicionConfirmations : 0 }
  }

  /** Whether another member fits. If the list is full, forgets the member that failed or left longest ago. */
  #hasRoom(): boolean {
    const core = this.#core
    if (core.records.size + 1 < core.options.maxMembers) return true
    let oldest: MemberRecord | undefined
    for (const record of core.records.values()) {
      if (record.endedMs > 0 && (oldest === undefined || record.endedMs < oldest.endedMs)) oldest = record
    }
    if (oldest === undefined) {
      core.stats.refusedMembers++
      return false
    }
    this.forget(oldest)
    return true
  }
}
