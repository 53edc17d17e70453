import type { Clock } from '../contracts/world.ts'

/** The metrics of all queues of one name in a process. Counters only grow. */
export class Place {
  readonly name: string
  admitted = 0
  /** Refused with `overloaded`. */
  shed = 0
  /** Not started because the deadline had passed. */
  expired = 0
  /** The sum over admitted requests. */
  waitedMs = 0
  waiting = 0
  readonly #places: Places
  #shedAtMs = -Infinity

  constructor(name: string, places: Places) {
    this.name = name
    this.#places = places
  }

  /** It has shed within the last five seconds. */
  get isOverloaded(): boolean {
    return this.#places.clock.monotonicMs() - this.#shedAtMs < 5_000
  }

  countShed(nowMs: number): void {
    this.shed++
    if (nowMs - this.#shedAtMs < 1_000) return
    this.#shedAtMs = nowMs
    for (const listener of this.#places.shedListeners) listener(this)
  }
}

export interface Places {
  readonly clock: Clock
  readonly byName: Map<string, Place>
  /** Called at most once a second for each place that sheds. They must not throw. */
  readonly shedListeners: Set<(place: Place) => void>
}

const byClock = new WeakMap<Clock, Places>()

/** The clock identifies the process, also in the simulator. */
export function placesOf(clock: Clock): Places {
  const places = byClock.get(clock) ?? { clock, byName: new Map(), shedListeners: new Set() }
  byClock.set(clock, places)
  return places
}

/** The name becomes a metric label and is never forgotten. Beyond 200 names, only its first word counts. */
export function placeOf(clock: Clock, wanted: string): Place {
  const places = placesOf(clock)
  const name = places.byName.size < 200 || places.byName.has(wanted) ? wanted : wanted.replace(/ .*/s, '')
  const place = places.byName.get(name) ?? new Place(name, places)
  places.byName.set(name, place)
  return place
}
