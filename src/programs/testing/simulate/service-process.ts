import type { Duration } from '../../../core/base/duration.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { Logger, World } from '../../../core/contracts/world.ts'
import type { SimulatedProcess } from '../../../testing/world/simulated-process.ts'
import type { Simulation } from '../../../testing/world/simulation.ts'
import type { Faults, Place } from './faults.ts'
import { HeldLeases } from './held-leases.ts'
import { type Life, lives } from './life.ts'
import type { Handler, ProcessHandle } from './scenario.ts'
import {
  type HttpServer,
  httpClientOver,
  labelOf,
  type SentAnswer,
  type SentRequest,
  type SimulatedHttp,
} from './simulated-http.ts'
import type { SimulatedServers } from './simulated-servers.ts'

/** What the processes of one run share. */
export interface Stage {
  readonly simulation: Simulation
  readonly faults: Faults
  readonly http: SimulatedHttp
  readonly servers: SimulatedServers
  /** The running processes, by the name of their main event loop. */
  readonly lives: Map<string, Life>
  note(name: string, text: string): void
  fail(name: string, error: unknown): void
}

const restartMs = 1_000

/** A simulated process that runs the user's service, with a supervisor that restarts it. A life is one start of it. */
export class ServiceProcess implements HttpServer, ProcessHandle {
  readonly name: string
  readonly #stage: Stage
  readonly #process: SimulatedProcess
  readonly #hasFaults: boolean
  /** The callbacks of the requests that it has accepted and not yet answered. */
  readonly #unanswered = new Set<() => void>()
  #serving: { readonly life: Life; readonly handler: Handler } | undefined
  /** One for each store that the current life has opened. */
  #heldLeases: HeldLeases[] = []
  #hasStarted = false
  #isMute = false

