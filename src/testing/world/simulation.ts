import { assert } from '../../core/base/assert.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { World } from '../../core/contracts/world.ts'
import { drive } from './driver.ts'
import { type ScheduledEvent, VirtualTime } from './virtual-time.ts'
import { EventLog, type LoggedEvent } from './event-log.ts'
import { SeededRandom } from './seeded-random.ts'
import type { SimulatedLoop } from './simulated-loop.ts'
import { SimulatedNetwork } from './simulated-network.ts'
import { type ProcessOptions, SimulatedProcess } from './simulated-process.ts'
import { SimulationError } from './simulation-error.ts'

/** Options for constructing a {@link Simulation}. */
export interface SimulationOptions {
  /** The seed that determines all randomness in the run. */
  readonly seed: number
  /** How many of the last events {@link EventLog.recent} keeps. Default 200. */
  readonly logCapacity?: number
  /** Called for each logged event, for tracing. It must not change the simulation or use its randomness. */
  readonly onEvent?: (event: LoggedEvent) => void
  /** Fails the run after this many events, to catch endless loops. Default: 50 million. */
  readonly maxEvents?: number
  /** Wraps each event handler, given the event loop's name. It must call `action` once, synchronously. */
  readonly around?: (loop: string, action: () => void) => void
}

/** Options for {@link Simulation.runUntil}. */
export interface RunOptions {
  /** How long to wait for the predicate before failing, in simulated milliseconds. Default: one hour. */
  readonly limitMs?: number
}

/**
 * A deterministic simulation of processes, networks, disks and clocks. It runs your real code in simulated
 * time, and drains all microtasks after each event. The same seed always gives the same run.
 */
export class Simulation {
  /** The seed of the run. */
  readonly seed: number
  /** The log of the simulation's events. */
  readonly log: EventLog
  /** The network between the simulated machines. */
  readonly network: SimulatedNetwork
  readonly around: SimulationOptions['around']
  readonly #root: SeededRandom
  readonly #time = new VirtualTime()
  readonly #processes = new Map<string, SimulatedProcess>()
  readonly #maxEvents: number
  #turn = 0
  #current: SimulatedLoop | undefined
  #failure: SimulationError | undefined
  #isRunning = false

  /** Creates a simulation with no processes, at time 0. */
  constructor(options: SimulationOptions) {
    assertKnownOptions(options, ['seed', 'logCapacity', 'onEvent', 'maxEvents', 'around'])
    this.seed = options.seed
    this.around = options.around
    this.#maxEvents = options.maxEvents ?? 50_000_000
    this.#root = new SeededRandom(options.seed)
    this.log = new EventLog(options.logCapacity ?? 200, options.onEvent)
    this.network = new SimulatedNetwork(this)
  }

  /** Virtual milliseconds since the start. */
  get nowMs(): number {
    return this.#time.nowMs
  }

  /** The simulated microseconds since the start. */
  get nowUs(): number {
    return this.#time.nowUs
  }

  /** The number of events run so far, which identifies the current event-loop turn. */
  get turn(): number {
    return this.#turn
  }

  /** A hash of all events in the run. The same seed and program give the same hash. */
  get logHash(): string {
    return this.log.hash
  }

