import type { SeededRandom } from '../world/seeded-random.ts'
import type { CrashKind, SimulatedProcess } from '../world/simulated-process.ts'
import type { Simulation } from '../world/simulation.ts'

export const clientFaults = ['crash', 'pause', 'block-loop', 'isolate', 'clock-drift', 'clock-step'] as const
export type ClientFault = (typeof clientFaults)[number]

export interface ClientFaultsOptions {
  readonly simulation: Simulation
  readonly processes: readonly SimulatedProcess[]
  readonly kinds: readonly ClientFault[]
  readonly intervalMsMean: number
  /** The most by which a clock may run fast or slow, as a fraction. Default: 0.01. */
  readonly driftMax?: number
  /** The most by which a wall clock may jump, forwards or back. Default: one minute. */
  readonly stepMsMax?: number
  /** Called right after a process was killed. */
  crashed?(process: SimulatedProcess): void
}

/** Pauses a process for `pauseMs`. Without that, it kills and restarts the process. */
export function strike(simulation: Simulation, process: SimulatedProcess, pauseMs?: number): void {
  if (pauseMs === undefined) return process.restart('kill')
  process.pause()
  simulation.after(pauseMs, () => process.resume())
}

/** Pauses, kills and isolates the clients' processes. Their locks and leases must stay safe without their help. */
export class ClientFaults {
  readonly counts = new Map<ClientFault, number>()
  readonly #options: ClientFaultsOptions
  readonly #random: SeededRandom
  readonly #undos: (() => void)[] = []
  #isActive = false

  constructor(options: ClientFaultsOptions) {
    this.#options = options
    this.#random = options.simulation.random('client-faults')
  }

  start(): void {
    const { intervalMsMean, kinds, processes } = this.#options
    if (intervalMsMean === 0 || kinds.length === 0 || processes.length === 0) return
    this.#isActive = true
    this.#scheduleNext()
  }

  /** Resumes or restarts all processes, and corrects the speed of their clocks. */
  heal(): void {
    this.#isActive = false
    for (const undo of this.#undos) undo()
    for (const process of this.#options.processes) {
      process.clock.setRate(1)
      process.resume()
      if (!process.isRunning) process.start()
    }
  }

  #scheduleNext(): void {
    const { simulation, intervalMsMean } = this.#options
    simulation.after(Math.ceil(this.#random.exponential(intervalMsMean)) + 1, () => {
      if (!this.#isActive) return
      this.#inject()
      this.#scheduleNext()
    })
  }

  #inject(): void {
    const running = this.#options.processes.filter((process) => process.isRunning)
    if (running.length === 0) return
    const process = this.#random.pick(running)
    const kind = this.#random.pick(this.#options.kinds)
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1)
    this.#options.simulation.record('fault', process.name, `client ${kind}`)
    this.#apply(process, kind)
  }

  #apply(process: SimulatedProcess, kind: ClientFault): void {
    const durationMs = Math.ceil(this.#random.exponential(this.#random.pick([200, 1_500, 4_000]))) + 1
    const { simulation, crashed, driftMax = 0.01, stepMsMax = 60_000 } = this.#options
    if (kind === 'pause') strike(simulation, process, durationMs)
    else if (kind === 'isolate') simulation.after(durationMs, simulation.network.isolate(process.host))
    else if (kind === 'block-loop') this.#undos.push(process.blockLoop(durationMs))
    else if (kind === 'clock-drift') process.clock.setRate(1 + this.#random.between(-driftMax, driftMax))
    else if (kind === 'clock-step') process.clock.stepWall(this.#random.integer(-stepMsMax, stepMsMax))
    else {
      process.crash(this.#random.pick<CrashKind>(['power', 'kill']))
      crashed?.(process)
      simulation.after(durationMs, () => {
        if (!process.isRunning) process.start()
      })
    }
  }
}
