/** How many calls may be in flight at once: a fixed number, or one that adapts to the dependency. */
export interface ConcurrencyLimit {
  readonly calls: number
  /** Records a finished call. `isOverload` is true if the dependency refused it or it timed out. */
  record(durationMs: number, inFlight: number, isOverload: boolean): void
}

const initialLimit = 20
const maxCalls = 10_000
/** The limit rises if fewer than `minQueue` calls wait inside the dependency, and falls above `maxQueue`. */
const minQueue = 3
const maxQueue = 6
/** After this many rounds, a probe halves the limit to measure the duration of an unloaded call again. */
const roundsBetweenProbes = 50

interface Round {
  calls: number
  totalMs: number
  overloads: number
  peakCalls: number
}

const newRound = (): Round => ({ calls: 0, totalMs: 0, overloads: 0, peakCalls: 0 })

/**
 * Finds the number of calls that a dependency handles without a long queue of its own, as TCP Vegas does for packets:
 * any time beyond an unloaded call's duration counts as queueing. It adjusts the limit once per round, which is as
 * many calls as the limit allows. Pure.
 */
export class AdaptiveLimit implements ConcurrencyLimit {
  #calls = initialLimit
  #round = newRound()
  #rounds = 0
  #unloadedMs = Number.POSITIVE_INFINITY

  get calls(): number {
    const calls = this.#isProbing ? this.#calls / 2 : this.#calls
    return Math.max(1, Math.floor(calls))
  }

  record(durationMs: number, inFlight: number, isOverload: boolean): void {
    const round = this.#round
    round.calls += 1
    round.totalMs += Math.max(0.001, durationMs)
    round.peakCalls = Math.max(round.peakCalls, inFlight)
    if (isOverload) round.overloads += 1
    if (round.calls < Math.max(10, this.calls)) return
    this.#decide(round)
    this.#round = newRound()
    this.#rounds += 1
  }

  /** A probe lasts two rounds. Only the second is measured, since the first has calls from before the probe. */
  get #isProbing(): boolean {
    return this.#rounds % roundsBetweenProbes >= roundsBetweenProbes - 2
  }

  /** Adjusts the limit after a round: down by a fifth after an overload, and else by the estimated queue. */
  #decide({ calls, totalMs, overloads, peakCalls }: Round): void {
    const meanMs = totalMs / calls
    if (overloads > 0) {
      this.#calls = Math.max(1, this.#calls * 0.8)
      return
    }
    if (this.#isProbing) {
      if (this.#rounds % roundsBetweenProbes === roundsBetweenProbes - 1) this.#unloadedMs = meanMs
      return
    }
    this.#unloadedMs = Math.min(this.#unloadedMs, meanMs)
    const queue = this.#calls * (1 - this.#unloadedMs / meanMs)
    const step = Math.max(1, this.#calls / 10)
    if (queue > maxQueue) this.#calls = Math.max(1, this.#calls - step)
    // Raise the limit only if at least half of it was used: otherwise the round proves nothing.
    else if (queue < minQueue && peakCalls >= this.calls / 2)
      this.#calls = Math.min(maxCalls, this.#calls + step)
  }
}
