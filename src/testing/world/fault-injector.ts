import { faultActions } from './fault-actions.ts'
import { type FaultClass, faultClasses } from './fault-classes.ts'
import type { FaultPlan, FaultRate } from './fault-plan.ts'
import type { SeededRandom } from './seeded-random.ts'
import type { Damage } from './simulated-disk.ts'
import type { SimulatedProcess } from './simulated-process.ts'
import type { Simulation } from './simulation.ts'
import type { SurvivabilityRule } from './survivability.ts'

/** Options for constructing a {@link FaultInjector}. */
export interface FaultInjectorOptions {
  /** The processes to inject faults into. More may be added during the run. */
  readonly processes: readonly SimulatedProcess[]
  /**
   * The hosts affected by network faults, or a function that returns the current ones. Default: the hosts of
   * `processes`.
   */
  readonly hosts?: readonly string[] | (() => readonly string[])
  /** The fault classes to inject, and their rates. */
  readonly plan: FaultPlan
  /** Limits which processes may be stopped or corrupted at the same time. */
  readonly rule: SurvivabilityRule
  /** Returns whether a file may be corrupted. Default: any file may be. */
  readonly mayFlip?: (path: string) => boolean
  /**
   * Called after a process has crashed and one of its files was corrupted. Your test must rebuild and start
   * it, then call {@link FaultInjector.rebuilt}. Without this handler, no files are corrupted.
   */
  readonly onDamage?: (process: SimulatedProcess, damage: Damage) => void
}

/** A record of an injected fault. */
export interface InjectedFault {
  /** The simulated time since the start of the run, in milliseconds. */
  readonly timeMs: number
  readonly fault: FaultClass
  readonly target: string
  readonly detail: string
}

const faultsKept = 10_000
/** A fault may still end a process for this long after the healing. */
const aftermathMs = 2_000

/** Injects the faults of a plan into a simulation, until {@link FaultInjector.heal}. */
export class FaultInjector {
  readonly simulation: Simulation
  readonly options: FaultInjectorOptions
  readonly random: SeededRandom
  readonly #counts = new Map<FaultClass, number>(faultClasses.map((name) => [name, 0]))
  readonly #injected: InjectedFault[] = []
  readonly #undos = new Set<() => void>()
  readonly #damaged = new Set<SimulatedProcess>()
  #isActive = false

  /** Creates an injector. Call `start` to begin injecting faults. */
  constructor(simulation: Simulation, options: FaultInjectorOptions) {
    this.simulation = simulation
    this.options = options
    this.random = simulation.random('faults')
  }

  /** The hosts affected by network faults. */
  get hosts(): readonly string[] {
    const { hosts, processes } = this.options
    if (typeof hosts === 'function') return hosts()
    return hosts ?? processes.map((process) => process.host)
  }

  /** The number of faults injected, by class. */
  get counts(): ReadonlyMap<FaultClass, number> {
    return this.#counts
  }

  /** The faults injected, oldest first: the first 10,000 of them. */
  get injected(): readonly InjectedFault[] {
    return this.#injected
  }

  /** Processes whose data is damaged and not yet rebuilt. */
  get damaged(): ReadonlySet<SimulatedProcess> {
    return this.#damaged
  }

