/** Names remembered; past it the one that was seen first is forgotten, and learnt anew. */
const maxNames = 1_000
/** Nothing is slow before so many were seen. */
const minSeen = 100

interface Estimate {
  seen: number
  ms: number
}

/** Knows which operations are slow for their name. Constant memory for each name. Pure. */
export class SlowThreshold {
  readonly #estimates = new Map<string, Estimate>()
  readonly #share: number
  readonly #factor: number

  /** `share`: of a name's operations, about so many lie above its threshold. Those above `factor` times the threshold are slow. */
  constructor(share = 0.01, factor = 1) {
    this.#share = share
    this.#factor = factor
  }

  isSlow(name: string, durationMs: number): boolean {
    const estimate = this.#estimates.get(name) ?? this.#add(name, durationMs)
    estimate.seen += 1
    const isAbove = durationMs > estimate.ms
    const isSlow = durationMs > this.#factor * estimate.ms
    // In balance where that share lies above: with a hundredth, a step up weighs as much as 99 steps down.
    const step = 0.05 * estimate.ms + 0.001
    estimate.ms += isAbove ? step * (1 - this.#share) : -step * this.#share
    return isSlow && estimate.seen > minSeen
  }

  #add(name: string, ms: number): Estimate {
    if (this.#estimates.size >= maxNames) {
      const [first] = this.#estimates.keys()
      if (first !== undefined) this.#estimates.delete(first)
    }
    const estimate = { seen: 0, ms }
    this.#estimates.set(name, estimate)
    return estimate
  }
}
