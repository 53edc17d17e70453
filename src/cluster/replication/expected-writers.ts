/** A batch of this many commands gains little by waiting. */
const maxExpected = 16
/** Concurrency counts once it has shown in each of three windows of this many rounds. */
const windowRounds = 4
/** After a pause, nothing is known about the load. */
const pauseMs = 100
/** A wait that times out costs this many that succeed. */
const missCost = 4
const maxCredit = 16
/** Without credit, this many rounds start at once. */
const restRounds = 128

/**
 * Predicts how many commands the next round can gather, from how many were recently in flight together. A lone
 * caller has one in flight, so it never waits. Callers that do not arrive in step make waiting stop.
 */
export class ExpectedWriters {
  /** The peak of each finished window. */
  #peaks = [0, 0, 0]
  #peak = 0
  #rounds = 0
  #restUntilRound = 0
  #credit = 0
  #arrivedMs = -Infinity

  get count(): number {
    return this.#rounds < this.#restUntilRound ? 0 : Math.min(maxExpected, ...this.#peaks)
  }

  /** `inFlight` includes the command that has arrived. */
  arrived(inFlight: number, nowMs: number): void {
    if (nowMs - this.#arrivedMs > pauseMs) this.#peaks.fill(0)
    this.#arrivedMs = nowMs
    this.#peak = Math.max(this.#peak, inFlight)
  }

  roundStarted(): void {
    if (++this.#rounds % windowRounds !== 0) return
    this.#peaks = [this.#peak, ...this.#peaks.slice(0, -1)]
    this.#peak = 0
  }

  waited(hasTimedOut: boolean): void {
    this.#credit = Math.min(maxCredit, this.#credit + (hasTimedOut ? -missCost : 1))
    if (this.#credit >= 0) return
    this.#credit = 0
    this.#restUntilRound = this.#rounds + restRounds
  }
}