  /** Starts injecting faults. Safe to call more than once. */
  start(): void {
    if (this.#isActive) return
    this.#isActive = true
    for (const [name, rate] of this.options.plan) this.#scheduleNext(name, rate)
  }

  /**
   * Ends all faults, resumes paused processes, and restarts crashed ones unless their data is corrupted.
   * Wall-clock jumps are not undone. Safe to call more than once.
   */
  heal(): void {
    this.#isActive = false
    this.simulation.record('heal', '', '')
    for (const undo of [...this.#undos]) undo()
    this.#undos.clear()
    this.simulation.network.heal()
    for (const process of this.options.processes) {
      process.disk.heal()
      process.clock.setRate(1)
      process.resume()
      this.revive(process)
    }
    // An operation in flight that a fault has hit may end its process only later.
    this.simulation.after(aftermathMs, () => {
      for (const process of this.options.processes) this.revive(process)
    })
  }

  /** Reports that your test has rebuilt a process whose data was corrupted. */
  rebuilt(process: SimulatedProcess): void {
    this.#damaged.delete(process)
  }

  /**
   * Injects one fault now, regardless of the plan. Returns false if no process can take it without exceeding
   * the failures that the system must survive (`rule`).
   */
  inject(
    name: FaultClass,
    rate: FaultRate = { intervalMsMean: 1_000, durationMsMean: 1_000, severity: 0.5 },
  ): boolean {
    return faultActions[name]({ injector: this, name, rate })
  }

  /** Records and counts a fault. */
  note(fault: FaultClass, target: string, detail: string): void {
    this.#counts.set(fault, (this.#counts.get(fault) ?? 0) + 1)
    this.simulation.record('fault', target, `${fault} ${detail}`)
    if (this.#injected.length < faultsKept) {
      this.#injected.push({ timeMs: this.simulation.nowMs, fault, target, detail })
    }
  }

  /** Calls `undo` once, after a random duration based on `rate`, or on `heal()` if that is sooner. */
  undoLater(rate: FaultRate, undo: () => void): void {
    this.atHeal(undo, this.drawDurationMs(rate))
  }

  /** Calls `undo` once, after `durationMs`, or on `heal()` if that is sooner. */
  atHeal(undo: () => void, durationMs: number): void {
    const undoOnce = (): void => {
      cancel()
      if (this.#undos.delete(undoOnce)) undo()
    }
    this.#undos.add(undoOnce)
    const cancel = this.simulation.after(durationMs, undoOnce)
  }

  /** Runs `action` after `delayMs`, unless `heal()` is called first. */
  soon(delayMs: number, action: () => void): void {
    const undo = (): void => cancel()
    this.#undos.add(undo)
    const cancel = this.simulation.after(delayMs, () => {
      this.#undos.delete(undo)
      action()
    })
  }

  /** Returns a random fault duration for this rate, in milliseconds. */
  drawDurationMs(rate: FaultRate): number {
    return Math.ceil(this.random.exponential(rate.durationMsMean)) + 1
  }

  /**
   * Picks a running process that can be stopped without exceeding the failures that the system must survive
   * (`rule`), if any.
   */
  pickToStop(): SimulatedProcess | undefined {
    const down = new Set(this.options.processes.filter((process) => !process.isRunning))
    return this.#pick((process) => process.isRunning && this.options.rule.mayStop(process, down))
  }

  /** Picks a running process whose data may be corrupted, if any. Requires `onDamage`. */
  pickToDamage(): SimulatedProcess | undefined {
    if (this.options.onDamage === undefined) return undefined
    const down = new Set(this.options.processes.filter((process) => !process.isRunning))
    const { rule } = this.options
    return this.#pick(
      (process) => process.isRunning && rule.mayStop(process, down) && rule.mayDamage(process, this.#damaged),
    )
  }

  /** Picks a random running process, if any. */
  pickRunning(): SimulatedProcess | undefined {
    return this.#pick((process) => process.isRunning)
  }

  /** Marks a process's data as corrupted, until `rebuilt` is called. */
  markDamaged(process: SimulatedProcess, damage: Damage): void {
    this.#damaged.add(process)
    this.options.onDamage?.(process, damage)
  }

  /** Restarts a stopped process, unless it is waiting to be rebuilt. */
  revive(process: SimulatedProcess): void {
    if (!process.isRunning && !this.#damaged.has(process)) process.start()
  }

  #pick(isEligible: (process: SimulatedProcess) => boolean): SimulatedProcess | undefined {
    const eligible = this.options.processes.filter(
      (process) => !this.#damaged.has(process) && isEligible(process),
    )
    return eligible.length === 0 ? undefined : this.random.pick(eligible)
  }

  #scheduleNext(name: FaultClass, rate: FaultRate): void {
    this.simulation.after(Math.ceil(this.random.exponential(rate.intervalMsMean)) + 1, () => {
      if (!this.#isActive) return
      this.inject(name, rate)
      this.#scheduleNext(name, rate)
    })
  }
}
