/** Counts durations in buckets, whose upper bounds are in seconds. It has the shape of `Durations`. */
export class Histogram {
  readonly buckets: readonly { readonly seconds: number; count: number }[]
  count = 0
  secondsTotal = 0

  constructor(bounds: readonly number[]) {
    this.buckets = bounds.map((seconds) => ({ seconds, count: 0 }))
  }

  /** Counts a duration. Returns its bucket's index, or the number of buckets if it is above all bounds. */
  add(seconds: number): number {
    this.count += 1
    this.secondsTotal += seconds
    const index = this.buckets.findIndex((each) => seconds <= each.seconds)
    if (index < 0) return this.buckets.length
    const bucket = this.buckets[index] as { count: number }
    bucket.count += 1
    return index
  }
}
