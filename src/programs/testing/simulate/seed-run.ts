import { type Duration, formatDurationMs } from '../../../core/base/duration.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { Simulation } from '../../../testing/world/simulation.ts'
import type { SimulationError } from '../../../testing/world/simulation-error.ts'
import { type Fault, Faults } from './faults.ts'
import { type Life, lives, really } from './life.ts'
import type { RunSettings } from './options.ts'
import type { Scenario, ServiceOptions, Sim } from './scenario.ts'
import { handlerOf, ServiceProcess, type Stage } from './service-process.ts'
import { SimulatedHttp } from './simulated-http.ts'
import { SimulatedServers } from './simulated-servers.ts'
import { timerPromise } from './virtual-timers.ts'

export interface Note {
  /** The simulated time since the start of the run, in milliseconds. */
  readonly timeMs: number
  readonly name: string
  readonly text: string
}

export interface Failure {
  /** The simulated time since the start of the run, in milliseconds. */
  readonly timeMs: number
  /** The name of the process that failed. */
  readonly name: string
  readonly error: unknown
}

export interface Outcome {
  readonly seed: number
  /** A hash of all events and log lines of the run. Identical runs have equal hashes. */
  readonly hash: string
  readonly eventCount: number
  readonly faults: readonly Fault[]
  /** The most recent log lines of the run. */
  readonly notes: readonly Note[]
  readonly failure: Failure | undefined
}

const maxNotes = 1_000
const maxEvents = 1_000_000

/** Runs the scenario once. With `points`, faults strike only there. Call it within `withSimulatedGlobals`. */
export async function runSeed(
  scenario: Scenario,
  settings: RunSettings,
  seed: number,
  points?: readonly string[],
): Promise<Outcome> {
  return await new SeedRun(settings, seed, points).run(scenario)
}

/** One run of a scenario: its simulated machines, its faults, and the `sim` object that the scenario gets. */
class SeedRun implements Stage {
  readonly simulation: Simulation
  readonly faults: Faults
  readonly http: SimulatedHttp
  readonly servers: SimulatedServers
  readonly lives = new Map<string, Life>()
  readonly #settings: RunSettings
  readonly #notes: Note[] = []
  #failure: Failure | undefined

  constructor(settings: RunSettings, seed: number, points: readonly string[] | undefined) {
    this.#settings = settings
    this.simulation = new Simulation({
      ...{ seed, maxEvents, logCapacity: 0 },
      around: (loop, action) => lives.run(this.lives.get(loop), action),
    })
    this.simulation.network.setBase({ delayMsMin: 0.2, delayMsMean: 1 })
    this.faults = new Faults(this.simulation, { kinds: settings.kinds, points })
    this.http = new SimulatedHttp(this.simulation, this.faults)
    this.servers = new SimulatedServers(this.simulation, this.faults, settings.servers)
  }

  note(name: string, text: string): void {
    if (this.#failure !== undefined) return
    // Only the first line is hashed. Later ones are mostly stack traces, which depend on the project's folder.
    this.simulation.record('note', name, text.split('\n', 1)[0] as string)
    if (this.#notes.push({ timeMs: this.simulation.nowMs, name, text }) > maxNotes) this.#notes.shift()
  }

  fail(name: string, error: unknown): void {
    this.#failure ??= { timeMs: this.simulation.nowMs, name, error }
  }

  async run(scenario: Scenario): Promise<Outcome> {
    const { simulation } = this
    const { limitMs, faultsForMs } = this.#settings
    let isDone = false
    const main = async (): Promise<void> => {
      await scenario(this.#createSim())
      isDone = true
    }
    this.#spawn('test', main, { faults: false })
    simulation.after(faultsForMs, () => this.faults.stop())
    simulation.after(limitMs, () => this.fail('test', unfinished(`after ${formatDurationMs(limitMs)}`)))
    await simulation
      .runUntil(() => isDone || this.#failure !== undefined, { limitMs: limitMs + 1 })
      .catch((error: SimulationError) => {
        const stopped = simulation.turn > maxEvents ? unfinished(`after ${maxEvents} events`) : error
        this.fail('test', error.cause ?? stopped)
      })
    const outcome = {
      ...{ seed: simulation.seed, hash: simulation.logHash, eventCount: simulation.turn },
      ...{ faults: [...this.faults.happened], notes: [...this.#notes], failure: this.#failure },
    }
    for (const process of simulation.processes) process.crash('kill')
    return outcome
  }

  #createSim(): Sim {
    const { simulation } = this
    const sleep = async (duration: Duration): Promise<void> => {
      const ms = durationArgument('duration', duration)
      await timerPromise(caller(), ms > 0 ? 'timeout' : 'immediate', ms)
    }
    return {
      seed: simulation.seed,
      get elapsedMs() {
        return simulation.nowMs
      },
      start: (name, main, options) => this.#spawn(name, main, options),
      run: (name, main, options) => this.#job(name, main, options),
      serve: (host, handler) => {
        if (handlerOf(handler) === undefined)
          throw invalidArgument('handler', handler, 'a function from a Request to a Response')
        this.#spawn(host, () => handler, { faults: false })
      },
      sleep,
      until: async (condition, within = '1m') => {
        const withinMs = durationArgument('within', within)
        const late = new Error(
          `the condition was not true within ${formatDurationMs(withinMs)}: ${String(condition)}`,
        )
        const endMs = simulation.nowMs + withinMs
        while (!(await condition())) {
          if (simulation.nowMs >= endMs) throw late
          await sleep(100)
        }
      },
      heal: async (settle = 0) => {
        this.faults.heal()
        await sleep(settle)
      },
      real: (work) => really(caller(), work),
    }
  }

  /** Implements `sim.run`: starts a process that ends once `main` has returned its result. */
  #job<Result>(
    name: string,
    main: () => Result | Promise<Result>,
    options?: ServiceOptions,
  ): Promise<Result> {
    const { timers } = caller().world
    return new Promise((resolve) => {
      const job = async (): Promise<void> => {
        const result = await main()
        process.end()
        timers.immediate(() => resolve(result))
      }
      const process = this.#spawn(name, typeof main === 'function' ? job : main, options)
    })
  }

  #spawn(name: string, main: () => unknown, options: ServiceOptions = {}): ServiceProcess {
    assertKnownOptions(options, ['host', 'faults'])
    const { host = name, faults = true } = options
    checkHostName('name', name)
    checkHostName('host', host)
    const unique = "a name that no other process has; the scenario itself is named 'test'"
    if (this.simulation.processes.some((each) => each.name === name))
      throw invalidArgument('name', name, unique)
    if (typeof main !== 'function') throw invalidArgument('main', main, 'a function that starts the service')
    if (typeof faults !== 'boolean') throw invalidArgument('faults', faults, 'true or false')
    const process = new ServiceProcess(this, name, main, faults)
    for (const each of new Set([host.toLowerCase(), name.toLowerCase()])) this.http.add(each, process)
    return process
  }
}

function caller(): Life {
  const life = lives.getStore()
  if (life === undefined) throw refusal('closed', 'sim can be used only inside its scenario, while that runs')
  return life
}

function checkHostName(field: string, name: unknown): void {
  if (typeof name !== 'string' || !/^[a-z\d][a-z\d.-]{0,252}$/i.test(name))
    throw invalidArgument(field, name, "a host name without a port: letters, digits, '.' and '-'")
}

function unfinished(when: string): Error {
  const message = `the scenario had not ended ${when}. It may be waiting forever, or for real work such as import() outside sim.real. If it only needs longer, raise the limit.`
  return Object.assign(new Error(message), { name: 'UnfinishedError', stack: '' })
}
