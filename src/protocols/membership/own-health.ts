import type { Claims } from './claims.ts'
import type { Core } from './core.ts'
import type { MemberId } from './types.ts'

/** A member becomes degraded at the first local health score, and healthy again at the second. */
const scoreDegraded = 4
const scoreHealthy = 1
/** For how many probe periods a peer's report that this member is slow counts. */
const reportPeriods = 10
const maxReports = 16
/** This many peers must report this member as slow, since a single reporter may be slow itself. */
const minReporters = 2

/**
 * Decides whether this member announces itself as degraded, and why. The first reason that applies wins: the
 * application's `setHealth`, an event loop stall, peers' reports of slow answers, or its own failing probes.
 */
export class OwnHealth {
  readonly #core: Core
  readonly #claims: Claims
  readonly #reports = new Map<MemberId, number>()
  #applicationReason = ''
  #stallUntilMs = 0
  #hasPoorScore = false

  constructor(core: Core, claims: Claims) {
    this.#core = core
    this.#claims = claims
  }

  setApplicationReason(degraded: string): void {
    this.#applicationReason = degraded
    this.settle()
  }

  stalled(lateMs: number): void {
    const { nowMs, options } = this.#core
    if (lateMs >= options.probeIntervalMs) this.#stallUntilMs = nowMs + options.degradedHoldMs
  }

  reportedSlow(by: MemberId): void {
    if (this.#reports.size >= maxReports && !this.#reports.has(by)) return
    this.#reports.set(by, this.#core.nowMs)
  }

  settle(): void {
    const { self } = this.#core
    if (self.state !== 'alive') return
    const degraded = this.#reason()
    if (degraded !== self.details.degraded) this.#claims.setDetails({ ...self.details, degraded })
  }

  #reason(): string {
    const { nowMs, health, options, order } = this.#core
    for (const [by, atMs] of this.#reports) {
      if (nowMs - atMs > reportPeriods * options.probeIntervalMs) this.#reports.delete(by)
    }
    if (health.score >= scoreDegraded) this.#hasPoorScore = true
    else if (health.score <= scoreHealthy) this.#hasPoorScore = false
    if (this.#applicationReason !== '') return this.#applicationReason
    if (nowMs < this.#stallUntilMs) return 'event-loop'
    if (this.#reports.size >= Math.max(1, Math.min(minReporters, order.size))) return 'response-time'
    return this.#hasPoorScore ? 'local-health' : ''
  }
}
