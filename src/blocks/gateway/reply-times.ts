/** A histogram of the time until response headers arrived. */
export interface ReplyTimes {
  /** Non-cumulative histogram buckets, each with its upper bound in seconds. */
  readonly buckets: readonly { readonly seconds: number; readonly count: number }[]
  readonly count: number
  readonly secondsTotal: number
}

export const replyTimeBounds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30]
