import type { World } from '../../../core/contracts/world.ts'

/** Pacing begins when the ends of one method take this long in one turn of the loop. */
const longTurnMs = 80
/** Starts may be this far ahead of the CPU. */
const aheadMs = 20
const minEnds = 4
/** A cost that is not confirmed falls to zero in this time, slowly at first. */
const memoryMs = 3_000

/**
 * Paces methods that compute after an `await`, where time slices cannot see it. Their cost is the time between their ends in a
 * long turn of the loop. A limit on methods in flight would deadlock actors that call each other.
 */
export class Pacer {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #resume: () => void
  readonly #costs = new Map<string, { readonly ms: number; readonly atMs: number }>()
  readonly #gaps = new Map<string, number[]>()
  #firstEndMs: number | undefined
  #lastEndMs = 0
  #busyUntilMs = 0
  isAhead = false

  constructor(world: Pick<World, 'clock' | 'timers'>, resume: () => void) {
    this.#world = world
    this.#resume = resume
  }

  started(method: string, nowMs: number): void {
    const cost = this.#costs.get(method)
    if (cost === undefined) return
    const part = 1 - ((nowMs - cost.atMs) / memoryMs) ** 2
    if (part <= 0) return void this.#costs.delete(method)
    this.#busyUntilMs = Math.max(nowMs - aheadMs, this.#busyUntilMs) + cost.ms * part
    if (this.isAhead || this.#busyUntilMs - nowMs < aheadMs) return
    this.isAhead = true
    this.#world.timers.after(Math.min(longTurnMs, this.#busyUntilMs - nowMs - aheadMs / 2), () => {
      this.isAhead = false
      this.#resume()
    })
  }

  ended(method: string, startedMs: number): void {
    if (startedMs >= (this.#firstEndMs ?? Infinity)) return
    const nowMs = this.#world.clock.monotonicMs()
    if (this.#firstEndMs === undefined) {
      this.#firstEndMs = nowMs
      this.#world.timers.immediate(() => this.#endTurn())
    } else {
      if (!this.#gaps.has(method)) this.#gaps.set(method, [])
      this.#gaps.get(method)?.push(nowMs - this.#lastEndMs)
    }
    this.#lastEndMs = nowMs
  }

  #endTurn(): void {
    for (const [method, gaps] of this.#gaps) {
      if (gaps.length < minEnds) continue
      // The longest gap may be a stall, or other work.
      const totalMs = gaps.reduce((sum, ms) => sum + ms) - gaps.reduce((a, b) => Math.max(a, b))
      const ms = totalMs / (gaps.length - 1)
      // The extra tenth lets the backlog drain.
      if (totalMs >= longTurnMs) this.#costs.set(method, { ms: 1.1 * ms, atMs: this.#lastEndMs })
      else if (ms < (this.#costs.get(method)?.ms ?? 0) / 2) this.#costs.delete(method)
    }
    this.#gaps.clear()
    this.#firstEndMs = undefined
  }
}
