/** A ring buffer of the last `size` values of a measurement, which computes their quantiles. */
export class RecentQuantile {
  readonly #values: Float64Array
  #count = 0
  #sorted: Float64Array | undefined

  constructor(size = 1_024) {
    this.#values = new Float64Array(size)
  }

  add(value: number): void {
    this.#values[this.#count++ % this.#values.length] = value
    this.#sorted = undefined
  }

  get count(): number {
    return this.#count
  }

  /** Returns the nearest-rank quantile `q` (0 to 1), or `undefined` while there are no values. */
  at(q: number): number | undefined {
    const kept = Math.min(this.#count, this.#values.length)
    this.#sorted ??= this.#values.slice(0, kept).sort()
    return this.#sorted[Math.min(kept - 1, Math.max(0, Math.ceil(q * kept) - 1))]
  }
}
