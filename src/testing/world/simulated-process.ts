import { assert } from '../../core/base/assert.ts'
import type { World } from '../../core/contracts/world.ts'
import { SimulatedClock } from './simulated-clock.ts'
import { SimulatedDisk } from './simulated-disk.ts'
import { DatagramPort } from './datagram-port.ts'
import { DiskPort } from './disk-port.ts'
import { LogBook, SimulatedLogger } from './simulated-logger.ts'
import { type ProcessorCosts, SimulatedLoop } from './simulated-loop.ts'
import { NetworkPort } from './network-port.ts'
import { PresencePort } from './presence-port.ts'
import { ProbePort, type SimulatedCommands } from './probe-port.ts'
import { SimulatedThreads } from './simulated-threads.ts'
import { SimulatedTimers } from './simulated-timers.ts'
import type { Simulation } from './simulation.ts'

/** Options for a simulated process. */
export interface ProcessOptions {
  /** The machine's host name. Default: the process name. */
  readonly host?: string
  /** Whether the process starts automatically. Default: true. */
  readonly autoStart?: boolean
  /** A disk to share with another process. A power loss in either affects it. Default: a new disk. */
  readonly disk?: SimulatedDisk
  /** The external commands that the process can run. Default: none. */
  readonly commands?: SimulatedCommands
  /** The simulated CPU costs of the main thread. Default: work takes no time. */
  readonly processor?: ProcessorCosts
  /**
   * Called when the process dies of an unhandled error. Return true if that is expected. Default: the
   * simulation fails.
   */
  readonly acceptExit?: (exit: ProcessExit) => boolean
}

export interface ProcessExit {
  /** Whether the process was stopped by {@link SimulatedProcess.crash}, or failed with its own error. */
  readonly reason: 'crashed' | 'failed'
  readonly error?: unknown
  /** The simulated time since the start of the run, in milliseconds. */
  readonly timeMs: number
}

/**
 * How a process crashes. With `'power'`, the machine loses power: unsynced writes follow the disk's crash
 * rule, and peers are not notified. With `'kill'` (SIGKILL), connections close and unsynced writes survive.
 */
export type CrashKind = 'power' | 'kill'

/** One run of the process, from its start to its end. `loops` has the event loops of all its threads. */
interface Incarnation {
  readonly main: SimulatedLoop
  readonly loops: Set<SimulatedLoop>
  readonly exited: PromiseWithResolvers<ProcessExit>
}

/** A simulated machine that runs one process. Only its disk, clock and name survive a crash. */
export class SimulatedProcess {
  /** The name of the process. */
  readonly name: string
  /** The machine's host name. */
  readonly host: string
  /** The machine's disk. */
  readonly disk: SimulatedDisk
  /** The machine's clock. */
  readonly clock: SimulatedClock
  /** The process's recent log lines. */
  readonly log = new LogBook()
  readonly #simulation: Simulation
  readonly #main: (world: World) => Promise<void> | void
  readonly #acceptExit: (exit: ProcessExit) => boolean
  readonly #commands: SimulatedCommands
  readonly #processor: ProcessorCosts | undefined
  #incarnation: Incarnation | undefined
  #isPaused = false
  #startCount = 0
  #computedUntilUs = 0
  #exited: Promise<ProcessExit>

