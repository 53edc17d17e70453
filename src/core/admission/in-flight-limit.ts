import { targetMs } from './overload-detector.ts'

/** How a request ended. `abandoned`: the client left before the answer. `failed`: its duration means nothing. */
export type RequestEnd = 'answered' | 'abandoned' | 'failed'

const minLimit = 8
const maxLimit = 100_000
/** The limit is lifted after this many intervals in which less than half of it was used. */
const maxIdleIntervals = 10
/** A queue is suspected after `answers` delayed answers in a row, while requests in flight grew by `growth`. */
const evidence = { answers: 12, growth: 16 }
/** The limit rises after `trialMs` without fast answers, then every `stepMs`. A new one gets time to drain as well. */
const trialMs = 700
const stepMs = 300
const maxDrainMs = 800

/**
 * An adaptive concurrency limit, as a pure state machine. It detects a queue inside a handler or an upstream service,
 * and moves that queue in front, where requests can be shed. There is no limit until all answers are unusually slow
 * while requests pile up. A new limit is on trial: it stays only if it makes answers fast again. Otherwise the
 * service is slow for another reason, and would lose throughput.
 */
export class InFlightLimit {
  readonly #restingLimit: number
  #limit: number
  #ceiling = Infinity
  /** The end of the limit's trial. Fast answers postpone it. */
  #trialEndMs = -Infinity
  /** When the last trial began. */
  #limitedMs = -Infinity
  /** Requests that started before the limit was set. They do not count against it, since they may be long polls. */
  #earlierRequests = 0
  /** The mean latency without a queue, its long-term best, and the mean of the last interval. */
  #usualMs = Infinity
  #bestMs = Infinity
  #recentMs = 0
  /** When answers were last slow while the limit, or the number in flight, was above the resting limit. */
  #aboveRestMs = -Infinity
  /** Clients that left before their answers, minus the slow answers since. A fast answer resets it. */
  #lostClients = 0
  #hasCollapsed = false
  #idleIntervals = 0
  /** The last limit that gave fast answers, and its throughput. */
  #goodLimit = 0
  #goodRate = 0
  readonly #streak = { answers: 0, sinceMs: 0, inFlight: 0 }
  #interval = newInterval(-Infinity)

  /** A finite `restingLimit` applies without overload too, and grows on demand. */
  constructor(restingLimit = Infinity) {
    this.#limit = this.#restingLimit = restingLimit
  }