  constructor(stage: Stage, name: string, main: () => unknown, hasFaults: boolean) {
    this.name = name
    this.#stage = stage
    this.#hasFaults = hasFaults
    this.#process = stage.simulation.process(name, (world) => this.#live(world, main), {
      acceptExit: ({ error }) => this.#ended(error),
    })
    if (hasFaults) stage.faults.exposeAlways(this.#process, false)
  }

  get state(): HttpServer['state'] {
    if (this.#isMute) return 'mute'
    if (this.#serving !== undefined && this.#process.isRunning) return 'serving'
    return this.#hasStarted ? 'down' : 'starting'
  }

  crash(downFor: Duration = 0): void {
    const downMs = durationArgument('downFor', downFor)
    this.#stage.note(this.name, '(crashed by the scenario)')
    this.end()
    this.#stage.faults.endAfter(downMs, () => this.#revive())
  }

  pause(duration: Duration): void {
    this.#stage.faults.endAfter(durationArgument('duration', duration), () => this.#process.resume())
    this.#stage.note(this.name, '(paused by the scenario)')
    this.#process.pause()
  }

  isolate(duration: Duration): void {
    const durationMs = durationArgument('duration', duration)
    this.#stage.note(this.name, '(cut off by the scenario)')
    this.#stage.faults.endAfter(durationMs, this.#stage.simulation.network.isolate(this.name))
  }

  end(): void {
    this.#process.crash('kill')
  }

  answer(request: SentRequest, done: (answer?: SentAnswer) => void): void {
    if (this.#serving === undefined) return done()
    const { life, handler } = this.#serving
    this.#unanswered.add(done)
    life.world.timers.immediate(() => {
      this.#expose('serve', `while it serves ${labelOf(request)}`)
      void this.#handle(handler, request).then((answer) => this.#unanswered.delete(done) && done(answer))
    })
  }

  async #handle(handler: Handler, { url, ...init }: SentRequest): Promise<SentAnswer> {
    try {
      const response = await handler(new Request(url, init))
      const body = response.body === null ? null : await response.arrayBuffer()
      const { status, statusText } = response
      return { status, statusText, headers: [...response.headers], body }
    } catch (error) {
      // A server answers 500 and carries on. But an assertion that fails in a handler must fail the test.
      if (isMistake(error)) this.#stage.fail(this.name, error)
      else this.#stage.note(this.name, `(answers ${labelOf({ url, ...init })} with 500: ${errorText(error)})`)
      return { status: 500, statusText: 'Internal Server Error', headers: [], body: null }
    }
  }

  /** Runs one life of the process: calls `main`, and then serves HTTP with the handler that it returns, if any. */
  async #live(world: World, main: () => unknown): Promise<void> {
    this.#heldLeases = []
    const life = this.#createLife(world)
    const loopName = `${this.name}#${this.#process.startCount}`
    this.#stage.lives.set(loopName, life)
    void this.#process.exited.then(() => {
      this.#stage.lives.delete(loopName)
      this.#serving = undefined
      for (const done of this.#unanswered) done()
      this.#unanswered.clear()
    })
    const handler = handlerOf(await lives.run(life, main))
    if (!this.#stage.lives.has(loopName)) return
    this.#hasStarted = true
    this.#isMute = handler === undefined
    this.#serving = handler && { life, handler }
  }

  #createLife(world: World): Life {
    const { name } = this
    const stage = this.#stage
    let timerCount = 0
    const fetch: Life['fetch'] = async (input, init) => {
      // A `Request` holds its signal only weakly, so the signal is passed separately.
      const signal = init?.signal ?? (input instanceof Request ? input.signal : undefined)
      const request = new Request(input, { ...init, signal: null })
      const answer = stage.http.fetch(life, request, signal, (label) =>
        this.#expose('fetch', `during ${label}`),
      )
      return await this.#afterRead(world, answer, 'after the answer to a request')
    }
    const logger: Logger = {
      log: (level, message, fields) => {
        if (level !== 'debug') life.note(`${level}: ${message}${fieldsText(fields)}`)
      },
    }
    const life: Life = {
      ...{ name, fetch, world: { ...world, logger }, http: httpClientOver(fetch) },
      random: stage.simulation.random(`globals/${name}#${this.#process.startCount}`),
      startedMs: world.clock.monotonicMs(),
      timers: new Map(),
      nextTimerId: () => ++timerCount,
      openStore: async (...how) => this.#exposed(world, await stage.servers.open(life, ...how)),
      note: (text) => stage.note(name, text),
      waits: () => {
        this.#expose('timer', 'while it waits for a timer')
        this.#aimAtHolder('while it waits for a timer')?.()
      },
      exit: (code) => {
        if (!this.#hasFaults) stage.fail(name, new Error(`${name} called process.exit(${code ?? ''})`))
        this.end()
        this.#restart(`(exits with code ${code ?? 0})`)
      },
      escaped: (what, advice) => {
        const error = escapeError(`${name} ${what}. ${advice}`)
        stage.fail(name, error)
        return error
      },
    }
    return life
  }

  /** Wraps the store's methods, so that faults can strike between two of its calls. */
  #exposed(world: World, store: Store): Store {
    this.#heldLeases.push(new HeldLeases(store))
    const range = store.range.bind(store)
    const txn = store.txn.bind(store)
    store.range = (...call) => {
      this.#expose('store', 'during a read of the store')
      return this.#afterRead(world, range(...call), 'after a read of the store')
    }
    store.txn = (...call) => {
      this.#expose('store', 'during a transaction of the store')
      return txn(...call)
    }
    return store
  }

  /** May pause a lease holder when it has the answer to a read, and has not yet acted on it. */
  #afterRead<Answer>({ timers }: World, reading: Promise<Answer>, doing: string): Promise<Answer> {
    const pause = this.#aimAtHolder(doing)
    if (pause === undefined) return reading
    return reading.then((answer) => {
      pause()
      return new Promise<Answer>((resolve) => timers.immediate(() => resolve(answer)))
    })
  }

  /** Returns a function that pauses the process beyond its leases, if it holds any and that fault is due. */
  #aimAtHolder(doing: string): (() => void) | undefined {
    const leaseMs = Math.max(0, ...this.#heldLeases.map(({ longestMs }) => longestMs))
    if (!this.#hasFaults || leaseMs === 0) return undefined
    return this.#stage.faults.aimAtHolder(this.#process, leaseMs, doing)
  }

  /** Gives a fault the chance to strike the process here. `doing` describes the moment, for the report. */
  #expose(place: Place, doing: string): void {
    if (this.#hasFaults) this.#stage.faults.expose(this.#process, place, doing)
  }

  /** A service may exit because of a fault, as in production. Any other error fails the run. */
  #ended(error: unknown): true {
    if (this.#hasFaults && isCausedByFault(error)) this.#restart(`(exits: ${errorText(error)})`)
    else this.#stage.fail(this.name, error)
    return true
  }

  #restart(note: string): void {
    this.#stage.note(this.name, note)
    this.#stage.simulation.after(restartMs, () => this.#revive())
  }

  #revive(): void {
    if (!this.#process.isRunning) this.#process.start()
  }
}

export function handlerOf(served: unknown): Handler | undefined {
  if (typeof served === 'function') return served as Handler
  const app = served as { fetch?: Handler } | null | undefined
  return typeof app?.fetch === 'function' ? app.fetch.bind(app) : undefined
}

const faultCodes = ['unavailable', 'timeout', 'lost', 'stale-token', 'lease-not-found', 'session-expired']

function isCausedByFault(error: unknown): boolean {
  if (isAlthingError(error)) return error.retryable || faultCodes.includes(error.code)
  const { name, message, cause } = Object(error) as Partial<Error>
  return (
    message === 'fetch failed' || name === 'TimeoutError' || (cause !== undefined && isCausedByFault(cause))
  )
}

/** True for a failed assertion, a bug, or a call that no retry can fix. */
function isMistake(error: unknown): boolean {
  if (isAlthingError(error)) return error.code === 'missing-guarantee'
  const { name = '' } = Object(error) as Partial<Error>
  return /^(Assertion|Reference|Type)Error$/.test(name) && !isCausedByFault(error)
}

/** Captures a long stack, because the user's own code is many frames down. */
function escapeError(message: string): Error {
  const limit = Error.stackTraceLimit
  Error.stackTraceLimit = 40
  const error = Object.assign(new Error(message), { name: 'EscapeError' })
  Error.stackTraceLimit = limit
  return error
}

function fieldsText(fields: Readonly<Record<string, unknown>> = {}): string {
  const plain = Object.entries(fields).filter(([, value]) => typeof value !== 'object' && value !== undefined)
  return plain.map(([key, value]) => ` ${key}=${String(value)}`).join('')
}
