import { formatBytes } from '../../../core/contracts/byte-size.ts'
import type { TaskSpec } from '../records.ts'
import { milliPerCore, type Resources } from '../resources.ts'

/** One running task, as it was last measured. */
export interface Account {
  readonly task: Pick<TaskSpec, 'needs' | 'memoryMax'>
  memory: number
  /** CPU time used since the last call of `judge`. */
  usedMs: number
  /** CPU time that the task has reserved but not used. */
  creditMs: number
}

export type Verdict = 'run' | 'pause' | { readonly kill: string }

/** Unused CPU time accumulates for at most this long. */
const burstMs = 1_000

/**
 * Decides which tasks to pause or kill, to keep them and their worker within their limits. It does no I/O.
 *
 * A task may use CPU time that others leave. Once the worker has none left, tasks beyond their share are paused.
 */
export class Limits {
  readonly #capacity: Resources
  #creditMs = 0

  constructor(capacity: Resources) {
    this.#capacity = capacity
  }

  /**
   * Returns a verdict for each task. Credit is a token bucket of CPU time: each task has one, and so has the worker.
   */
  judge(accounts: readonly Account[], passedMs: number): Verdict[] {
    const earned = (creditMs: number, cpu: number, usedMs: number): number =>
      Math.min(creditMs + (cpu / milliPerCore) * passedMs - usedMs, (cpu / milliPerCore) * burstMs)
    const usedMs = accounts.reduce((sum, account) => sum + account.usedMs, 0)
    this.#creditMs = earned(this.#creditMs, this.#capacity.cpu, usedMs)
    const debtMs = Math.min(0, this.#creditMs)
    const greediest = this.#greediest(accounts)
    return accounts.map((account) => {
      const { task, memory } = account
      // CPU time that a task took from an idle worker does not count as debt.
      account.creditMs = Math.max(debtMs, earned(account.creditMs, task.needs.cpu, account.usedMs))
      account.usedMs = 0
      const used = `it used ${formatBytes(memory)} of memory`
      if (memory > task.memoryMax) return { kill: `${used}, but its limit is ${formatBytes(task.memoryMax)}` }
      if (account === greediest)
        return {
          kill: `${used}, more than the ${formatBytes(task.needs.memory)} it asked for, and its worker was full`,
        }
      // A new task runs briefly before it is measured. Many short tasks must not build up an unbounded debt.
      const isDeepInDebt = -debtMs > (this.#capacity.cpu / milliPerCore) * burstMs * 2
      return account.creditMs < 0 || isDeepInDebt ? 'pause' : 'run'
    })
  }

  /** The task to kill if the worker is out of memory: the one that most exceeds its reservation. */
  #greediest(accounts: readonly Account[]): Account | undefined {
    const staying = accounts.filter(({ memory, task }) => memory <= task.memoryMax)
    if (staying.reduce((sum, { memory }) => sum + memory, 0) <= this.#capacity.memory) return undefined
    const excess = ({ memory, task }: Account): number => memory - task.needs.memory
    return staying.reduce((worst, each) => (excess(each) > excess(worst) ? each : worst))
  }
}
