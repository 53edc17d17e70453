// Fairness between keys after a run has begun. A busy worker puts the tasks of its busiest keys back in the queue, at a
// lower priority (docs/decisions/0168-repairs-keep-what-was-done.md).
import { maxPriority } from '../../../core/messages/message.ts'
import type { RunJob } from '../storage/run-jobs.ts'
import type { RunParts } from '../commits/run-parts.ts'
import type { RunRecord } from '../model/run-record.ts'

const windowMs = 60_000
const maxKeys = 10_000
const prefix = 'yielded-'

/** The id that the job had before it was put back. */
export const firstIdOf = ({ id }: RunJob): string => (id.startsWith(prefix) ? id.slice(prefix.length) : id)

/** A child without a key of its own shares that of its parent. */
export function shareKeyOf({ dispatch, origin }: RunRecord, takesTurns = false): string | undefined {
  return (takesTurns ? dispatch.turn?.key : undefined) ?? origin.parent?.key
}

export class KeyShares {
  /** The worker's tasks in progress. */
  running = 0
  readonly #parts: RunParts
  readonly concurrency: number
  /** How many of the running tasks wait for a resilience budget, and so occupy no slot. */
  readonly #waiting: () => number
  readonly #tasks = new Map<string, number>()
  #sinceMs = -Infinity

  constructor(parts: RunParts, concurrency: number, waiting: () => number) {
    this.#waiting = waiting
    this.#parts = parts
    this.concurrency = concurrency
  }

  get isFull(): boolean {
    return this.running - this.#waiting() >= this.concurrency
  }

  /** True: a later job has taken this one's place. That happens once to a task. */
  async postpones(job: RunJob, queue: string, key: string, own = 0): Promise<boolean> {
    if (job.id.startsWith(prefix) || job.attempt > 1) return false
    const { runs, world } = this.#parts
    const nowMs = world.clock.monotonicMs()
    if (nowMs - this.#sinceMs > windowMs || this.#tasks.size >= maxKeys) {
      this.#tasks.clear()
      this.#sinceMs = nowMs
    }
    const tasks = (this.#tasks.get(key) ?? 0) + 1
    this.#tasks.set(key, tasks)
    if (tasks <= this.concurrency || 2 * (this.running - this.#waiting()) <= this.concurrency) return false
    const priority = Math.max(-maxPriority, own - Math.ceil(Math.log2(tasks / this.concurrency)))
    return await runs.commit({ wake: { queue, path: job.data, id: prefix + job.id, priority } })
  }
}
