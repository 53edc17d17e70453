// Slows the start of methods that compute after an `await`, where the scheduler's time slices cannot see the work. It
// estimates a method's CPU cost from the gaps between its ends within one long turn of the event loop. A limit on
// methods in flight would not do, since actors that call each other would deadlock.
import type { World } from '../../../core/contracts/world.ts'

/** Pacing begins when the gaps of one method add up to this in one turn of the loop. */
const longTurnMs = 80
/** The estimated cost of started methods may exceed the elapsed time by this much. */
const aheadMs = 20
const minGaps = 3
/** A cost that is not measured again decays to zero in this time, slowly at first. */
const decayMs = 3_000

/** The times between a method's ends. The longest may be a stall or other work, so `totalMs` leaves it out. */
interface Gaps {
  count: number
  totalMs: number
  longestMs: number
}

export class Pacer {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #resume: () => void
  readonly #costs = new Map<string, { readonly ms: number; readonly atMs: number }>()
  readonly #gaps = new Map<string, Gaps>()
  /** When the first call ended in the current turn of the event loop. */
  #firstEndMs: number | undefined
  #lastEndMs = 0
  #batchStartedMs = 0
  #wasBusy = false
  #busyUntilMs = 0
  isAhead = false

  constructor(world: Pick<World, 'clock' | 'timers'>, resume: () => void) {
    this.#world = world
    this.#resume = resume
  }

  /** Books the method's estimated cost. `isAhead` holds back new calls while the booked time is too far ahead. */
  started(method: string, nowMs: number): void {
    const cost = this.#costs.get(method)
    if (cost === undefined) return
    const weight = 1 - ((nowMs - cost.atMs) / decayMs) ** 2
    if (weight <= 0) return void this.#costs.delete(method)
    this.#busyUntilMs = Math.max(nowMs - aheadMs, this.#busyUntilMs) + cost.ms * weight
    if (this.isAhead || this.#busyUntilMs - nowMs < aheadMs) return
    this.isAhead = true
    this.#world.timers.after(Math.min(longTurnMs, this.#busyUntilMs - nowMs - aheadMs / 2), () => {
      this.isAhead = false
      this.#resume()
    })
  }

  ended(method: string, startedMs: number): void {
    // A call that started within this turn of the event loop says nothing about the backlog.
    if (this.#firstEndMs !== undefined && startedMs >= this.#firstEndMs) return
    const nowMs = this.#world.clock.monotonicMs()
    if (this.#firstEndMs === undefined) {
      // Calls that started together may end over several turns, none of which is long by itself.
      if (!this.#wasBusy || Math.abs(startedMs - this.#batchStartedMs) >= aheadMs) this.#gaps.clear()
      if (this.#gaps.size === 0) this.#batchStartedMs = startedMs
      this.#firstEndMs = nowMs
      this.#world.timers.immediate(() => this.#endTurn())
    } else this.#measure(method, nowMs - this.#lastEndMs, nowMs)
    this.#lastEndMs = nowMs
  }

  /** Adds a gap, and updates the method's cost at once: calls that piled up in a long turn arrive before it ends. */
  #measure(method: string, gapMs: number, nowMs: number): void {
    const gaps = this.#gaps.get(method)
    if (gaps === undefined) return void this.#gaps.set(method, { count: 0, totalMs: 0, longestMs: gapMs })
    gaps.count++
    gaps.totalMs += Math.min(gapMs, gaps.longestMs)
    gaps.longestMs = Math.max(gapMs, gaps.longestMs)
    // The extra tenth lets the backlog drain.
    if (gaps.count >= minGaps && gaps.totalMs >= longTurnMs)
      this.#costs.set(method, { ms: (1.1 * gaps.totalMs) / gaps.count, atMs: nowMs })
  }

  #endTurn(): void {
    for (const [method, { count, totalMs }] of this.#gaps)
      if (count >= minGaps && totalMs / count < (this.#costs.get(method)?.ms ?? 0) / 2)
        this.#costs.delete(method)
    this.#wasBusy = this.#firstEndMs !== undefined && this.#lastEndMs - this.#firstEndMs >= aheadMs
    this.#firstEndMs = undefined
  }
}
