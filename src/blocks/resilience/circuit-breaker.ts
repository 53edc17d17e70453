import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { doubledMs } from '../../core/base/backoff.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { RollingCounts } from './rolling-counts.ts'

/** When calls to a failing dependency stop, and when they are tried again. */
export interface BreakerRules {
  /** Opens after so many failures in a row. Default: off. */
  readonly failures?: number
  /** Opens when this share of the calls in the window failed. Default 0.5. */
  readonly failureRate?: number
  /** A call that takes longer is slow. Default: none is. */
  readonly slowerThan?: Duration
  /** Opens when this share of the calls in the window was slow. Default 0.8. */
  readonly slowRate?: number
  /** Shares count from so many calls on. Default 10. */
  readonly callsMin?: number
  /** Default '10s'. */
  readonly window?: Duration
  /** Pause before a call is tried again; twice as long after each trial that fails. Default '5s'. */
  readonly openFor?: Duration
  /** Default '1m'. */
  readonly openForMax?: Duration
  /** Trials at the same time, all of which must succeed. Default 1. */
  readonly trials?: number
  /** Opens for all instances once enough of them see failure. Only for policies of a service (`althing.resilience`). */
  readonly shared?: boolean
  /** So large a part of the instances that call the dependency must see failure, and never fewer than two. Default 0.3. */
  readonly quorum?: number
}

const breakerDefaults = {
  failureRate: 0.5,
  slowRate: 0.8,
  callsMin: 10,
  window: '10s',
  openFor: '5s',
  openForMax: '1m',
  trials: 1,
  quorum: 0.3,
} as const satisfies BreakerRules

export interface BreakerBounds {
  readonly failures: number
  readonly failureRate: number
  readonly slowerThanMs: number
  readonly slowRate: number
  readonly callsMin: number
  readonly windowMs: number
  readonly openForMs: number
  readonly openForMsMax: number
  readonly trials: number
  readonly quorum: number
}

export type BreakerState = 'closed' | 'open' | 'half-open'

export type CallOutcome = 'success' | 'failure'

/** Who hears what calls have made of a breaker. */
export interface BreakerListener {
  opened(): void
  closed(): void
  /** A call was refused that could have been a trial, had {@link CircuitBreaker.beginTrials} been called. */
  trialWanted(): void
}

/** While a breaker readmits calls, it lets through this share of them at least. */
const readmittedMin = 0.1
/** Another instance is trying. */
const heldRetryMs = 100

/**
 * Decides whether a call may be made. Pure: time and randomness are given.
 *
 *     closed --- too many fail or are slow ---> open --- after a pause ---> half-open (some trials)
 *        ^------------------- all succeed -------------------------------------|  |
 *                                              ^--------- one fails --------------|
 *
 * One that is shared is held open by what all instances have agreed on, and readmits calls little by little.
 */
export class CircuitBreaker {
  readonly bounds: BreakerBounds
  readonly #random: { float(): number }
  readonly #counts: RollingCounts<'calls' | 'failures' | 'slow'>
  #state: BreakerState | 'held' | 'readmitting' = 'closed'
  #failuresInARow = 0
  /** Openings since it was last closed. */
  #openings = 0
  #openUntilMs = 0
  #trialsBegun = 0
  #trialsDone = 0
  /** From then on, more trials may begin. The earlier ones still count: the dependency may just be slow. */
  #trialsUntilMs = 0
  #phase = 0
  #readmitFromMs = 0
  #readmitUntilMs = 0
  listener: BreakerListener | undefined

  constructor(bounds: BreakerBounds, random: { float(): number }) {
    this.bounds = bounds
    this.#random = random
    this.#counts = new RollingCounts(bounds.windowMs, ['calls', 'failures', 'slow'])
  }

