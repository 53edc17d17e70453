const stepAtFirst = 0.0625
const stepDecay = 0.98
/** When the hit rate changes by so much, the requests have become others, and large steps are taken again. */
const hitRateChangeLarge = 0.05

/**
 * The share of a cache that its newest entries have. It climbs towards the best hit rate: a step that made it worse is followed by one in the other direction
 * (Einziger, Eytan, Friedman and Manes, "Adaptive Software Cache Management", 2018).
 */
export class WindowShare {
  readonly #max: number
  #share = 0.01
  #step = stepAtFirst
  /** Requests from one step to the next. */
  #period = 0
  #hits = 0
  #requests = 0
  #hitRate = 0

  constructor(max: number) {
    this.#max = max
  }

  get share(): number {
    return this.#share
  }

  /** The cache has so many entries: the more, the longer it takes until a step shows. */
  grow(entries: number): void {
    this.#period = Math.max(this.#period, entries * 10)
  }

  saw(isHit: boolean): void {
    this.#requests++
    if (isHit) this.#hits++
    if (this.#requests >= this.#period) this.#climb()
  }

  #climb(): void {
    const hitRate = this.#hits / this.#requests
    const change = hitRate - this.#hitRate
    const step = change < 0 ? -this.#step : this.#step
    this.#share = Math.min(Math.max(this.#share + step, 0), this.#max)
    this.#step = Math.abs(change) >= hitRateChangeLarge ? Math.sign(step) * stepAtFirst : step * stepDecay
    this.#hitRate = hitRate
    this.#hits = 0
    this.#requests = 0
  }
}
