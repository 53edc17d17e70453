import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { doubledMs } from '../../core/base/backoff.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { RollingCounts } from './rolling-counts.ts'

/** Configures a circuit breaker, which stops calls to a failing dependency and later probes for recovery. */
export interface BreakerRules {
  /** Opens the circuit breaker after this many consecutive failures. Default: off. */
  readonly failures?: number
  /** The circuit breaker opens when this fraction of the calls in its window fail. Default 0.5. */
  readonly failureRate?: number
  /** Calls that take longer than this count towards `slowRate`. Default: off. */
  readonly slowerThan?: Duration
  /** The circuit breaker opens when this fraction of the calls in its window are slow. Default 0.8. */
  readonly slowRate?: number
  /** The minimum number of calls in the window before `failureRate` and `slowRate` apply. Default: 10. */
  readonly callsMin?: number
  /** The period over which failures and slow calls are counted. Default: `'10s'`. */
  readonly window?: Duration
  /** How long the breaker stays open before a trial call. Doubles after each failed trial. Default: `'5s'`. */
  readonly openFor?: Duration
  /** The upper limit to which `openFor` grows. Default: `'1m'`. */
  readonly maxOpenFor?: Duration
  /** The number of trial calls while half-open. All must succeed to close the circuit breaker. Default: 1. */
  readonly trials?: number
  /** Opens all instances' breakers once a `quorum` sees failures. Requires `althing.resilience`. Default: false. */
  readonly shared?: boolean
  /** The fraction of calling instances (at least two) that must see failures to open a shared breaker. Default: 0.3. */
  readonly quorum?: number
}

