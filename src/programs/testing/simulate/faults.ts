// Injects the faults of `simulate`. A fault strikes at a named point, such as the third request of a process. Only
// the seed and that name decide what happens there. So a run can be repeated without some faults, and the rest stay
// put.
import type { SeededRandom } from '../../../testing/world/seeded-random.ts'
import type { SimulatedProcess } from '../../../testing/world/simulated-process.ts'
import type { Simulation } from '../../../testing/world/simulation.ts'

/** The kinds of fault that `simulate` can inject. */
export const faultKinds = [
  'crash',
  'pause',
  'partition',
  'clock-step',
  'lost-request',
  'lost-answer',
  'delay',
  'failover',
] as const

export type FaultKind = (typeof faultKinds)[number]

/** A record of an injected fault. */
export interface Fault {
  /**
   * Identifies where in the run the fault was injected, such as `shop.request2` for a request of the process
   * `shop`.
   */
  readonly point: string
  readonly kind: FaultKind
  /** The simulated time since the start of the run, in milliseconds. */
  readonly timeMs: number
  readonly text: string
}

/** A fault that is due. It is recorded only if `tell` is called, with its description. */
export interface Strike {
  readonly kind: FaultKind
  readonly random: SeededRandom
  tell(text: string): void
}

/** The kinds of point at which a fault may strike a process, with their relative likelihood. */
const weights = { request: 1, fetch: 0.5, serve: 0.5, store: 0.1, timer: 0.1, tick: 0.1, write: 0.2 } as const

export type Place = keyof typeof weights

const processKinds: readonly FaultKind[] = ['crash', 'pause', 'partition', 'clock-step']
const serverKinds: readonly FaultKind[] = ['failover', 'pause', 'partition']
const tickMs = 250
/**
 * In this share of the runs, one lease holder is paused until its leases end. The other runs keep that time for other
 * faults.
 */
const aimedShare = 0.3

export interface FaultOptions {
  readonly kinds: readonly FaultKind[]
  /** Limits the faults to these points. Default: wherever the seed says. */
  readonly points?: readonly string[] | undefined
}

/** Decides at each point of one run whether a fault strikes, and undoes the faults later. */
export class Faults {
  readonly happened: Fault[] = []
  readonly #simulation: Simulation
  readonly #kinds: readonly FaultKind[]
  readonly #rate: number
  /**
   * The points of a replay, keyed by where each strikes: the moved point `shop.request8@2` has the key
   * `shop.request2`.
   */
  readonly #points: ReadonlyMap<string, string> | undefined
  readonly #counts = new Map<string, number>()
  readonly #undos = new Set<() => void>()
  /** The probability of pausing a lease holder at each opportunity. It is 0 once that has happened. */
  #holderPauseChance: number
  #isHealed = false

  constructor(simulation: Simulation, { kinds, points }: FaultOptions) {
    // Swarm testing (Groce et al., ISSTA 2012): each run has some of the kinds, and a rate of its own.
    const random = simulation.random('mix')
    const share = random.pick([0.3, 0.6, 1])
    const chosen = kinds.filter(() => random.chance(share))
    this.#simulation = simulation
    this.#kinds = chosen.length > 0 ? chosen : kinds
    this.#rate = random.pick([0.05, 0.15, 0.4])
    this.#holderPauseChance =
      kinds.includes('pause') && random.chance(aimedShare) ? random.pick([0.1, 0.3, 0.6]) : 0
    this.#points = points && new Map(points.map((point) => [point.replace(/\d+@/, ''), point]))
  }

