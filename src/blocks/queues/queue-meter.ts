const kinds = ['added', 'completed', 'failed'] as const

/** Counts of jobs added, jobs completed and attempts failed. */
export type QueueCounts = Readonly<Record<(typeof kinds)[number], number>>

interface Look {
  readonly atMs: number
  readonly total: QueueCounts
}

const windowMs = 10_000

/** Turns the totals of a queue into rates. */
export class QueueMeter {
  reported: QueueCounts = { added: 0, completed: 0, failed: 0 }
  #looks: readonly Look[] = []

  /** Jobs a second, over the last ten seconds. */
  look(nowMs: number, total: QueueCounts): QueueCounts {
    const first = this.#looks.findLastIndex(({ atMs }) => atMs <= nowMs - windowMs)
    this.#looks = [...this.#looks.slice(Math.max(0, first)), { atMs: nowMs, total }]
    const since = this.#looks[0] as Look
    // An older look is from an idle time, in which the totals stood still.
    const seconds = Math.max(1, Math.min(windowMs, nowMs - since.atMs) / 1_000)
    const rate = (kind: (typeof kinds)[number]): number =>
      Math.max(0, Math.round(((total[kind] - since.total[kind]) / seconds) * 10) / 10)
    return { added: rate('added'), completed: rate('completed'), failed: rate('failed') }
  }

  isNews(rates: QueueCounts): boolean {
    return kinds.some((kind) => rates[kind] !== this.reported[kind])
  }
}
