/** The wait that an overloaded queue aims for, and the length of the intervals in which the queue is measured. */
export const targetMs = 100
/** Intervals of growth before shedding may begin. */
const minGrowth = 4
/** The timeout assumed for callers that send no deadline. It is the default of common proxies. */
const assumedTimeoutMs = 60_000
const maxVotes = 8
/** Shedding ends after this long without two intervals in a row that shed. */
const holdMs = 1_000
/** A longer gap between starts is a stall, not the pace of the work. */
const maxGapMs = 1_000

/**
 * Decides whether a queue is overloaded, by three signs. As in the CoDel algorithm, even its shortest wait must stay
 * above the target. Its backlog must also keep reaching new highs while work gets done, which rules out a burst, a
 * stall or a fixed set of callers. Finally, most new callers must be about to miss their deadlines.
 */
export class OverloadDetector {
  /** This many requests may always wait. If they start in batches, set it to at least one batch. */
  minRoom = 2
  /** Beyond this many waiting requests, each may wait only a second. It keeps a server's connections bounded. */
  maxBurst = Infinity
  #overloadedUntilMs = -Infinity
  /** Arrivals minus starts since the queue was last short, and its highest value at the end of an interval. */
  #backlog = 0
  #peak = 0
  #growingIntervals = 0
  #growsSinceMs = 0
  /** Positive when most recent arrivals would start too late. */
  #votes = 0
  #startsPerMs = 0
  #startedMs = 0
  /** The longest recent time between two starts. */
  #gapMs = 0
  #lastIntervalShed = false
  /** Callers that left in about the last five intervals. A few, or a quarter of the queue, are no sign of overload. */
  #abandoned = 0
  // The remaining fields describe the current interval.
  #sinceMs = -Infinity
  #starts = 0
  /** Whether every arrival in this interval faced a long wait. */
  #isStanding = false
  #hasShed = false
  /** Whether requests started just before their deadlines, or their callers gave up. */
  #isLate = false

  /**
   * How long requests may wait during overload. In a busy process they start in bursts, one per turn of the loop.
   * With room for less than a burst, each burst would be smaller than the last.
   */
  get waitMs(): number {
    return Math.max(targetMs, 2 * this.#gapMs)
  }

  /** How many requests may wait during overload. */
  get room(): number {
    return Math.max(this.minRoom, this.#startsPerMs * this.waitMs)
  }

  get #isGrowing(): boolean {
    return this.#growingIntervals >= minGrowth && (this.#backlog > this.#peak || this.#isLate)
  }

  isOverloaded(nowMs: number): boolean {
    return nowMs < this.#overloadedUntilMs
  }

  /** Call this for each request that must wait behind `waiting` others. Returns true if it should be shed. */
  arrived(nowMs: number, waiting: number, deadlineMs = Infinity): boolean {
    this.#backlog++
    const expectedMs = waiting === 0 ? 0 : waiting / this.#startsPerMs
    const timeoutMs = deadlineMs === Infinity ? assumedTimeoutMs : deadlineMs - nowMs
    const leftMs = waiting > this.maxBurst ? Math.min(1_000, timeoutMs) : timeoutMs
    // Once starts come close to their deadlines, the expected wait counts double.
    const wouldBeLate = expectedMs * (this.#isLate ? 2 : 1) > leftMs
    this.#votes = Math.max(-maxVotes, Math.min(maxVotes, this.#votes + (wouldBeLate ? 1 : -1)))
    if (this.#growingIntervals === 0) this.#growsSinceMs = nowMs - targetMs
    // A slow start may be a cold cache. So the backlog must grow for most of a known timeout before shedding begins.
    const isTimeoutKnown = leftMs === deadlineMs - nowMs
    const minGrowthMs = leftMs * (isTimeoutKnown ? 0.75 : 0.2)
    const hasGrownLong = this.#isGrowing && nowMs - this.#growsSinceMs >= minGrowthMs
    if (expectedMs < Math.min(targetMs, leftMs / 2)) this.#isStanding = false
    else if (wouldBeLate && this.#votes > 0 && hasGrownLong) {
      this.#overloadedUntilMs = nowMs + holdMs
      this.#growingIntervals = 0
    }
    // An empty queue begins a new interval.
    if (waiting === 0 && !this.isOverloaded(nowMs)) {
      this.#growingIntervals = this.#starts = 0
      this.#hasShed = false
      this.#sinceMs = this.#startedMs = nowMs
    }
    const isFull = this.isOverloaded(nowMs) && waiting >= this.room
    this.#hasShed ||= isFull
    return isFull
  }

  /** Call while a concurrency limit holds requests back. More room would not get more of them started. */
  limited(nowMs: number): void {
    this.#startedMs = nowMs
  }

  /** Call for a request that is shed after it has waited. Mild overload sheds only those. */
  shedStale(): void {
    this.#hasShed = true
  }

  /** Records a request's wait. A start just before the deadline counts as growth, which timeouts would hide. */
  waited(waitedMs: number, leftMs: number): void {
    this.#isLate ||= leftMs < waitedMs / 10
  }

  /**
   * Records a caller that left the queue. After a long wait, this reveals the deadline that it did not send. After a
   * short wait it may just have cancelled, so that counts only with `isTimeout`.
   */
  abandoned(nowMs: number, waitedMs: number, isTimeout: boolean): void {
    if (waitedMs <= (isTimeout ? 1 : 5) * targetMs || ++this.#abandoned <= 2 + this.room / 4) return
    this.#isLate = true
    if (this.#isGrowing) this.#overloadedUntilMs = nowMs + holdMs
  }

  /** Call this when a waiting request starts. Only this ends an interval, so any stall is a single interval. */
  started(nowMs: number, count = 1): void {
    this.#backlog -= count
    this.#starts += count
    this.#gapMs = Math.max(this.#gapMs, Math.min(maxGapMs, nowMs - this.#startedMs))
    this.#startedMs = nowMs
    if (nowMs - this.#sinceMs >= targetMs) this.#endInterval(nowMs)
  }

  /** Updates the rate of starts, and counts the interval as growth if the queue stood and reached a new high. */
  #endInterval(nowMs: number): void {
    const rate = this.#starts / (nowMs - this.#sinceMs)
    // The estimate rises faster than it falls: too low a rate would refuse good calls.
    this.#startsPerMs += (rate - this.#startsPerMs) * (rate > this.#startsPerMs ? 0.7 : 0.2)
    const isOverloaded = this.isOverloaded(nowMs)
    if (this.#hasShed && this.#lastIntervalShed) this.#overloadedUntilMs = nowMs + holdMs
    const hasGrown = this.#backlog > this.#peak || this.#isLate
    if (isOverloaded || !this.#isStanding) this.#growingIntervals = this.#backlog = this.#peak = 0
    else this.#growingIntervals = Math.max(0, this.#growingIntervals + (hasGrown ? 1 : -0.5))
    this.#peak = Math.max(this.#peak, this.#backlog)
    this.#lastIntervalShed = this.#hasShed
    this.#hasShed = this.#isLate = false
    this.#isStanding = true
    this.#sinceMs = nowMs
    this.#starts = 0
    this.#abandoned *= 0.8
    this.#gapMs *= 0.8
  }
}
