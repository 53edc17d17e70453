/** How long replies took until their head came. */
export interface ReplyTimes {
  /** Replies that took at most so many seconds, and longer than the bound before. */
  readonly buckets: readonly { readonly seconds: number; readonly count: number }[]
  readonly count: number
  readonly secondsTotal: number
}

const bounds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30]

export class ReplyTimeCounts {
  readonly #counts = bounds.map(() => 0)
  #count = 0
  #secondsTotal = 0

  add(ms: number): void {
    const seconds = ms / 1_000
    this.#count += 1
    this.#secondsTotal += seconds
    const bucket = bounds.findIndex((bound) => seconds <= bound)
    if (bucket >= 0) this.#counts[bucket] = (this.#counts[bucket] ?? 0) + 1
  }

  snapshot(): ReplyTimes {
    const buckets = bounds.map((seconds, i) => ({ seconds, count: this.#counts[i] ?? 0 }))
    return { buckets, count: this.#count, secondsTotal: this.#secondsTotal }
  }
}