const breakerDefaults = {
  failureRate: 0.5,
  slowRate: 0.8,
  callsMin: 10,
  window: '10s',
  openFor: '5s',
  maxOpenFor: '1m',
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

/** Receives the state changes of a circuit breaker. */
export interface BreakerListener {
  opened(): void
  closed(): void
  /** Called when a held breaker rejects a call, though a trial is due. {@link CircuitBreaker.beginTrials} allows it. */
  trialWanted(): void
}

/** While a breaker readmits calls gradually, it lets at least this fraction of them through. */
const minReadmitted = 0.1
/** When a rejected call may retry while the breaker is held open, because another instance runs the trial. */
const heldRetryMs = 100

/**
 * A circuit breaker's state machine. It opens when too many calls fail or are slow, and turns half-open after
 * a delay. It closes if all trial calls succeed, and reopens if one fails.
 */
export class CircuitBreaker {
  readonly bounds: BreakerBounds
  readonly #random: { float(): number }
  readonly #counts: RollingCounts<'calls' | 'failures' | 'slow'>
  /** Only a shared breaker is `held` (open by the cluster's decision) or `readmitting` (closing gradually). */
  #state: BreakerState | 'held' | 'readmitting' = 'closed'
  #failuresInARow = 0
  /** How often the breaker has opened since it was last closed. */
  #openings = 0
  #openUntilMs = 0
  #trialsBegun = 0
  #trialsDone = 0
  /** After this time, more trials may begin. The earlier ones still count: the dependency may just be slow. */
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

  /** Whether any call in the current window succeeded. */
  hasSucceeded(nowMs: number): boolean {
    const { calls, failures } = this.#counts.totals(nowMs)
    return calls > failures
  }

  /** Returns the number of calls in the current window. */
  calls(nowMs: number): number {
    return this.#counts.totals(nowMs).calls
  }

  /** Whether the circuit breaker is closed, and therefore lets calls through. */
  get isClosed(): boolean {
    return this.#state === 'closed'
  }

  /** A counter that changes with the breaker's state. Results of calls from an earlier phase are ignored. */
  get phase(): number {
    return this.#phase
  }

  /**
   * Returns 0 if a call is allowed, or else the milliseconds until the next trial. Follow an allowed call
   * with {@link record} or {@link withdraw}.
   */
  admit(nowMs: number): number {
    if (this.#state === 'closed') return 0
    if (this.#state === 'readmitting') return this.#admitShare(nowMs)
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

  /** Records the outcome and duration of a finished call. */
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
    if ((outcome === 'failure' || isSlow) && this.#shouldOpen(nowMs)) this.#open(nowMs)
  }

  /** Releases an admitted call without recording a result, because it was aborted or never made. */
  withdraw(phase: number): void {
    if (phase === this.#phase && this.#state === 'half-open' && this.#trialsBegun > 0) this.#trialsBegun -= 1
  }

  #open(nowMs: number): void {
    const { openForMs: minMs, openForMsMax: maxMs } = this.bounds
    const pauseMs = doubledMs({ minMs, maxMs }, this.#openings)
    this.#state = 'open'
    this.#nextPhase()
    this.#openings += 1
    // Add jitter: many instances open at the same moment, and must not all retry at the same moment.
    this.#openUntilMs = nowMs + pauseMs * (0.8 + 0.4 * this.#random.float())
    this.listener?.opened()
  }

  /** Closes the circuit breaker, so that calls pass again. */
  close(): void {
    this.#state = 'closed'
    this.#nextPhase()
    this.#openings = 0
    this.#failuresInARow = 0
    this.#counts.clear()
  }

  /** Holds the circuit breaker open. From `dueMs` on, rejected calls trigger the listener's `trialWanted`. */
  hold(dueMs: number): void {
    this.#state = 'held'
    this.#nextPhase()
    this.#openUntilMs = dueMs
  }

  /** Readmits calls gradually over `overMs`, so that a recovered dependency is not flooded. */
  readmit(nowMs: number, overMs: number): void {
    this.close()
    this.#state = 'readmitting'
    this.#readmitFromMs = nowMs
    this.#readmitUntilMs = nowMs + overMs
  }

  /** Makes an open circuit breaker half-open, so that it admits trial calls. */
  beginTrials(nowMs: number): void {
    this.#state = 'half-open'
    this.#trialsBegun = 0
    this.#trialsUntilMs = nowMs + this.bounds.openForMs
  }

  /** Like {@link hold}, but the results of trial calls in flight still count. */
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

  #admitShare(nowMs: number): number {
    const leftMs = this.#readmitUntilMs - nowMs
    if (leftMs <= 0) {
      this.#state = 'closed'
      return 0
    }
    const share = 1 - leftMs / (this.#readmitUntilMs - this.#readmitFromMs)
    return this.#random.float() < Math.max(minReadmitted, share) ? 0 : leftMs
  }

  #shouldOpen(nowMs: number): boolean {
    const bounds = this.bounds
    if (this.#failuresInARow >= bounds.failures) return true
    const { calls, failures, slow } = this.#counts.totals(nowMs)
    if (calls < bounds.callsMin) return false
    return failures >= bounds.failureRate * calls || slow >= bounds.slowRate * calls
  }
}

/** Creates a circuit breaker from its rules. Throws `invalid-argument`. */
export function parseBreaker(rules: BreakerRules, random: { float(): number }): CircuitBreaker {
  assertKnownOptions(rules, [...Object.keys(breakerDefaults), 'failures', 'slowerThan', 'shared'])
  const given = withDefaults(breakerDefaults, rules)
  const { failures, slowerThan } = rules
  const openForMs = durationArgument('breaker.openFor', given.openFor, 1)
  const bounds = {
    failures: failures === undefined ? Infinity : wholeNumber('breaker.failures', failures, 1, 1_000_000),
    failureRate: fractionArgument('breaker.failureRate', given.failureRate),
    slowerThanMs: slowerThan === undefined ? Infinity : durationArgument('breaker.slowerThan', slowerThan, 1),
    slowRate: fractionArgument('breaker.slowRate', given.slowRate),
    callsMin: wholeNumber('breaker.callsMin', given.callsMin, 1, 1_000_000),
    windowMs: durationArgument('breaker.window', given.window, 10),
    openForMs,
    openForMsMax: Math.max(openForMs, durationArgument('breaker.maxOpenFor', given.maxOpenFor, 1)),
    trials: wholeNumber('breaker.trials', given.trials, 1, 1_000_000),
    quorum: fractionArgument('breaker.quorum', given.quorum),
  }
  return new CircuitBreaker(bounds, random)
}

function fractionArgument(field: string, value: number): number {
  if (!(value > 0 && value <= 1)) throw invalidArgument(field, value, 'a number above 0 and at most 1')
  return value
}
