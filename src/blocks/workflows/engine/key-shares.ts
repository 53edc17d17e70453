// Shares a worker fairly between the keys of runs that have begun. A busy worker postpones the tasks of its busiest
// keys: it puts their jobs back in the queue at a lower priority
// (docs/design/workflow-engine.md#runs-with-a-key-take-turns).
import { maxPriority } from '../../../core/messages/message.ts'
import type { RunJob } from '../storage/run-jobs.ts'
import type { RunParts } from '../commits/run-parts.ts'
import type { RunRecord } from '../model/run-record.ts'

const windowMs = 60_000
const maxKeys = 10_000
const postponedPrefix = 'yielded-'

/** The id that the job had before it was postponed. */
export const firstIdOf = ({ id }: RunJob): string =>
  id.startsWith(postponedPrefix) ? id.slice(postponedPrefix.length) : id

/** The key by which a run shares the worker. A child without a key of its own uses that of its parent. */
export function shareKeyOf({ dispatch, origin }: RunRecord, takesTurns = false): string | undefined {
  return (takesTurns ? dispatch.turn?.key : undefined) ?? origin.parent?.key
}

export class KeyShares {
  #running = 0
  readonly #parts: RunParts
  readonly concurrency: number
  /** How many of the running tasks wait for a resilience budget, and so occupy no slot. */
  readonly #waiting: () => number
  readonly #recentTasksByKey = new Map<string, number>()
  #windowStartMs = -Infinity

  constructor(parts: RunParts, concurrency: number, waiting: () => number) {
    this.#waiting = waiting
    this.#parts = parts
    this.concurrency = concurrency
  }

  /** The number of the worker's tasks in progress. */
  get running(): number {
    return this.#running
  }

  taskBegan(): void {
    this.#running += 1
  }

  taskEnded(): void {
    this.#running -= 1
  }

  get isFull(): boolean {
    return this.#running - this.#waiting() >= this.concurrency
  }

  /** Counts the task for its key. Resolves with true if a later job has taken its place, which happens at most once. */
  async postpones(job: RunJob, queue: string, key: string, runPriority = 0): Promise<boolean> {
    if (job.id.startsWith(postponedPrefix) || job.attempt > 1) return false
    const { runs, world } = this.#parts
    const nowMs = world.clock.monotonicMs()
    if (nowMs - this.#windowStartMs > windowMs || this.#recentTasksByKey.size >= maxKeys) {
      this.#recentTasksByKey.clear()
      this.#windowStartMs = nowMs
    }
    const tasks = (this.#recentTasksByKey.get(key) ?? 0) + 1
    this.#recentTasksByKey.set(key, tasks)
    // A key is postponed only if it could fill the worker alone, and more than half of the slots are in use.
    if (tasks <= this.concurrency || 2 * (this.#running - this.#waiting()) <= this.concurrency) return false
    const priority = Math.max(-maxPriority, runPriority - Math.ceil(Math.log2(tasks / this.concurrency)))
    return await runs.commit({ wake: { queue, path: job.data, id: postponedPrefix + job.id, priority } })
  }
}
