const initialStep = 0.0625
const stepDecay = 0.98
/** A change of the hit rate this large means that the workload has changed, so the steps become large again. */
const hitRateChangeLarge = 0.05

// Tunes the share of a W-TinyLFU cache that goes to new entries, by hill climbing: a step that lowers the hit rate is
// reversed (Einziger, Eytan, Friedman and Manes, "Adaptive Software Cache Management", 2018).
export class WindowShare {
  readonly #max: number
  #share = 0.01
  #step = initialStep
  /** The number of requests from one step to the next. */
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

  /** Reports the number of entries. The larger the cache, the longer a step takes to show. */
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
    this.#step = Math.abs(change) >= hitRateChangeLarge ? Math.sign(step) * initialStep : step * stepDecay
    this.#hitRate = hitRate
    this.#hits = 0
    this.#requests = 0
  }
}