  get concurrency(): number {
    return Math.floor(this.#limit) + this.#earlierRequests
  }

  /**
   * Records a request's end, and adjusts the limit once per interval of answers. `inFlight` counts the other
   * requests.
   */
  ended(startedMs: number, nowMs: number, inFlight: number, end: RequestEnd): void {
    if (startedMs <= this.#limitedMs && this.#earlierRequests > 0) this.#earlierRequests--
    else if (this.#isCollapsing(nowMs - startedMs, end)) this.#restart(nowMs, inFlight)
    else if (end === 'answered' || (end === 'abandoned' && nowMs - startedMs > this.#slowMs)) {
      const latencyMs = nowMs - startedMs
      const isDelayed = latencyMs > 1.25 * this.#usualMs + targetMs / 5
      const interval = this.#interval
      interval.answers++
      interval.totalMs += latencyMs
      interval.inFlight = Math.max(interval.inFlight, inFlight + 1 - this.#earlierRequests)
      if (isDelayed) interval.delayed++
      if (latencyMs > this.#slowMs) interval.slow++
      // A new limit shows only in the answers of the next round trip.
      const lengthMs = this.#limit === Infinity ? targetMs : Math.max(targetMs, this.#usualMs)
      if (interval.answers >= minLimit / 2 && nowMs - interval.sinceMs >= lengthMs) this.#endInterval(nowMs)
      if (this.#limit === Infinity) this.#detectQueue(isDelayed, nowMs, inFlight)
    }
  }

  /** Ends an expired trial. With a backlog the limit rises in steps, since a flood would crush a weak service. */
  review(nowMs: number, hasBacklog: boolean, inFlight: number): void {
    if (nowMs < this.#trialEndMs) return
    this.#usualMs = Math.max(this.#usualMs, 0.8 * this.#recentMs)
    this.#trialEndMs = nowMs + (hasBacklog ? stepMs : trialMs)
    if (hasBacklog)
      this.#limit = Math.min(maxLimit, this.#ceiling, 2 * Math.max(this.#limit, this.#goodLimit))
    else this.#relaxLimit(Math.max(inFlight, this.#interval.inFlight))
  }

  /**
   * Caps the limit while the CPU is saturated. A higher one would only lengthen the event loop's turns, until the
   * node accepts no connections. Twice the resting limit still fills its batches.
   */
  setSaturated(isSaturated: boolean): void {
    this.#ceiling = isSaturated ? Math.max(2 * this.#restingLimit, this.#limit) : Infinity
  }

  /** Whether slow answers come with many timeouts. Then a queue's delay has been mistaken for the usual latency. */
  #isCollapsing(latencyMs: number, end: RequestEnd): boolean {
    const isSlow = latencyMs > 2 * this.#bestMs + targetMs / 2
    if (end === 'answered') this.#lostClients = isSlow ? Math.max(0, this.#lostClients - 0.5) : 0
    // A client that leaves early may just have cancelled.
    else if (end === 'abandoned' && isSlow) this.#lostClients += latencyMs > 5 * targetMs ? 1 : 0.25
    return this.#lostClients > evidence.growth
  }

  /** After a collapse, starts again from the best latency and the lowest limit. */
  #restart(nowMs: number, inFlight: number): void {
    this.#usualMs = this.#recentMs = this.#bestMs
    this.#hasCollapsed = true
    this.#lostClients = this.#goodLimit = this.#goodRate = 0
    this.#beginTrial(minLimit, nowMs, inFlight, maxDrainMs)
  }

  #beginTrial(limit: number, nowMs: number, inFlight: number, drainMs: number): void {
    this.#limit = limit
    this.#limitedMs = nowMs
    this.#earlierRequests = this.#streak.inFlight = inFlight
    this.#trialEndMs = nowMs + trialMs + this.#slowMs + drainMs
    this.#interval = newInterval(nowMs)
    this.#streak.answers = 0
  }

  /** Moves the limit towards the resting one, which lifts it if that is `Infinity`. */
  #relaxLimit(inFlight: number): void {
    this.#limit = Math.max(this.#restingLimit, Math.min(this.#limit, 2 * inFlight))
    this.#hasCollapsed = false
    this.#earlierRequests = this.#idleIntervals = this.#goodLimit = 0
    if (this.#limit === Infinity) this.#trialEndMs = Infinity
  }

  /** An answer is "slow" beyond this latency. It is only "delayed" from a quarter above the usual one. */
  get #slowMs(): number {
    return 2 * this.#usualMs + targetMs / 2
  }

  /** Sets a first limit after a streak of delayed answers during which requests piled up. */
  #detectQueue(isDelayed: boolean, nowMs: number, inFlight: number): void {
    const streak = this.#streak
    if (streak.answers === 0) streak.sinceMs = nowMs
    streak.inFlight = isDelayed ? Math.min(streak.inFlight, inFlight) : inFlight
    streak.answers = isDelayed ? streak.answers + 1 : 0
    // The answers that follow a stall come all at once.
    if (streak.answers < evidence.answers || nowMs - streak.sinceMs < targetMs / 2) return
    const answersPerMs = streak.answers / (nowMs - streak.sinceMs)
    const limit = Math.max(minLimit, answersPerMs * this.#slowMs)
    if (inFlight - streak.inFlight < Math.max(evidence.growth, limit)) return
    this.#goodRate = answersPerMs
    this.#goodLimit = inFlight / 2
    this.#beginTrial(limit, nowMs, inFlight, Math.min(maxDrainMs, inFlight / answersPerMs))
  }

  /** Updates the latencies. Then it lowers the limit if most answers were slow, and otherwise raises or lifts it. */
  #endInterval(nowMs: number): void {
    const { sinceMs, answers, delayed, slow, inFlight, totalMs } = this.#interval
    this.#interval = newInterval(nowMs)
    this.#recentMs = totalMs / answers
    if (this.#usualMs === Infinity) this.#usualMs = this.#recentMs
    // The usual latency falls fast and rises slowly, so a queue does not become usual.
    const changeMs = Math.min(this.#recentMs, this.#slowMs) - this.#usualMs
    if (changeMs < 0) this.#usualMs += 0.3 * changeMs
    else if (this.#limit === Infinity) this.#usualMs += 0.003 * changeMs
    // The best latency follows too, within minutes.
    this.#bestMs = Math.min(1.001 * this.#bestMs, this.#usualMs)
    if (this.#limit === Infinity) return
    const rate = answers / (nowMs - sinceMs)
    if (slow > answers / 2) this.#lowerLimit(nowMs, rate, inFlight)
    else this.#raiseLimit(nowMs, rate, inFlight, delayed > answers / 2)
  }

  /** Takes a quarter off the limit. `rate` is the interval's throughput, and `inFlight` its peak. */
  #lowerLimit(nowMs: number, rate: number, inFlight: number): void {
    // On a node, refusals slow the answers too. A limit below the resting one would only shrink its batches.
    const lowest = this.#restingLimit === Infinity ? minLimit : Math.min(this.#limit, this.#restingLimit)
    // Slow requests at the resting limit indicate no queue. A slower disk must not keep the limit down for good.
    if (this.#limit > this.#restingLimit || inFlight > this.#limit) this.#aboveRestMs = nowMs
    else if (this.#limit === this.#restingLimit && nowMs - this.#aboveRestMs > 2 * this.#recentMs)
      this.#usualMs = Math.max(this.#usualMs, this.#recentMs / 2)
    // A lower limit that costs no throughput only shortens a queue.
    if (this.#limit > minLimit && rate > 0.7 * this.#goodRate)
      this.#trialEndMs = Math.max(this.#trialEndMs, nowMs + stepMs + this.#usualMs)
    this.#limit = Math.max(lowest, this.#limit * 0.75)
  }

  /** Extends the trial, since answers are fast. Raises the limit if it is in use, and relaxes it if it stays idle. */
  #raiseLimit(nowMs: number, rate: number, inFlight: number, areMostDelayed: boolean): void {
    this.#trialEndMs = nowMs + trialMs + this.#usualMs
    this.#goodRate = rate
    this.#goodLimit = Math.min(this.#limit, inFlight)
    this.#idleIntervals = 2 * inFlight < this.#limit ? this.#idleIntervals + 1 : 0
    // The limit doubles, unless most answers were delayed. Then it grows by 5%, or more if round trips are long.
    const growth = areMostDelayed ? 1 + Math.min(1, 0.05 + this.#usualMs / 400) : 2
    if (this.#idleIntervals === 0) this.#limit *= growth
    else if (this.#idleIntervals > maxIdleIntervals) this.#relaxLimit(inFlight)
    this.#limit = Math.min(this.#limit, this.#ceiling)
    // Fast answers may hide requests that starve. By Little's law, more than this would wait.
    if (this.#hasCollapsed) this.#limit = Math.max(minLimit, Math.min(this.#limit, rate * this.#slowMs))
  }
}

function newInterval(sinceMs: number) {
  return { sinceMs, answers: 0, delayed: 0, slow: 0, inFlight: 0, totalMs: 0 }
}
