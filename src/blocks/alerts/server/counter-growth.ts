const maxPoints = 60

/** Measures how much a counter grew over a sliding window, allowing for resets of the counter. */
export class CounterGrowth {
  readonly #overMs: number
  readonly #points: { readonly atMs: number; readonly total: number }[] = []
  #last: number
  #total = 0

  /** `first` is the counter's value before the first sample. */
  constructor(overMs: number, first: number, nowMs: number) {
    this.#overMs = overMs
    this.#last = first
    this.#points.push({ atMs: nowMs, total: 0 })
  }

  get lastMs(): number {
    return this.#points.at(-1)?.atMs ?? 0
  }

  add(value: number, nowMs: number): void {
    // A counter that fell was reset to 0.
    this.#total += value >= this.#last ? value - this.#last : value
    this.#last = value
    const point = { atMs: nowMs, total: this.#total }
    const before = this.#points.at(-2)
    // Keep at most about `maxPoints` points, by replacing the newest until enough time has passed.
    if (before !== undefined && nowMs - before.atMs < this.#overMs / maxPoints) this.#points.pop()
    this.#points.push(point)
    while ((this.#points[1]?.atMs ?? nowMs) <= nowMs - this.#overMs) this.#points.shift()
  }

  /** `isWhole` is true if the counter was observed for the whole window. */
  read(nowMs: number): { readonly increase: number; readonly isWhole: boolean } {
    const first = this.#points[0]
    if (first === undefined) return { increase: 0, isWhole: false }
    return { increase: this.#total - first.total, isWhole: nowMs - first.atMs >= this.#overMs }
  }
}
