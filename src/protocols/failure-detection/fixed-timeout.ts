import { invalidArgument } from '../../core/contracts/errors.ts'
import type { FailureDetector } from './failure-detector.ts'

/** Options for a failure detector with a fixed timeout. */
export interface FixedTimeoutOptions {
  /** The expected heartbeat interval in milliseconds. Default: 1,000. */
  readonly intervalMs: number
  /** The number of missed heartbeats after which the process is suspected. Default: 4. */
  readonly missedMax: number
}

/**
 * Suspects a process after a fixed number of missed heartbeats. `suspicion` counts the intervals since the last one.
 * Its detection time is predictable, but it does not adapt, so it raises repeated false alarms on a slow network.
 */
export class FixedTimeoutDetector implements FailureDetector {
  readonly #intervalMs: number
  readonly threshold: number
  #lastMs: number | undefined

  /** Throws `invalid-argument`. */
  constructor({ intervalMs = 1_000, missedMax = 4 }: Partial<FixedTimeoutOptions> = {}) {
    if (!(intervalMs > 0 && intervalMs <= 3_600_000))
      throw invalidArgument('intervalMs', intervalMs, 'greater than 0 and at most 3600000')
    if (!(missedMax >= 1 && missedMax <= 1_000)) throw invalidArgument('missedMax', missedMax, '1 to 1000')
    this.#intervalMs = intervalMs
    this.threshold = missedMax
  }

  heartbeat(nowMs: number): void {
    this.#lastMs = nowMs
  }

  suspicion(nowMs: number): number {
    return this.#lastMs === undefined ? 0 : Math.max(0, nowMs - this.#lastMs) / this.#intervalMs
  }

  isSuspected(nowMs: number): boolean {
    return this.suspicion(nowMs) >= this.threshold
  }
}
