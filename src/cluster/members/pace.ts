/**
 * Whether a follower keeps up with its leader's log, in time rather than in entries. One that is far away is always behind by what is written during a round trip,
 * however well it does.
 */
export class Pace {
  readonly #maxLagMs: number
  /** The end of the log at a look, until the follower has it. */
  #mark: { readonly index: number; readonly atMs: number } | undefined
  #wasInTime = false

  constructor(maxLagMs: number) {
    this.#maxLagMs = maxLagMs
  }

  /** True when it has reached the last mark in time, and is not late for the next. Look a few times within `maxLagMs`. */
  keepsUp(nowMs: number, matchIndex: number, lastIndex: number): boolean {
    const mark = this.#mark
    const isLate = mark === undefined || nowMs - mark.atMs > this.#maxLagMs
    if (mark !== undefined && matchIndex < mark.index) return this.#wasInTime && !isLate
    this.#mark = { index: lastIndex, atMs: nowMs }
    this.#wasInTime = !isLate
    return this.#wasInTime
  }
}
