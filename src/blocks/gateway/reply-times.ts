/** How long replies took until their head came. */
export interface ReplyTimes {
  /** Replies that took at most so many seconds, and longer than the bound before. */
  readonly buckets: readonly { readonly seconds: number; readonly count: number }[]
  readonly count: number
  readonly secondsTotal: number
}

export const replyTimeBounds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30]
