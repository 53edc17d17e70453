import { checkDefaults } from './check-plan.ts'
import type { CheckTiming } from './check-types.ts'
import type { HealthResult, HealthState, InstanceHealth } from './discovery-types.ts'

type HealthThresholds = Pick<
  CheckTiming,
  'unhealthyAfter' | 'healthyAfter' | 'flapChangesMax' | 'flapWindowMs'
>

const resultsKept = 8

/**
 * Turns single health check results into an instance's health. It does no I/O: the caller passes the time.
 *
 * The verdict changes only after several consecutive results against it. If it changes too often, it is *flapping*.
 * The instance then stays unhealthy until a whole window passes without a change, so traffic does not swing.
 */
export class HealthTracker {
  readonly #thresholds: HealthThresholds
  #verdict: HealthState
  #streak: { readonly ok: boolean; readonly length: number } = { ok: true, length: 0 }
  /** Times of the last changes of the verdict, at most `flapChangesMax + 1`. */
  #changesMs: readonly number[] = []
  #isFlapping = false
  #results: readonly HealthResult[] = []

  /** Continues from the state and results of `initial`. The times of its earlier changes are unknown. */
  constructor(
    initial: HealthState | InstanceHealth,
    thresholds: HealthThresholds = checkDefaults,
    nowMs = 0,
  ) {
    const { state, results, flapping } =
      typeof initial === 'string' ? { state: initial, results: [], flapping: false } : initial
    this.#verdict = state
    this.#results = results.slice(0, resultsKept)
    this.#thresholds = thresholds
    this.#isFlapping = flapping
    // Keep a flapping instance unhealthy for a whole window, the longest that the previous tracker could have.
    if (flapping) this.#changesMs = [nowMs]
  }

  get health(): InstanceHealth {
    const state = this.#isFlapping ? 'unhealthy' : this.#verdict
    return { state, flapping: this.#isFlapping, results: this.#results }
  }

  /** Records a result. Returns true if the published health has changed. */
  record(result: HealthResult, nowMs: number): boolean {
    const before = this.health
    this.#results = [result, ...this.#results].slice(0, resultsKept)
    const length = this.#streak.ok === result.ok ? this.#streak.length + 1 : 1
    this.#streak = { ok: result.ok, length }
    this.#updateVerdict(nowMs)
    this.#updateFlapping(nowMs)
    return before.state !== this.health.state || before.flapping !== this.#isFlapping
  }

  #updateVerdict(nowMs: number): void {
    const { ok, length } = this.#streak
    const { healthyAfter, unhealthyAfter, flapChangesMax } = this.#thresholds
    const verdict = ok ? 'healthy' : 'unhealthy'
    if (verdict === this.#verdict || length < (ok ? healthyAfter : unhealthyAfter)) return
    // The first verdict does not count as a change.
    if (this.#verdict !== 'unknown') this.#changesMs = [...this.#changesMs, nowMs].slice(-flapChangesMax - 1)
    this.#verdict = verdict
  }

  #updateFlapping(nowMs: number): void {
    const { flapChangesMax, flapWindowMs } = this.#thresholds
    const recent = this.#changesMs.filter((changeMs) => nowMs - changeMs < flapWindowMs)
    if (recent.length > flapChangesMax) this.#isFlapping = true
    else if (recent.length === 0) this.#isFlapping = false
  }
}
