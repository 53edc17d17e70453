/** How many calls may be under way at once: a fixed number, or one that follows the dependency. */
export interface ConcurrencyLimit {
  readonly calls: number
  /** A call ended. `isOverload`: refused or timed out. */
  record(durationMs: number, underWay: number, isOverload: boolean): void
}

const callsAtFirst = 20
const maxCalls = 10_000
/** Calls that wait inside the dependency: more are let through below the first number, fewer above the second. */
const minQueue = 3
const maxQueue = 6
/** Every so many rounds the time of an unloaded call is measured anew, with half as many calls. */
const roundsBetweenProbes = 50

interface Round {
  calls: number
  totalMs: number
  overloads: number
  underWayMax: number
}

const newRound = (): Round => ({ calls: 0, totalMs: 0, overloads: 0, underWayMax: 0 })

/**
 * Finds the number of calls that a dependency handles without a long queue of its own, as TCP Vegas does for packets: what a call takes longer than
 * without load, it has waited. Decides once for as many calls as are let through. Pure.
 */
export class AdaptiveLimit implements ConcurrencyLimit {
  #calls = callsAtFirst
  #round = newRound()
  #rounds = 0
  #unloadedMs = Number.POSITIVE_INFINITY

  get calls(): number {
    const calls = this.#isProbing ? this.#calls / 2 : this.#calls
    return Math.max(1, Math.floor(calls))
  }

  record(durationMs: number, underWay: number, isOverload: boolean): void {
    const round = this.#round
    round.calls += 1
    round.totalMs += Math.max(0.001, durationMs)
    round.underWayMax = Math.max(round.underWayMax, underWay)
    if (isOverload) round.overloads += 1
    if (round.calls < Math.max(10, this.calls)) return
    this.#decide(round)
    this.#round = newRound()
    this.#rounds += 1
  }

  /** The second of two rounds: calls of the first began before it. */
  get #isProbing(): boolean {
    return this.#rounds % roundsBetweenProbes >= roundsBetweenProbes - 2
  }

  #decide({ calls, totalMs, overloads, underWayMax }: Round): void {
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
    // An unused limit proves nothing.
    else if (queue < minQueue && underWayMax >= this.calls / 2)
      this.#calls = Math.min(maxCalls, this.#calls + step)
  }
}
