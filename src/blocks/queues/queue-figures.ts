const kinds = ['added', 'completed', 'failed'] as const

/** `failed`: attempts, not jobs. */
export type QueueCounts = Readonly<Record<(typeof kinds)[number], number>>

/** What the dispatcher of a queue writes down of it, once a second while that changes: nobody else sees each job. */
export interface QueueFigures {
  /** Since the queue has been there. */
  readonly total: QueueCounts
  /** Over the last ten seconds. */
  readonly perSecond: QueueCounts
  /** Jobs that wait for their time to come. */
  readonly delayed: number
  /** Jobs that wait for another attempt. */
  readonly retrying: number
}

interface Look {
  readonly atMs: number
  readonly total: QueueCounts
}

const windowMs = 10_000

/** Counts what becomes of jobs. */
export class QueueMeter {
  readonly #total: Record<(typeof kinds)[number], number>
  #looks: readonly Look[]
  #known: string | undefined

  /** `before`: as it was written down last. */
  constructor(nowMs: number, before?: QueueFigures) {
    this.#total = { added: 0, completed: 0, failed: 0, ...before?.total }
    this.#looks = [{ atMs: nowMs, total: { ...this.#total } }]
  }

  count(kind: (typeof kinds)[number]): void {
    this.#total[kind] += 1
  }

  /** What to write down; `undefined` when it is the same as before. */
  look(nowMs: number, waiting: Pick<QueueFigures, 'delayed' | 'retrying'>): QueueFigures | undefined {
    const total = { ...this.#total }
    const since = this.#looks.findLast(({ atMs }) => atMs <= nowMs - windowMs) ?? (this.#looks[0] as Look)
    const seconds = Math.max(1, (nowMs - since.atMs) / 1_000)
    const rate = (kind: (typeof kinds)[number]): number =>
      Math.round(((total[kind] - since.total[kind]) / seconds) * 10) / 10
    this.#looks = [...this.#looks.slice(this.#looks.indexOf(since)), { atMs: nowMs, total }]
    const perSecond = { added: rate('added'), completed: rate('completed'), failed: rate('failed') }
    const figures = { total, perSecond, ...waiting }
    const text = JSON.stringify(figures)
    if (text === this.#known) return undefined
    this.#known = text
    return figures
  }
}
