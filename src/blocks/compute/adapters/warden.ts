import type { Measured } from '../records.ts'
import { milliPerCore, type Resources } from '../resources.ts'
import { type Account, Limits } from '../workers/limits.ts'
import type { TaskCall, TaskOutcome } from '../workers/machine.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'
import type { ProcessGroup } from './process-group.ts'

interface Watched extends Account {
  readonly id: string
  readonly group: ProcessGroup
  readonly signal: AbortSignal
  /** CPU time used since the last report. */
  recentMs: number
  isPaused: boolean
  killedFor?: string
}

const sampleMs = 200

// Enforces the CPU and memory limits of tasks, without privileges. It measures their processes five times a second,
// and pauses or kills them as `Limits` decides.
export class Warden {
  readonly #world: World
  readonly #limits: Limits
  readonly #watched = new Set<Watched>()
  /** The CPU time already charged for each process, since a process may run one task after another. */
  readonly #countedMs = new WeakMap<ProcessGroup, number>()
  #timer: Timer | undefined
  #enforcedAtMs: number
  #recentMs = 0

  constructor(world: World, capacity: Resources) {
    this.#world = world
    this.#limits = new Limits(capacity)
    this.#enforcedAtMs = world.clock.monotonicMs()
  }

  /** Enforces a task's limits until `work` ends. Resolves to its outcome, or to `out-of-memory` if it was killed. */
  async watch(
    group: ProcessGroup,
    { id, task }: TaskCall,
    signal: AbortSignal,
    work: Promise<TaskOutcome>,
  ): Promise<TaskOutcome> {
    const unused = { memory: 0, usedMs: 0, creditMs: 0, recentMs: 0 }
    const watched: Watched = { id, task, group, signal, isPaused: false, ...unused }
    this.#watched.add(watched)
    this.#enforceLimits()
    if (this.#timer === undefined) this.#timer = this.#world.timers.after(sampleMs, () => this.#sample())
    const outcome = await work
    const { killedFor } = watched
    // Charge the task's last CPU time to the worker. Its memory is free by now.
    this.#measure(watched)
    watched.memory = 0
    this.#enforceLimits()
    this.#watched.delete(watched)
    this.#pause(watched, false)
    return killedFor === undefined ? outcome : { failure: { reason: 'out-of-memory', message: killedFor } }
  }

  /** The resource use of the tasks since the last report, which was `passedMs` ago. */
  report(passedMs: number): Pick<Measured, 'tasks'> & Pick<Resources, 'cpu' | 'memory'> {
    const rate = (usedMs: number): number => Math.round((milliPerCore * usedMs) / passedMs)
    const all = [...this.#watched]
    const tasks = Object.fromEntries(
      all.map(({ id, recentMs, memory }) => [id, { cpu: rate(recentMs), memory }]),
    )
    const cpu = rate(this.#recentMs)
    this.#recentMs = 0
    for (const watched of all) watched.recentMs = 0
    return { tasks, cpu, memory: all.reduce((sum, { memory }) => sum + memory, 0) }
  }

  #sample(): void {
    this.#timer =
      this.#watched.size === 0 ? undefined : this.#world.timers.after(sampleMs, () => this.#sample())
    for (const watched of this.#watched) if (!watched.isPaused) this.#measure(watched)
    this.#enforceLimits()
  }

  #measure(watched: Watched): void {
    const use = watched.group.use()
    watched.memory = use?.memory ?? 0
    if (use === undefined) return
    const usedMs = Math.max(0, use.cpuMs - (this.#countedMs.get(watched.group) ?? 0))
    this.#countedMs.set(watched.group, use.cpuMs)
    watched.usedMs += usedMs
    watched.recentMs += usedMs
    this.#recentMs += usedMs
  }

  #enforceLimits(): void {
    const nowMs = this.#world.clock.monotonicMs()
    const all = [...this.#watched]
    for (const [i, verdict] of this.#limits.judge(all, nowMs - this.#enforcedAtMs).entries()) {
      const watched = all[i] as Watched
      // An aborted task is never paused, so that it can shut down.
      if (typeof verdict === 'string') this.#pause(watched, verdict === 'pause' && !watched.signal.aborted)
      else {
        watched.killedFor ??= verdict.kill
        watched.group.signal('SIGKILL')
      }
    }
    this.#enforcedAtMs = nowMs
  }

  #pause(watched: Watched, isPaused: boolean): void {
    if (watched.isPaused !== isPaused) watched.group.signal(isPaused ? 'SIGSTOP' : 'SIGCONT')
    watched.isPaused = isPaused
  }
}