  /** Counts a point of this process and place. Returns the fault that is due there, if it is one of `kinds`. */
  at(name: string, place: Place, kinds: readonly FaultKind[]): Strike | undefined {
    const possible = kinds.filter((kind) => this.#kinds.includes(kind))
    return this.#next(`${name}.${place}`, possible, this.#rate * weights[place])
  }

  /**
   * The classic fault: a lock's holder reads, then pauses until another has taken over (Kleppmann, How to do
   * distributed locking, 2016). Chance rarely hits that moment with so long a pause. If one is due, the returned
   * function starts it.
   */
  aimAtHolder(process: SimulatedProcess, leaseMs: number, doing: string): (() => void) | undefined {
    const strike =
      this.#holderPauseChance > 0
        ? this.#next(`${process.name}.hold`, ['pause'], this.#holderPauseChance)
        : undefined
    if (strike === undefined) return undefined
    return () => {
      if (this.#holderPauseChance === 0 || this.#isHealed || !process.isRunning || process.isPaused) return
      this.#holderPauseChance = 0
      const durationMs = leaseMs + 5_000
      process.pause()
      this.endAfter(durationMs, () => process.resume())
      strike.tell(`${process.name} pauses for ${seconds(durationMs)}, until its leases have ended, ${doing}`)
    }
  }

  /**
   * Counts the next point of a series, such as `shop.request`, and draws from its own seed whether a fault is due
   * there.
   */
  #next(series: string, possible: readonly FaultKind[], chance: number): Strike | undefined {
    if (this.#isHealed) return undefined
    const count = (this.#counts.get(series) ?? 0) + 1
    this.#counts.set(series, count)
    const point = this.#points === undefined ? `${series}${count}` : this.#points.get(`${series}${count}`)
    if (possible.length === 0 || point === undefined) return undefined
    const random = this.#simulation.random(point.replace(/@\d+$/, ''))
    if (!random.chance(chance)) return undefined
    const kind = random.pick(possible)
    const tell = (text: string): void => {
      this.#simulation.record('fault', point, kind)
      this.happened.push({ point, kind, text, timeMs: this.#simulation.nowMs })
    }
    return { kind, random, tell }
  }

  /** May strike the process a moment from now. `doing` describes what it has just begun. */
  expose(process: SimulatedProcess, place: Place, doing = '', kinds = processKinds): void {
    const strike = this.at(process.name, place, kinds)
    if (strike === undefined) return
    const delayMs = strike.random.pick([0, strike.random.exponential(2)])
    this.#simulation.after(delayMs, () => {
      if (!this.#isHealed && process.isRunning && !process.isPaused)
        strike.tell(`${process.name} ${this.#inject(process, strike)}${doing && `, ${doing}`}`)
    })
  }

  /** Gives faults a chance at every tick, so that they also strike an idle process. */
  exposeAlways(process: SimulatedProcess, isServer: boolean): void {
    if (this.#kinds.length === 0) return
    this.#simulation.after(tickMs, () => {
      if (this.#isHealed) return
      this.expose(process, 'tick', '', isServer ? serverKinds : processKinds)
      this.exposeAlways(process, isServer)
    })
  }

  /** A server may fail over just after it has acknowledged a write. */
  exposeServer(process: SimulatedProcess): void {
    this.expose(process, 'write', '', ['failover'])
  }

  /** Calls `undo` after this time, or sooner at `heal`. */
  endAfter(durationMs: number, undo: () => void): void {
    const once = (): void => {
      if (this.#undos.delete(once)) undo()
    }
    this.#undos.add(once)
    this.#simulation.after(durationMs, once)
  }

  /** Starts no more faults. Those in progress last for their full time. */
  stop(): void {
    this.#isHealed = true
  }

  heal(): void {
    this.stop()
    for (const undo of [...this.#undos]) undo()
  }

  /** Injects the fault, and schedules its end. Returns its description. */
  #inject(process: SimulatedProcess, { kind, random }: Strike): string {
    // Some faults last longer than most leases.
    const durationMs = Math.ceil(
      random.pick([300, 300, 3_000, 3_000, 3_000, 15_000, 15_000, 45_000]) * random.between(0.5, 1),
    )
    if (kind === 'clock-step') {
      const byMs = random.pick([-1, 1]) * durationMs
      process.clock.stepWall(byMs)
      return `has its clock set ${byMs < 0 ? 'back' : 'forward'} by ${seconds(durationMs)}`
    }
    if (kind === 'pause') {
      process.pause()
      this.endAfter(durationMs, () => process.resume())
      return `pauses for ${seconds(durationMs)}`
    }
    if (kind === 'partition') {
      this.endAfter(durationMs, this.#simulation.network.isolate(process.host))
      return `is cut off for ${seconds(durationMs)}`
    }
    const downMs = random.integer(10, 2_000)
    process.crash(kind === 'failover' ? 'power' : random.pick(['power', 'kill']))
    this.endAfter(downMs, () => process.isRunning || process.start())
    return `${kind === 'failover' ? 'fails' : 'crashes'} and is down for ${seconds(downMs)}`
  }
}

/** `shop.request8@2` is the fault of the eighth request, moved to the second. */
export function movedPoint(point: string, move: (count: number) => number): string {
  const [, origin = point, own, moved = own] = /^(.*[a-z](\d+))(?:@(\d+))?$/.exec(point) ?? []
  const count = Math.max(1, move(Number(moved)))
  return count === Number(own) ? origin : `${origin}@${count}`
}

export function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(ms < 1_000 ? 2 : 1)} s`
}
