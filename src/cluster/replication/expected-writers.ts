/** A batch of this many commands gains little by waiting. */
const maxExpected = 16
/** Concurrency counts only if it was seen in each of the last three windows of this many rounds. */
const windowRounds = 4
/** After this long without a command, the earlier peaks are forgotten. */
const pauseMs = 100
/** A wait that succeeds earns one credit. One that times out costs this many. */
const missCost = 4
const maxCredit = 16
/** When the credit runs out, this many rounds start without waiting. */
const restRounds = 128

/**
 * Predicts how many commands a consensus round can gather by waiting, from how many were recently in flight together.
 * A lone caller has only one in flight, so it never waits. Waiting also stops if it keeps timing out.
 */
export class ExpectedWriters {
  /** The most commands in flight in each of the last three windows. */
  #peaks = [0, 0, 0]
  #peak = 0
  #rounds = 0
  #restUntilRound = 0
  #credit = 0
  #arrivedMs = -Infinity

  get count(): number {
    return this.#rounds < this.#restUntilRound ? 0 : Math.min(maxExpected, ...this.#peaks)
  }

  /** Records a new command. `inFlight` includes it. */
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
