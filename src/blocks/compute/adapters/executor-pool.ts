import { sum } from '../../../core/base/sum.ts'
import type { TaskCall, TaskOutcome, TaskServices } from '../workers/machine.ts'
import { withinGrace } from '../workers/perform.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'
import { Executor, type ExecutorOptions } from './executor.ts'
import type { Warden } from './warden.ts'

const idleMs = 30_000
const maxIdle = 32

/** Reuses executors (the processes or threads that run tasks), since starting one costs more than many tasks do. */
export class ExecutorPool {
  readonly #world: World
  readonly #warden: Warden
  readonly #options: ExecutorOptions
  /** The idle executors, oldest first, with the bytes that each still occupies. */
  readonly #idle = new Map<Executor, { readonly timer: Timer; readonly memory: number }>()
  #unreservedMemory: number

  constructor(world: World, warden: Warden, options: ExecutorOptions, memory: number) {
    this.#world = world
    this.#warden = warden
    this.#options = options
    this.#unreservedMemory = memory
  }

  get idleMemory(): number {
    return sum([...this.#idle.values()].map(({ memory }) => memory))
  }

  /** Runs a task on an idle executor with the same memory limit, or on a new one. Retires idle ones to make room. */
  async run(call: TaskCall, services: TaskServices, signal: AbortSignal): Promise<TaskOutcome> {
    const { memoryMax, needs } = call.task
    const executor =
      [...this.#idle.keys()].findLast((idle) => idle.isAlive && idle.memory === memoryMax) ??
      new Executor(this.#options, memoryMax)
    this.#removeFromIdle(executor)
    this.#unreservedMemory -= needs.memory
    for (const other of this.#idle.keys())
      if (this.idleMemory > this.#unreservedMemory || this.#idle.size >= maxIdle) void this.#retire(other)
    const { group } = executor
    const work = withinGrace(this.#world, executor.run(call, services, signal), signal)
    const outcome = await (group === undefined ? work : this.#warden.watch(group, call, signal, work))
    this.#unreservedMemory += needs.memory
    const memory = group?.use()?.memory ?? 0
    // Memory or state that a task leaves behind must not count against the next task.
    if (signal.aborted || 'failure' in outcome || memory > needs.memory / 2) await executor.kill()
    else {
      const timer = this.#world.timers.after(idleMs, () => void this.#retire(executor))
      this.#idle.set(executor, { memory, timer })
    }
    return outcome
  }

  async close(): Promise<void> {
    await Promise.all([...this.#idle.keys()].map((executor) => this.#retire(executor)))
  }

  #removeFromIdle(executor: Executor): void {
    this.#idle.get(executor)?.timer.cancel()
    this.#idle.delete(executor)
  }

  #retire(executor: Executor): Promise<void> {
    this.#removeFromIdle(executor)
    return executor.kill()
  }
}
