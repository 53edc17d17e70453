// A fault strikes at a named point, such as the third request of a process. The seed and the name alone decide what
// happens there. So a run can be repeated with some of its faults left out, and the others stay where they were.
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

/** A fault that is due. It counts once it is told. */
export interface Strike {
  readonly kind: FaultKind
  readonly random: SeededRandom
  tell(text: string): void
}

/** What a process does when a fault may strike it, and how likely one is there, beside the other places. */
const weights = { request: 1, fetch: 0.5, serve: 0.5, store: 0.1, timer: 0.1, tick: 0.1, write: 0.2 } as const

export type Place = keyof typeof weights

const processKinds: readonly FaultKind[] = ['crash', 'pause', 'partition', 'clock-step']
const serverKinds: readonly FaultKind[] = ['failover', 'pause', 'partition']
const tickMs = 250
/** In this share of the runs, one holder is paused until its leases end. The others keep their time for other faults. */
const aimedShare = 0.3

export interface FaultOptions {
  readonly kinds: readonly FaultKind[]
  /** Only at these points. Default: wherever the seed says. */
  readonly points?: readonly string[] | undefined
}

export class Faults {
  readonly happened: Fault[] = []
  readonly #simulation: Simulation
  readonly #kinds: readonly FaultKind[]
  readonly #rate: number
  /** By where each strikes. */
  readonly #points: ReadonlyMap<string, string> | undefined
  readonly #counts = new Map<string, number>()
  readonly #undos = new Set<() => void>()
  /** How likely a holder is paused at each chance. 0 once that has happened. */
  #aim: number
  #isHealed = false

  constructor(simulation: Simulation, { kinds, points }: FaultOptions) {
    // Swarm testing (Groce et al., ISSTA 2012): each run has some of the kinds, and a rate of its own.
    const random = simulation.random('mix')
    const share = random.pick([0.3, 0.6, 1])
    const chosen = kinds.filter(() => random.chance(share))
    this.#simulation = simulation
    this.#kinds = chosen.length > 0 ? chosen : kinds
    this.#rate = random.pick([0.05, 0.15, 0.4])
    this.#aim = kinds.includes('pause') && random.chance(aimedShare) ? random.pick([0.1, 0.3, 0.6]) : 0
    this.#points = points && new Map(points.map((point) => [point.replace(/\d+@/, ''), point]))
  }

  /** Passes the next point of its kind. Returns the fault that is due there, if it is one of `kinds`. */
  at(name: string, place: Place, kinds: readonly FaultKind[]): Strike | undefined {
    const possible = kinds.filter((kind) => this.#kinds.includes(kind))
    return this.#next(`${name}.${place}`, possible, this.#rate * weights[place])
  }

  /**
   * The classic fault: a holder has read, and stands still until another has taken over (Kleppmann, How to do distributed
   * locking, 2016). Chance alone rarely hits that moment with a pause that long. If one is due, the returned function starts it.
   */
  aimAtHolder(process: SimulatedProcess, leaseMs: number, doing: string): (() => void) | undefined {
    const strike = this.#aim > 0 ? this.#next(`${process.name}.hold`, ['pause'], this.#aim) : undefined
    if (strike === undefined) return undefined
    return () => {
      if (this.#aim === 0 || this.#isHealed || !process.isRunning || process.isPaused) return
      this.#aim = 0
      const durationMs = leaseMs + 5_000
      process.pause()
      this.endAfter(durationMs, () => process.resume())
      strike.tell(`${process.name} pauses for ${seconds(durationMs)}, until its leases have ended, ${doing}`)
    }
  }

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

  /** The process may be struck a moment after it began what `doing` says. */
  expose(process: SimulatedProcess, place: Place, doing = '', kinds = processKinds): void {
    const strike = this.at(process.name, place, kinds)
    if (strike === undefined) return
    const delayMs = strike.random.pick([0, strike.random.exponential(2)])
    this.#simulation.after(delayMs, () => {
      if (!this.#isHealed && process.isRunning && !process.isPaused)
        strike.tell(`${process.name} ${this.#harm(process, strike)}${doing && `, ${doing}`}`)
    })
  }

  /** The process may also be struck while it does nothing. */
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

  /** Ends a fault after its time, or when all heals. */
  endAfter(durationMs: number, undo: () => void): void {
    const once = (): void => {
      if (this.#undos.delete(once)) undo()
    }
    this.#undos.add(once)
    this.#simulation.after(durationMs, once)
  }

  /** No more faults begin. Those under way end in their own time. */
  stop(): void {
    this.#isHealed = true
  }

  heal(): void {
    this.stop()
    for (const undo of [...this.#undos]) undo()
  }

  #harm(process: SimulatedProcess, { kind, random }: Strike): string {
    // Longer than most leases, now and then.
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
