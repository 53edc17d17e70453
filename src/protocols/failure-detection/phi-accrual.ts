import { invalidArgument } from '../../core/contracts/errors.ts'
import type { FailureDetector } from './failure-detector.ts'

/** Options for a phi accrual failure detector, which adapts to the observed heartbeat intervals. */
export interface PhiAccrualOptions {
  /** The phi at which the process is suspected. Default: 8, in theory one false alarm in 10^8 heartbeats. */
  readonly threshold: number
  /** The number of recent heartbeat intervals to learn from. Default: 200. */
  readonly windowSize: number
  /**
   * The minimum standard deviation in milliseconds, so that very regular heartbeats do not make the detector
   * oversensitive. Default: 100.
   */
  readonly deviationMsMin: number
  /** Extra milliseconds of silence to tolerate, for example for garbage collection. Default: 0. */
  readonly acceptablePauseMs: number
  /** The interval to assume until one is measured, in milliseconds, with a 25% deviation. Default: 1,000. */
  readonly firstIntervalMs: number
}

/**
 * The phi accrual failure detector (Hayashibara, Défago, Yared and Katayama, 2004). It models recent heartbeat
 * intervals as a normal distribution. Phi is -log10 of the probability that a heartbeat comes later than now, so a
 * suspicion at phi 1 is wrong one time in ten, and at 2 one in a hundred. The minimum deviation, the acceptable pause
 * and the first estimate follow Akka and Cassandra.
 */
export class PhiAccrualDetector implements FailureDetector {
  readonly threshold: number
  readonly #options: Omit<PhiAccrualOptions, 'threshold'>
  readonly #window: Float64Array
  #count = 0
  #next = 0
  #lastMs: number | undefined

  /** Throws `invalid-argument`. */
  constructor(options: Partial<PhiAccrualOptions> = {}) {
    const { threshold = 8, windowSize = 200, deviationMsMin = 100 } = options
    const { acceptablePauseMs = 0, firstIntervalMs = 1_000 } = options
    check('threshold', threshold, 0.1, 300)
    check('windowSize', windowSize, 2, 100_000)
    check('deviationMsMin', deviationMsMin, 0.001, 3_600_000)
    check('acceptablePauseMs', acceptablePauseMs, 0, 3_600_000)
    check('firstIntervalMs', firstIntervalMs, 1, 3_600_000)
    this.threshold = threshold
    this.#options = { windowSize, deviationMsMin, acceptablePauseMs, firstIntervalMs }
    this.#window = new Float64Array(Math.floor(windowSize))
    this.#add(0.75 * firstIntervalMs)
    this.#add(1.25 * firstIntervalMs)
  }

  heartbeat(nowMs: number): void {
    const last = this.#lastMs
    this.#lastMs = nowMs
    // A gap long enough to raise suspicion says nothing about the usual interval.
    if (last !== undefined && !this.#isSuspectedAfter(nowMs - last)) this.#add(nowMs - last)
  }

  suspicion(nowMs: number): number {
    return this.#lastMs === undefined ? 0 : this.#phi(nowMs - this.#lastMs)
  }

  isSuspected(nowMs: number): boolean {
    return this.suspicion(nowMs) >= this.threshold
  }

  get meanMs(): number {
    let sum = 0
    for (let i = 0; i < this.#count; i++) sum += this.#window[i] as number
    return sum / this.#count
  }

  #isSuspectedAfter(silenceMs: number): boolean {
    return this.#phi(silenceMs) >= this.threshold
  }

  #add(intervalMs: number): void {
    this.#window[this.#next] = intervalMs
    this.#next = (this.#next + 1) % this.#window.length
    this.#count = Math.min(this.#count + 1, this.#window.length)
  }

  #phi(silenceMs: number): number {
    const mean = this.meanMs
    let squares = 0
    for (let i = 0; i < this.#count; i++) squares += ((this.#window[i] as number) - mean) ** 2
    const deviation = Math.max(this.#options.deviationMsMin, Math.sqrt(squares / this.#count))
    return phiOf((silenceMs - mean - this.#options.acceptablePauseMs) / deviation)
  }
}

/** -log10 of the normal distribution's upper tail at `z` deviations. It grows monotonically, without bound. */
function phiOf(z: number): number {
  // Far out, the tail underflows a double. Use its asymptotic form, which is accurate to three digits there.
  if (z > 8) return (z * z) / 2 / Math.LN10 + Math.log10(z * Math.sqrt(2 * Math.PI))
  return -Math.log10(upperTail(z))
}

/** 1 - the normal CDF, by Lentz's continued fraction for z >= 2, and by the power series below that. */
function upperTail(z: number): number {
  if (z < 0) return 1 - upperTail(-z)
  const density = Math.exp((-z * z) / 2) / Math.sqrt(2 * Math.PI)
  if (z >= 2) {
    let fraction = z
    for (let k = 60; k >= 1; k--) fraction = z + k / fraction
    return density / fraction
  }
  let term = z
  let sum = z
  for (let k = 1; k < 60; k++) {
    term *= (z * z) / (2 * k + 1)
    sum += term
  }
  return 0.5 - density * sum
}

function check(field: string, value: number, min: number, max: number): void {
  if (!(value >= min && value <= max)) throw invalidArgument(field, value, `${min} to ${max}`)
}
