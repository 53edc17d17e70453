import { formatBytes } from '../../../core/contracts/byte-size.ts'
import type { TaskSpec } from '../records.ts'
import { milliPerCore, type Resources } from '../resources.ts'

/** One running task, as it was last measured. */
export interface Account {
  readonly task: Pick<TaskSpec, 'needs' | 'memoryMax'>
  memory: number
  /** Processor time since the last judgement. */
  usedMs: number
  /** Processor time that it has asked for and not used. */
  creditMs: number
}

export type Verdict = 'run' | 'pause' | { readonly kill: string }

/** Unused time can be saved up for this long. */
const burstMs = 1_000

/**
 * Keeps tasks within their limits, and a worker within its own. Pure.
 *
 * A task may use processor time that others leave. Once the worker has used up its own, every task that has had its share is paused.
 */
export class Limits {
  readonly #capacity: Resources
  #creditMs = 0

  constructor(capacity: Resources) {
    this.#capacity = capacity
  }

  /** One verdict for each account. */
  judge(accounts: readonly Account[], passedMs: number): Verdict[] {
    const earned = (creditMs: number, cpu: number, usedMs: number): number =>
      Math.min(creditMs + (cpu / milliPerCore) * passedMs - usedMs, (cpu / milliPerCore) * burstMs)
    const usedMs = accounts.reduce((sum, account) => sum + account.usedMs, 0)
    this.#creditMs = earned(this.#creditMs, this.#capacity.cpu, usedMs)
    const debtMs = Math.min(0, this.#creditMs)
    const greediest = this.#greediest(accounts)
    return accounts.map((account) => {
      const { task, memory } = account
      // What it borrowed from an idle worker is not held against it.
      account.creditMs = Math.max(debtMs, earned(account.creditMs, task.needs.cpu, account.usedMs))
      account.usedMs = 0
      const used = `it used ${formatBytes(memory)} of memory`
      if (memory > task.memoryMax) return { kill: `${used}, but its limit is ${formatBytes(task.memoryMax)}` }
      if (account === greediest)
        return {
          kill: `${used}, more than the ${formatBytes(task.needs.memory)} it asked for, and its worker was full`,
        }
      // Each new task gets a moment before it is measured. Many short ones must not run up a debt without end.
      const isDeepInDebt = -debtMs > (this.#capacity.cpu / milliPerCore) * burstMs * 2
      return account.creditMs < 0 || isDeepInDebt ? 'pause' : 'run'
    })
  }

  /** Who has to go because the worker is out of memory. */
  #greediest(accounts: readonly Account[]): Account | undefined {
    const staying = accounts.filter(({ memory, task }) => memory <= task.memoryMax)
    if (staying.reduce((sum, { memory }) => sum + memory, 0) <= this.#capacity.memory) return undefined
    const excess = ({ memory, task }: Account): number => memory - task.needs.memory
    return staying.reduce((most, each) => (excess(each) > excess(most) ? each : most))
  }
}
