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
    let index = 0
    for (const bucket of this.buckets) {
      if (seconds <= bucket.seconds) {
        bucket.count += 1
        break
      }
      index++
    }
    return index
  }
}
