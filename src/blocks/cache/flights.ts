import { AdmissionQueue } from '../../core/admission/admission-queue.ts'
import { maskedPath } from '../../core/base/masking.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { withoutDeadline } from '../../core/block/call-scope.ts'
import { keptAs } from './cache-settings.ts'
import type { KeepOptions, Load } from './cache-types.ts'
import { Flight, type FlightParts, type FlightRequest } from './flight.ts'

// The flights of one cache. A flight fetches a key for all callers that miss it at the same time. A key can have
// several, because one that nobody may join any more must still learn of changes.
export class Flights<Value> {
  readonly #parts: FlightParts<Value>
  readonly #loads: AdmissionQueue | undefined
  readonly #overdue = new Set<string>()
  readonly #byKey = new Map<string, readonly Flight<Value>[]>()

  constructor(parts: FlightParts<Value>) {
    this.#parts = parts
    const concurrency = parts.settings.maxLoads
    if (concurrency !== undefined)
      this.#loads = new AdmissionQueue(parts.world, { place: `cache ${parts.name}`, concurrency })
  }

  of(key: string): readonly Flight<Value>[] {
    return this.#byKey.get(key) ?? []
  }

  all(): readonly Flight<Value>[] {
    return [...this.#byKey.values()].flat()
  }

  /** Returns a flight that the caller can join, and starts one if needed. */
  for(key: string, load: Load<Value | undefined> | undefined, keep: KeepOptions): Flight<Value> {
    for (const flight of this.of(key)) if (flight.canBeJoined(load !== undefined)) return flight
    return this.#start({ key, load, keep, isRefresh: false })
  }

  /** Reloads the value in the background, unless a reload is already running. */
  refresh(key: string, load: Load<Value | undefined> | undefined, options: KeepOptions): void {
    if (load === undefined) return
    for (const { isRefresh } of this.of(key)) if (isRefresh) return
    const { name, world } = this.#parts
    this.#start({ key, load, keep: keptAs({}, options), isRefresh: true }).result.catch((error: unknown) => {
      if (isAlthingError(error, 'closed')) return
      const message = 'could not refresh a cached value; the old value is served until it expires'
      logUserError(world, 'warn', message, error, { cache: name, key: maskedPath(key) })
    })
  }

  #start(request: FlightRequest<Value>): Flight<Value> {
    const { key } = request
    const flight = withoutDeadline(() => new Flight(this.#parts, request, this.#loads, this.#overdue))
    this.#byKey.set(key, [...this.of(key), flight])
    const leave = (): void => {
      const others = this.of(key).filter((each) => each !== flight)
      if (others.length === 0) this.#byKey.delete(key)
      else this.#byKey.set(key, others)
    }
    flight.result.then(leave, leave)
    return flight
  }
}