  /** Use `Simulation.process` to create a process. */
  constructor(
    simulation: Simulation,
    name: string,
    main: (world: World) => Promise<void> | void,
    options: ProcessOptions,
  ) {
    this.name = name
    this.host = options.host ?? name
    this.#simulation = simulation
    this.#main = main
    this.#processor = options.processor
    this.#acceptExit = options.acceptExit ?? (() => false)
    this.#commands = options.commands ?? (() => undefined)
    this.disk = options.disk ?? new SimulatedDisk(simulation, name)
    const originMs = simulation.random(`clock/${name}`).integer(0, 100_000_000)
    const stuck = (message: string): void => simulation.fail(`process ${name}: ${message}`)
    this.clock = new SimulatedClock(() => Math.max(simulation.nowUs, this.#computedUntilUs), originMs, stuck)
    this.#exited = new Promise(() => {})
  }

  /** Whether the process has started, and has not ended since. */
  get isRunning(): boolean {
    return this.#incarnation !== undefined
  }

  /** Whether the process is paused. */
  get isPaused(): boolean {
    return this.#isPaused
  }

  /** How often the process has been started. */
  get startCount(): number {
    return this.#startCount
  }

  /** Resolves when the current or most recent run of the process has ended. */
  get exited(): Promise<ProcessExit> {
    return this.#exited
  }

  /** Runs `main` again on the same disk. The process must not be running. */
  start(): void {
    assert(this.#incarnation === undefined, 'the process is running already', { name: this.name })
    this.#simulation.record('process', this.name, 'start')
    const exited = Promise.withResolvers<ProcessExit>()
    this.#exited = exited.promise
    this.#startCount++
    const loops = new Set<SimulatedLoop>()
    const main = new SimulatedLoop(
      this.#simulation,
      `${this.name}#${this.#startCount}`,
      (error) => this.#fail(incarnation, error),
      this.#processor,
    )
    loops.add(main)
    const incarnation: Incarnation = { main, loops, exited }
    this.#incarnation = incarnation
    this.#simulation.network.hostStarted(this.host)
    const world = this.#createWorld(incarnation, main)
    main.dispatchAfter(0, 'start', this, () => void this.#runMain(incarnation, world))
  }

  /**
   * Crashes the process, by default with a power loss. Its timers, connections, open files and threads end,
   * and its pending promises never settle.
   */
  crash(kind: CrashKind = 'power'): void {
    const incarnation = this.#incarnation
    if (incarnation === undefined) return
    this.#simulation.record('process', this.name, `crash ${kind}`)
    this.#end(incarnation, kind, { reason: 'crashed', timeMs: this.#simulation.nowMs })
  }

  /** Crashes the process, and starts it again on the same disk. */
  restart(kind: CrashKind = 'power'): void {
    this.crash(kind)
    this.start()
  }

  /** Pauses the process, like SIGSTOP. Its clock keeps running, and incoming data is queued. Idempotent. */
  pause(): void {
    if (this.#isPaused || this.#incarnation === undefined) return
    this.#isPaused = true
    this.#simulation.record('process', this.name, 'pause')
    for (const loop of this.#incarnation.loops) loop.hold()
  }

  /** Resumes the process, like SIGCONT. Queued events run in a seeded order. Idempotent. */
  resume(): void {
    if (!this.#isPaused || this.#incarnation === undefined) return
    this.#isPaused = false
    this.#simulation.record('process', this.name, 'resume')
    for (const loop of this.#incarnation.loops) loop.release()
  }

  /**
   * Blocks the main thread for `durationMs`, while other threads continue. Returns a function that unblocks
   * it early.
   */
  blockLoop(durationMs: number): () => void {
    const main = this.#incarnation?.main
    if (main === undefined) return () => {}
    this.#simulation.record('process', this.name, `block ${durationMs}`)
    main.hold()
    let isBlocked = true
    const unblock = (): void => {
      if (isBlocked) main.release()
      isBlocked = false
    }
    this.#simulation.schedule(Math.ceil(durationMs * 1000), unblock)
    return unblock
  }

  /** Charges CPU time to the handler that calls it. The process's clock advances at once, and its other inputs wait. */
  compute(durationMs: number): void {
    const untilUs = this.#incarnation?.main.compute(durationMs * 1000) ?? 0
    this.#computedUntilUs = Math.max(this.#computedUntilUs, untilUs)
  }

  async #runMain(incarnation: Incarnation, world: World): Promise<void> {
    try {
      await this.#main(world)
    } catch (error) {
      this.#fail(incarnation, error)
    }
  }

  #fail(incarnation: Incarnation, error: unknown): void {
    if (this.#incarnation !== incarnation) return
    const exit: ProcessExit = { reason: 'failed', error, timeMs: this.#simulation.nowMs }
    this.#simulation.record('process', this.name, `failed ${error instanceof Error ? error.message : error}`)
    this.#end(incarnation, 'kill', exit)
    if (!this.#acceptExit(exit)) this.#simulation.fail(`process ${this.name} failed`, error)
  }

  #end(incarnation: Incarnation, kind: CrashKind, exit: ProcessExit): void {
    this.#incarnation = undefined
    this.#isPaused = false
    for (const loop of incarnation.loops) loop.end(kind)
    if (kind === 'power') {
      this.#simulation.network.hostWentDark(this.host)
      this.disk.losePower()
    }
    incarnation.exited.resolve(exit)
  }

  #createWorld(incarnation: Incarnation, loop: SimulatedLoop): World {
    const simulation = this.#simulation
    const network = new NetworkPort(loop, simulation.network, this.host)
    return {
      clock: this.clock,
      timers: new SimulatedTimers(loop, this.clock),
      random: simulation.random(`random/${loop.name}`),
      network,
      datagrams: new DatagramPort(loop, simulation.network, this.host),
      probes: new ProbePort(loop, network, this.#commands),
      disk: new DiskPort(loop, this.disk, this.name),
      threads: this.#createThreads(incarnation, loop),
      logger: new SimulatedLogger(loop, this.log),
      presence: new PresencePort(loop, simulation.network.signsOn(this.host)),
      isSimulated: true,
    }
  }

  #createThreads(incarnation: Incarnation, owner: SimulatedLoop): SimulatedThreads {
    let count = 0
    return new SimulatedThreads(owner, {
      createLoop: (uncaught) => {
        const loop = new SimulatedLoop(this.#simulation, `${owner.name}.${++count}`, uncaught)
        if (this.#isPaused) loop.hold()
        incarnation.loops.add(loop)
        loop.onEnd(() => incarnation.loops.delete(loop))
        return loop
      },
      createWorld: (loop) => this.#createWorld(incarnation, loop),
      fail: (error) => this.#fail(incarnation, error),
    })
  }
}
