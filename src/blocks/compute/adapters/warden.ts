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
  /** Since the last report. */
  recentMs: number
  isPaused: boolean
  killedFor?: string
}

const lookMs = 200

/** Measures the processes of running tasks five times a second, and pauses or kills them as {@link Limits} says. Needs no privileges. */
export class Warden {
  readonly #world: World
  readonly #limits: Limits
  readonly #watched = new Set<Watched>()
  /** A process may serve one task after another. */
  readonly #countedMs = new WeakMap<ProcessGroup, number>()
  #timer: Timer | undefined
  #lookedMs: number
  #recentMs = 0

  constructor(world: World, capacity: Resources) {
    this.#world = world
    this.#limits = new Limits(capacity)
    this.#lookedMs = world.clock.monotonicMs()
  }

  async watch(
    group: ProcessGroup,
    { id, task }: TaskCall,
    signal: AbortSignal,
    work: Promise<TaskOutcome>,
  ): Promise<TaskOutcome> {
    const watched: Watched = {
      id,
      task,
      group,
      signal,
      memory: 0,
      usedMs: 0,
      creditMs: 0,
      recentMs: 0,
      isPaused: false,
    }
    this.#watched.add(watched)
    this.#judge()
    if (this.#timer === undefined) this.#timer = this.#world.timers.after(lookMs, () => this.#look())
    const outcome = await work
    const { killedFor } = watched
    this.#measure(watched)
    watched.memory = 0
    this.#judge()
    this.#watched.delete(watched)
    this.#pause(watched, false)
    return killedFor === undefined ? outcome : { failure: { reason: 'out-of-memory', message: killedFor } }
  }

  /** What the tasks have used since the last report, which was `passedMs` ago. */
  report(passedMs: number): Pick<Measured, 'tasks'> & Pick<Resources, 'cpu' | 'memory'> {
    const rate = (usedMs: number): number => Math.round((milliPerCore * usedMs) / passedMs)
    const all = [...this.#watched]
    const tasks = Object.fromEntries(
      all.map(({ id, recentMs, memory }) => [id, { cpu: rate(recentMs), memory }]),
    )
    const cpu = rate(this.#recentMs)
    this.#recentMs = 0
    for (const each of all) each.recentMs = 0
    return { tasks, cpu, memory: all.reduce((sum, { memory }) => sum + memory, 0) }
  }

  #look(): void {
    this.#timer = this.#watched.size === 0 ? undefined : this.#world.timers.after(lookMs, () => this.#look())
    for (const watched of this.#watched) if (!watched.isPaused) this.#measure(watched)
    this.#judge()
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

  #judge(): void {
    const nowMs = this.#world.clock.monotonicMs()
    const all = [...this.#watched]
    for (const [i, verdict] of this.#limits.judge(all, nowMs - this.#lookedMs).entries()) {
      const watched = all[i] as Watched
      // A task that was told to stop must be able to.
      if (typeof verdict === 'string') this.#pause(watched, verdict === 'pause' && !watched.signal.aborted)
      else {
        watched.killedFor ??= verdict.kill
        watched.group.signal('SIGKILL')
      }
    }
    this.#lookedMs = nowMs
  }

  #pause(watched: Watched, isPaused: boolean): void {
    if (watched.isPaused !== isPaused) watched.group.signal(isPaused ? 'SIGSTOP' : 'SIGCONT')
    watched.isPaused = isPaused
  }
}
