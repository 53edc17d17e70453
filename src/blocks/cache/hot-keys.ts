import type { Clock } from '../../core/contracts/world.ts'
import type { HotKey } from './cache-types.ts'

/** One read in this many is counted. */
const sampleEvery = 16
const maxKeys = 1_000
const windowMs = 10_000
const maxShown = 10
/** Keys that are read less often than this are not hot. */
const minPerSecond = 10

/** Finds a cache's most frequently read keys, from a sample of the reads in windows of ten seconds. */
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
    if (++this.#uses % sampleEvery !== 0) return
    const count = this.#counts.get(key)
    if (count !== undefined || this.#counts.size < maxKeys) this.#counts.set(key, (count ?? 0) + 1)
    this.#rotateWindow(nowMs)
  }

  /** The hot keys of the last complete window, hottest first. If it had none, those of the current window. */
  get list(): readonly HotKey[] {
    this.#rotateWindow(this.#clock.monotonicMs())
    return this.#last.length > 0 ? this.#last : this.#hottest(windowMs)
  }

  #rotateWindow(nowMs: number): void {
    const elapsedMs = nowMs - this.#startedMs
    if (elapsedMs < windowMs) return
    this.#last = this.#hottest(elapsedMs)
    this.#counts = new Map()
    this.#startedMs += elapsedMs
  }

  #hottest(elapsedMs: number): readonly HotKey[] {
    return [...this.#counts]
      .map(([key, count]) => ({ key, perSecond: Math.round((count * sampleEvery * 1_000) / elapsedMs) }))
      .filter(({ perSecond }) => perSecond >= minPerSecond)
      .sort((a, b) => b.perSecond - a.perSecond)
      .slice(0, maxShown)
  }
}
