/** At most `max` starts in any stretch of `perMs`. */
export interface Rate {
  readonly max: number
  readonly perMs: number
}

const partsPerWindow = 20

/** Starts by their part of the window, as they are stored: begin in milliseconds, and how many. Pending ones were still on their way to the store. */
export type StartCounts = readonly (readonly [beginMs: number, starts: number, isPending?: true])[]

/**
 * Counts starts in a sliding window. Starts are kept by twentieths of the window, and each counts until its whole twentieth has left: so the limit is never passed, and
 * may be missed by a twentieth. A job begins only once the store has its start, which can take long: until then the start is pending, and does not age.
 */
export class RateWindow {
  rate: Rate
  #counts: [beginMs: number, starts: number][] = []
  #pending = 0
  #decidedMs = 0

  constructor(rate: Rate) {
    this.rate = rate
  }

  get counts(): StartCounts {
    return this.#pending === 0 ? this.#counts : [...this.#counts, [this.#decidedMs, this.#pending, true]]
  }

  /** Takes over stored counts. Starts that were pending may have begun just now. */
  restore(counts: StartCounts, nowMs: number): void {
    this.#counts = counts.map(([beginMs, starts, isPending]) => [isPending ? nowMs : beginMs, starts])
  }

  /** When the next start is allowed: `nowMs` if it is now. */
  freeAtMs(nowMs: number): number {
    this.#forget(nowMs)
    if (this.#pending >= this.rate.max) return nowMs + this.rate.perMs
    let starts = this.#counts.reduce((sum, [, count]) => sum + count, this.#pending)
    let atMs = nowMs
    for (const [beginMs, count] of this.#counts) {
      if (starts < this.rate.max) break
      starts -= count
      atMs = beginMs + this.#partMs + this.rate.perMs
    }
    return atMs
  }

  isEmptyAt(nowMs: number): boolean {
    this.#forget(nowMs)
    return this.#counts.length === 0 && this.#pending === 0
  }

  start(nowMs: number): void {
    this.#pending += 1
    this.#decidedMs = nowMs
  }

  /** The store has one of the pending starts. */
  confirm(nowMs: number): void {
    this.#pending = Math.max(0, this.#pending - 1)
    const beginMs = Math.floor(nowMs / this.#partMs) * this.#partMs
    const last = this.#counts.at(-1)
    // A clock that was set back adds to the last part.
    if (last !== undefined && last[0] >= beginMs) last[1] += 1
    else this.#counts.push([beginMs, 1])
  }

  get #partMs(): number {
    return this.rate.perMs / partsPerWindow
  }

  #forget(nowMs: number): void {
    const endMs = nowMs - this.rate.perMs - this.#partMs
    const kept = this.#counts.findIndex(([beginMs]) => beginMs > endMs)
    if (kept !== 0) this.#counts = kept === -1 ? [] : this.#counts.slice(kept)
  }
}
