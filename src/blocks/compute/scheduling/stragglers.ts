import { isActive, type Pool, type Run, type Task } from './pool.ts'

const samples = { min: 3, max: 50 }
const maxKinds = 1_000
const slowFactor = 2
const minRunMs = 1_000

/** Finds attempts that take far longer than others of their kind (Dean and Ghemawat, OSDI 2004, section 3.6). */
export class Stragglers {
  readonly #tookMs = new Map<string, readonly number[]>()
  #running = new Map<Run, Task>()

  /** Records the durations of tasks that ended since the last call, and returns the runs that are too slow. */
  findSlow(pool: Pool, nowMs: number): readonly (readonly [Run, Task])[] {
    for (const [run, task] of this.#running)
      if (!pool.tasks.has(task.id)) this.#recordDuration(task, nowMs - run.sinceMs)
    this.#running = new Map()
    for (const [run, duplicate] of pool.runs.values()) {
      if (run === undefined || duplicate !== undefined || !isActive(run)) continue
      const task = pool.taskOf(run)
      if (task?.isSpeculative === true) this.#running.set(run, task)
    }
    return [...this.#running].filter(([run, task]) => this.#isSlow(task, nowMs - run.sinceMs))
  }

  #recordDuration(task: Task, tookMs: number): void {
    const kind = kindOf(task)
    const durationsMs = this.#tookMs.get(kind) ?? []
    this.#tookMs.delete(kind)
    this.#tookMs.set(kind, [...durationsMs, tookMs].slice(-samples.max))
    if (this.#tookMs.size > maxKinds) this.#tookMs.delete(this.#tookMs.keys().next().value as string)
  }

  #isSlow(task: Task, runMs: number): boolean {
    const durationsMs = this.#tookMs.get(kindOf(task)) ?? []
    if (runMs < minRunMs || durationsMs.length < samples.min) return false
    return durationsMs.filter((tookMs) => runMs > slowFactor * tookMs).length > durationsMs.length / 2
  }
}

function kindOf({ name, job }: Task): string {
  return job === undefined ? name : `${job.id}/${job.stage}`
}
