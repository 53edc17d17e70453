/**
 * Tracks whether a follower keeps up with its leader, measured in time rather than entries. A distant follower is
 * always behind by one round trip's writes, however healthy it is.
 */
export class Pace {
  readonly #maxLagMs: number
  /** The end of the log at an earlier check. It stays until the follower has reached it. */
  #mark: { readonly index: number; readonly atMs: number } | undefined
  #wasInTime = false

  constructor(maxLagMs: number) {
    this.#maxLagMs = maxLagMs
  }

  /** Whether the follower met the last mark in time, and is not late for the next. Call it often within `maxLagMs`. */
  keepsUp(nowMs: number, matchIndex: number, lastIndex: number): boolean {
    const mark = this.#mark
    const isLate = mark === undefined || nowMs - mark.atMs > this.#maxLagMs
    if (mark !== undefined && matchIndex < mark.index) return this.#wasInTime && !isLate
    this.#mark = { index: lastIndex, atMs: nowMs }
    this.#wasInTime = !isLate
    return this.#wasInTime
  }
}
