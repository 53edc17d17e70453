import type { Clock } from '../../core/contracts/world.ts'
import type { HotKey } from './cache-types.ts'

/** One use in so many is counted. */
const sampled = 16
const maxKeys = 1_000
const windowMs = 10_000
const maxShown = 10
/** Keys that are asked for less often are not hot. */
const minPerSecond = 10

/** Which keys are asked for most, from a sample of the uses in windows of ten seconds. */
export class HotKeys {
  readonly #clock: Clock
  #uses = 0
  #counts = new Map<string, number>()
  #startedMs: number
  #last: readonly HotKey[] = []

  constructor(clock: Clock) {
    this.#clock = clock
    this.#startedMs = clock.monotonicMs()
  }

  used(key: string, nowMs: number): void {
    if (++this.#uses % sampled !== 0) return
    const count = this.#counts.get(key)
    if (count !== undefined || this.#counts.size < maxKeys) this.#counts.set(key, (count ?? 0) + 1)
    this.#turn(nowMs)
  }

  /** The hottest first: of the last whole window, or of this one while it is the first. */
  get list(): readonly HotKey[] {
    this.#turn(this.#clock.monotonicMs())
    return this.#last.length > 0 ? this.#last : this.#hottest(windowMs)
  }

  #turn(nowMs: number): void {
    const takenMs = nowMs - this.#startedMs
    if (takenMs < windowMs) return
    this.#last = this.#hottest(takenMs)
    this.#counts = new Map()
    this.#startedMs += takenMs
  }

  #hottest(takenMs: number): readonly HotKey[] {
    return [...this.#counts]
      .map(([key, count]) => ({ key, perSecond: Math.round((count * sampled * 1_000) / takenMs) }))
      .filter(({ perSecond }) => perSecond >= minPerSecond)
      .sort((a, b) => b.perSecond - a.perSecond)
      .slice(0, maxShown)
  }
}
