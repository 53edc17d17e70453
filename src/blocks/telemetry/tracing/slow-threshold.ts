/** The most names that are remembered. Beyond that, the oldest is forgotten and must be learnt again. */
const maxNames = 1_000
/** No operation counts as slow until this many of its name have been seen. */
const minSeen = 100

interface Estimate {
  seen: number
  ms: number
}

/** Decides whether an operation is slow for its name, from a running quantile in constant memory per name. Pure. */
export class SlowThreshold {
  readonly #estimates = new Map<string, Estimate>()
  readonly #share: number
  readonly #factor: number

  /** About `share` of a name's operations exceed its threshold. Those above `factor` times the threshold are slow. */
  constructor(share = 0.01, factor = 1) {
    this.#share = share
    this.#factor = factor
  }

  isSlow(name: string, durationMs: number): boolean {
    const estimate = this.#estimates.get(name) ?? this.#add(name, durationMs)
    estimate.seen += 1
    const isAbove = durationMs > estimate.ms
    const isSlow = durationMs > this.#factor * estimate.ms
    // The estimate settles where `share` lies above it: for 1 %, one step up equals 99 steps down.
    // A step is 5 % of the estimate, plus a microsecond so that an estimate of 0 can grow.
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