  state(nowMs: number): BreakerState {
    if (this.#state === 'held') return 'open'
    if (this.#state === 'readmitting') return nowMs >= this.#readmitUntilMs ? 'closed' : 'half-open'
    return this.#state === 'open' && nowMs >= this.#openUntilMs ? 'half-open' : this.#state
  }

  /** Any call in the window. */
  hasSucceeded(nowMs: number): boolean {
    const { calls, failures } = this.#counts.totals(nowMs)
    return calls > failures
  }

  /** Calls in the window. */
  calls(nowMs: number): number {
    return this.#counts.totals(nowMs).calls
  }

  get isClosed(): boolean {
    return this.#state === 'closed'
  }

  /** Changes when it opens, closes or is held. A call belongs to the phase in which it was admitted, and says nothing about later ones. */
  get phase(): number {
    return this.#phase
  }

  /** 0: the call may be made, and its end is to be told to {@link record} or {@link withdraw}. Else milliseconds until the next trial. */
  admit(nowMs: number): number {
    if (this.#state === 'closed') return 0
    if (this.#state === 'readmitting') return this.#readmit(nowMs)
    if (this.#state === 'open' || this.#state === 'held') {
      if (nowMs < this.#openUntilMs) return this.#openUntilMs - nowMs
      if (this.#state === 'held') {
        this.listener?.trialWanted()
        return heldRetryMs
      }
      this.beginTrials(nowMs)
    } else if (nowMs >= this.#trialsUntilMs) this.beginTrials(nowMs)
    if (this.#trialsBegun >= this.bounds.trials) return Math.max(1, this.#trialsUntilMs - nowMs)
    this.#trialsBegun += 1
    return 0
  }

  record(phase: number, outcome: CallOutcome, durationMs: number, nowMs: number): void {
    if (phase !== this.#phase) return
    const isSlow = durationMs > this.bounds.slowerThanMs
    if (this.#state === 'half-open' || this.#state === 'held')
      return this.#recordTrial(outcome === 'success' && !isSlow, nowMs)
    this.#counts.add('calls', nowMs)
    if (isSlow) this.#counts.add('slow', nowMs)
    if (outcome === 'success') this.#failuresInARow = 0
    else {
      this.#failuresInARow += 1
      this.#counts.add('failures', nowMs)
    }
    if ((outcome === 'failure' || isSlow) && this.#isTooMuch(nowMs)) this.#open(nowMs)
  }

  /** A call that was admitted and says nothing about the dependency: it was never made, or its caller left. */
  withdraw(phase: number): void {
    if (phase === this.#phase && this.#state === 'half-open' && this.#trialsBegun > 0) this.#trialsBegun -= 1
  }

  #open(nowMs: number): void {
    const { openForMs: minMs, openForMsMax: maxMs } = this.bounds
    const pauseMs = doubledMs({ minMs, maxMs }, this.#openings)
    this.#state = 'open'
    this.#nextPhase()
    this.#openings += 1
    // Many instances notice at the same moment, and must not all come back at the same moment.
    this.#openUntilMs = nowMs + pauseMs * (0.8 + 0.4 * this.#random.float())
    this.listener?.opened()
  }

  close(): void {
    this.#state = 'closed'
    this.#nextPhase()
    this.#openings = 0
    this.#failuresInARow = 0
    this.#counts.clear()
  }

  /** Lets no call through, until another method says so. From `dueMs` on, callers are told that a trial is wanted. */
  hold(dueMs: number): void {
    this.#state = 'held'
    this.#nextPhase()
    this.#openUntilMs = dueMs
  }

  /** Closes little by little: a dependency that has just come back is not flooded. */
  readmit(nowMs: number, overMs: number): void {
    this.close()
    this.#state = 'readmitting'
    this.#readmitFromMs = nowMs
    this.#readmitUntilMs = nowMs + overMs
  }

  beginTrials(nowMs: number): void {
    this.#state = 'half-open'
    this.#trialsBegun = 0
    this.#trialsUntilMs = nowMs + this.bounds.openForMs
  }

  /** As {@link hold}, but the trials under way still count. */
  suspendTrials(dueMs: number): void {
    this.#state = 'held'
    this.#openUntilMs = dueMs
  }

  #nextPhase(): void {
    this.#phase += 1
    this.#trialsDone = 0
  }

  #recordTrial(hasSucceeded: boolean, nowMs: number): void {
    if (!hasSucceeded) return this.#open(nowMs)
    this.#trialsDone += 1
    if (this.#trialsDone < this.bounds.trials) return
    this.close()
    this.listener?.closed()
  }

  #readmit(nowMs: number): number {
    const leftMs = this.#readmitUntilMs - nowMs
    if (leftMs <= 0) {
      this.#state = 'closed'
      return 0
    }
    const share = 1 - leftMs / (this.#readmitUntilMs - this.#readmitFromMs)
    return this.#random.float() < Math.max(readmittedMin, share) ? 0 : leftMs
  }

  #isTooMuch(nowMs: number): boolean {
    const bounds = this.bounds
    if (this.#failuresInARow >= bounds.failures) return true
    const { calls, failures, slow } = this.#counts.totals(nowMs)
    if (calls < bounds.callsMin) return false
    return failures >= bounds.failureRate * calls || slow >= bounds.slowRate * calls
  }
}

/** Throws `invalid-argument`. */
export function parseBreaker(rules: BreakerRules, random: { float(): number }): CircuitBreaker {
  assertKnownOptions(rules, [...Object.keys(breakerDefaults), 'failures', 'slowerThan', 'shared'])
  const given = withDefaults(breakerDefaults, rules)
  const { slowerThan } = rules
  const openForMs = durationArgument('breaker.openFor', given.openFor, 1)
  const bounds = {
    failures:
      rules.failures === undefined
        ? Number.POSITIVE_INFINITY
        : wholeNumber('breaker.failures', rules.failures, 1, 1_000_000),
    failureRate: shareArgument('breaker.failureRate', given.failureRate),
    slowerThanMs:
      slowerThan === undefined
        ? Number.POSITIVE_INFINITY
        : durationArgument('breaker.slowerThan', slowerThan, 1),
    slowRate: shareArgument('breaker.slowRate', given.slowRate),
    callsMin: wholeNumber('breaker.callsMin', given.callsMin, 1, 1_000_000),
    windowMs: durationArgument('breaker.window', given.window, 10),
    openForMs,
    openForMsMax: Math.max(openForMs, durationArgument('breaker.openForMax', given.openForMax, 1)),
    trials: wholeNumber('breaker.trials', given.trials, 1, 1_000_000),
    quorum: shareArgument('breaker.quorum', given.quorum),
  }
  return new CircuitBreaker(bounds, random)
}

/** More than nothing, at most all. */
function shareArgument(field: string, value: number): number {
  if (!(value > 0 && value <= 1)) throw invalidArgument(field, value, 'a number above 0 and at most 1')
  return value
}
