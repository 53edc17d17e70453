const kinds = ['added', 'completed', 'failed'] as const

/** Counts of jobs added, jobs completed and attempts failed. */
export type QueueCounts = Readonly<Record<(typeof kinds)[number], number>>

interface Sample {
  readonly atMs: number
  readonly total: QueueCounts
}

const windowMs = 10_000

/** Turns samples of a queue's lifetime totals into rates. */
export class QueueMeter {
  reported: QueueCounts = { added: 0, completed: 0, failed: 0 }
  #samples: readonly Sample[] = []

  /** Adds a sample, and returns the jobs per second over the last ten seconds. */
  sample(nowMs: number, total: QueueCounts): QueueCounts {
    const first = this.#samples.findLastIndex(({ atMs }) => atMs <= nowMs - windowMs)
    this.#samples = [...this.#samples.slice(Math.max(0, first)), { atMs: nowMs, total }]
    const since = this.#samples[0] as Sample
    // A sample from before the window was taken while the queue was idle, so the totals stood still since.
    const seconds = Math.max(1, Math.min(windowMs, nowMs - since.atMs) / 1_000)
    const rate = (kind: (typeof kinds)[number]): number =>
      Math.max(0, Math.round(((total[kind] - since.total[kind]) / seconds) * 10) / 10)
    return { added: rate('added'), completed: rate('completed'), failed: rate('failed') }
  }

  differsFromReported(rates: QueueCounts): boolean {
    return kinds.some((kind) => rates[kind] !== this.reported[kind])
  }
}