  /** All processes in the simulation. */
  get processes(): readonly SimulatedProcess[] {
    return [...this.#processes.values()]
  }

  /** The simulation's first failure, if any. */
  get failure(): SimulationError | undefined {
    return this.#failure
  }

  /** Returns an independent, seeded random stream for this name. */
  random(name: string): SeededRandom {
    return this.#root.fork(name)
  }

  /** Creates a process on a simulated machine. By default, `main` starts when the simulation next runs. */
  process(
    name: string,
    main: (world: World) => Promise<void> | void,
    options: ProcessOptions = {},
  ): SimulatedProcess {
    assert(!this.#processes.has(name), 'the process exists already', { name })
    const process = new SimulatedProcess(this, name, main, options)
    this.#processes.set(name, process)
    if (options.autoStart !== false) process.start()
    return process
  }

  /** Runs `action` outside any process, after `delayMs` of simulated time. Returns a function that cancels it. */
  after(delayMs: number, action: () => void): () => void {
    return this.#time.after(delayMs, action)
  }

  /** Schedules a low-level event after `delayUs` whole microseconds. */
  schedule(delayUs: number, action: () => void): ScheduledEvent {
    return this.#time.schedule(delayUs, action)
  }

  /** Records that `loop` is handling an event, so that failures are attributed to it until the next one. */
  enter(loop: SimulatedLoop, kind: string, detail: string | number): void {
    this.#current = loop
    this.log.add(this.#time.nowUs, kind, loop.name, detail)
  }

  /** Adds an entry to the event log, such as a fault, a crash or a log line. */
  record(kind: string, subject: string, detail: string | number): void {
    this.log.add(this.#time.nowUs, kind, subject, detail)
  }

  /** Ends the run: {@link Simulation.runUntil} rejects. Only the first failure counts. */
  fail(message: string, cause?: unknown): void {
    if (this.#failure !== undefined) return
    this.#failure = new SimulationError(message, this.seed, this.nowMs, cause)
    this.record('failure', '', message)
  }

  /**
   * Runs the simulation until a time (milliseconds since the start), or until a predicate, checked after each
   * event, is true. Not reentrant.
   * @throws {@link SimulationError} if a process fails, or the predicate is still false after `limitMs` or
   * when no events remain.
   */
  async runUntil(target: number | (() => boolean), options: RunOptions = {}): Promise<void> {
    assert(!this.#isRunning, 'the simulation is running already')
    const { limitMs = 3_600_000 } = options
    if (typeof target !== 'function') checkMilliseconds('target', target)
    checkMilliseconds('limitMs', limitMs)
    this.#isRunning = true
    const step =
      typeof target === 'number' ? this.#stepToTime(target) : this.#stepToPredicate(target, limitMs)
    try {
      await drive(step, (error) => this.#uncaught(error))
    } finally {
      this.#isRunning = false
      this.#current = undefined
    }
    if (this.#failure !== undefined) throw this.#failure
  }

  #stepToTime(timeMs: number): () => boolean {
    const endUs = Math.round(timeMs * 1000)
    return () => {
      this.#current = undefined
      if (this.#failure !== undefined) return false
      if (this.#runNext(endUs)) return true
      this.#time.nowUs = Math.max(this.#time.nowUs, endUs)
      return false
    }
  }

  #stepToPredicate(predicate: () => boolean, limitMs: number): () => boolean {
    const endUs = this.#time.nowUs + Math.round(limitMs * 1000)
    return () => {
      this.#current = undefined
      if (this.#failure !== undefined || predicate()) return false
      if (this.#runNext(endUs)) return true
      const isIdle = this.#time.isOver
      this.fail(
        isIdle
          ? 'the simulation is stuck: the condition is not met, and nothing is left to run: no timers or messages are pending'
          : `the condition did not come true within ${limitMs} ms`,
      )
      return false
    }
  }

  /** Runs the next event, unless there is none up to `endUs`. */
  #runNext(endUs: number): boolean {
    const action = this.#time.next(endUs)
    if (action === undefined) return false
    this.#turn++
    this.#current = undefined
    if (this.#turn > this.#maxEvents)
      this.fail(
        `the simulation ran more than ${this.#maxEvents} events; look for an endless loop, or raise maxEvents`,
      )
    else this.#perform(action)
    return true
  }

  /** Runs an event, and attributes its error to the event loop that it entered. */
  #perform(action: () => void): void {
    try {
      action()
    } catch (error) {
      this.#uncaught(error)
    }
  }

  #uncaught(error: unknown): void {
    if (this.#current === undefined) this.fail('an error was thrown outside of every process', error)
    else this.#current.uncaught(error)
  }
}

/** A time that is not a number, such as '10s', would never be reached, so the run would not end. */
function checkMilliseconds(field: string, value: unknown): void {
  if (Number.isNaN(Number(value))) throw invalidArgument(field, value, 'a number of milliseconds')
}
