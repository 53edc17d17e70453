/** CoDel's interval, and the wait that an overloaded queue aims for. */
export const targetMs = 100
/** Intervals of growth before shedding begins: when callers would miss their deadlines, and when they would not. */
const growth = { urgent: 4, patient: 20 }
/** Shedding ends after this long without two intervals in a row that shed. */
const holdMs = 1_000

/**
 * Decides whether a queue is overloaded. As in CoDel, even its shortest wait must stay above the target. Its backlog must also
 * keep reaching new highs while work gets done. A burst, a stall and a fixed number of callers each reach their high once.
 */
export class OverloadDetector {
  /** So many requests may always wait. Where they start in batches, it must fill one. */
  minRoom = 2
  /** Beyond this many waiting requests, growth is urgent even without deadlines. */
  maxBurst = Infinity
  readonly #maxWaitMs: number
  #untilMs = -Infinity
  /** Arrivals less starts since the queue began to stand, and its highest value at the end of an interval. */
  #backlog = 0
  #peak = 0
  #growth = 0
  #startsPerMs = 0
  #hadShed = false
  // The current interval.
  #sinceMs = -Infinity
  #starts = 0
  #isStanding = false
  #hasShed = false
  #isLate = false

  /** `maxWaitMs`: the wait that a growing queue may reach, however long its callers would wait. */
  constructor(maxWaitMs = 1_000) {
    this.#maxWaitMs = maxWaitMs
  }

  /** How many requests may wait during overload. */
  get room(): number {
    return Math.max(this.minRoom, this.#startsPerMs * targetMs)
  }

  isOverloaded(nowMs: number): boolean {
    return nowMs < this.#untilMs
  }

  /** Call for each request that cannot start at once, behind `waiting` others. True: there is no room for it. */
  arrived(nowMs: number, waiting: number, deadlineMs = Infinity): boolean {
    this.#backlog++
    const expectedMs = waiting === 0 ? 0 : waiting / this.#startsPerMs
    if (expectedMs < Math.min(targetMs, (deadlineMs - nowMs) / 2)) this.#isStanding = false
    else if (
      (this.#growth >= growth.urgent && nowMs + expectedMs * (this.#isLate ? 2 : 1) > deadlineMs) ||
      (this.#growth >= (waiting > this.maxBurst ? growth.urgent : growth.patient) &&
        expectedMs > this.#maxWaitMs)
    ) {
      this.#untilMs = nowMs + holdMs
      this.#growth = 0
    }
    if (waiting === 0 && !this.isOverloaded(nowMs)) {
      this.#growth = this.#starts = 0
      this.#hasShed = false
      this.#sinceMs = nowMs
    }
    const isFull = this.isOverloaded(nowMs) && waiting >= this.room
    this.#hasShed ||= isFull
    return isFull
  }

  /** Starts just before the deadline count as growth: the backlog is level only because callers give up. */
  waited(waitedMs: number, leftMs: number): void {
    this.#isLate ||= leftMs < waitedMs / 10
  }

  /** A caller that leaves a growing queue after a long wait reveals the deadline that it did not send. */
  abandoned(nowMs: number, waitedMs: number): void {
    if (waitedMs > 5 * targetMs && this.#growth >= growth.urgent) this.#untilMs = nowMs + holdMs
  }

  /** Call when a request that has waited starts. Only this ends an interval, so a stall of any length is one. */
  started(nowMs: number, count = 1): void {
    this.#backlog -= count
    this.#starts += count
    if (nowMs - this.#sinceMs < targetMs) return
    const rate = this.#starts / (nowMs - this.#sinceMs)
    // The estimate rises faster than it falls: too low a rate would refuse good calls.
    this.#startsPerMs += (rate - this.#startsPerMs) * (rate > this.#startsPerMs ? 0.7 : 0.2)
    const isOverloaded = this.isOverloaded(nowMs)
    if (this.#hasShed && this.#hadShed) this.#untilMs = nowMs + holdMs
    if (isOverloaded || !this.#isStanding) this.#growth = this.#backlog = this.#peak = 0
    else this.#growth = Math.max(0, this.#growth + (this.#backlog > this.#peak || this.#isLate ? 1 : -0.5))
    this.#peak = Math.max(this.#peak, this.#backlog)
    this.#hadShed = this.#hasShed
    this.#hasShed = this.#isLate = false
    this.#isStanding = true
    this.#sinceMs = nowMs
    this.#starts = 0
  }
}
