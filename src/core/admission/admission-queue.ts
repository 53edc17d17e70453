// The one admission mechanism (docs/decisions/0052-admission-bounds-waiting-time.md).
//
//     if (queue.tryEnter()) serve()
//     else queue.wait({ caller, deadlineMs, start: serve, refuse })
//
// There are three classes. Heartbeats, lease renewals and health checks bypass the queue. Requests that finish work go first and
// are never shed. New work is served round robin by caller.
import { detached } from '../base/async-context.ts'
import { type AlthingError, refusal } from '../contracts/errors.ts'
import type { Timer, World } from '../contracts/world.ts'
import { OverloadDetector, targetMs } from './overload-detector.ts'
import { overloaded } from './overloaded.ts'
import { type Place, placeOf } from './places.ts'
import { TimeSlices } from './time-slices.ts'

export interface AdmissionSettings {
  /** The name in metrics and refusals. */
  readonly place: string
  /** Requests in flight. If set, call `leave` once for each request that entered or started. */
  readonly concurrency?: number
  /** A caller's requests start in order. Otherwise its newest starts first during overload. */
  readonly isOrdered?: boolean
  /** Handlers run this long before they yield. Default 5. `Infinity`: they never yield, and `tryEnter` reads no clock. */
  readonly sliceMs?: number
  /** See {@link OverloadDetector}. */
  readonly maxBurst?: number
  /** Beyond it every request is refused. Default 100,000. */
  readonly maxWaiting?: number
}

/** Unless it is cancelled, exactly one of `start` and `refuse` is called. Neither runs in the caller's async context. */
export interface Waiter {
  /** Compared as a key of a `Map`. */
  readonly caller?: unknown
  /** On the monotonic clock. */
  readonly deadlineMs?: number | undefined
  /** It finishes work or frees room. */
  readonly isFinishing?: boolean
  start(): void
  /** With `overloaded`, or `timeout` past the deadline. Requests share the error object. May be called within `wait`. */
  refuse(error: AlthingError): void
}

export interface Ticket {
  readonly waiter: Waiter
  readonly sinceMs: number
  /** Absent once it has left the queue. */
  lane: Lane | undefined
  older: Ticket | undefined
  newer: Ticket | undefined
}

/** The requests of one caller; never empty. */
interface Lane {
  readonly key: unknown
  length: number
  oldest: Ticket | undefined
  newest: Ticket | undefined
}

const finishing = Symbol('finishing')
/** Beside a caller that gets most refusals, so many callers may each have so many requests waiting. */
const few = 8

export class AdmissionQueue {
  readonly place: Place
  #concurrency: number
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #settings: AdmissionSettings
  readonly #detector = new OverloadDetector()
  readonly #slices: TimeSlices
  readonly #lanes = new Map<unknown, Lane>()
  #round: Iterator<Lane, undefined> | undefined
  #roundLeft = 0
  /** A running majority vote among the callers of shed requests. */
  #greediest: unknown
  #votes = 0
  #running = 0
  #waiting = 0
  #lastWaitMs = 0
  #longestWaitMs = 0
  #sweeper: Timer | undefined
  #overloaded: AlthingError | undefined
  #expired: AlthingError | undefined

  constructor(world: Pick<World, 'clock' | 'timers'>, settings: AdmissionSettings) {
    this.place = placeOf(world.clock, settings.place)
    this.#concurrency = settings.concurrency ?? Infinity
    this.#world = world
    this.#settings = settings
    this.#detector.maxBurst = settings.maxBurst ?? Infinity
    this.#slices = new TimeSlices(world, settings.sliceMs ?? 5, {
      canStart: () => this.#waiting > 0 && this.#running < this.#concurrency,
      startNext: (nowMs) => this.#startNext(nowMs),
    })
  }

  get concurrency(): number {
    return this.#concurrency
  }

  set concurrency(value: number) {
    this.#concurrency = value
    this.#slices.wake()
  }

  get waiting(): number {
    return this.#waiting
  }

  get running(): number {
    return this.#running
  }

  /** The age of the oldest request at the last sweep. */
  get longestWaitMs(): number {
    return this.#longestWaitMs
  }

  get isOverloaded(): boolean {
    return this.#detector.isOverloaded(this.#world.clock.monotonicMs())
  }

  /** True: start the request now. False: call `wait`. */
  tryEnter(): boolean {
    if (this.#waiting > 0 || this.#running >= this.#concurrency || !this.#slices.hasTime()) return false
    this.enter()
    return true
  }

  /** Counts a request that starts without asking. */
  enter(): void {
    this.#running++
    this.place.admitted++
  }

  /** See {@link TimeSlices.postpone}. */
  postpone(): void {
    this.#slices.postpone()
  }

  /** Returns no ticket if the request was refused at once. */
  wait(waiter: Waiter): Ticket | undefined {
    const nowMs = this.#world.clock.monotonicMs()
    const key = waiter.isFinishing === true ? finishing : waiter.caller
    const lane = this.#lanes.get(key) ?? { key, length: 0, oldest: undefined, newest: undefined }
    if (this.#running >= this.#concurrency) this.#detector.limited(nowMs)
    const isFull = this.#detector.arrived(nowMs, this.#waiting, waiter.deadlineMs)
    if ((isFull && this.#isGreedy(lane, 1)) || this.#waiting >= (this.#settings.maxWaiting ?? 100_000)) {
      this.#shed(waiter, nowMs)
      return undefined
    }
    const ticket: Ticket = { waiter, sinceMs: nowMs, lane, older: lane.newest, newer: undefined }
    if (lane.newest === undefined) this.#lanes.set(key, lane)
    else lane.newest.newer = ticket
    lane.oldest ??= ticket
    lane.newest = ticket
    lane.length++
    this.#waiting++
    this.place.waiting++
    this.#sweepLater()
    this.#slices.wake()
    return ticket
  }

  leave(): void {
    this.#running--
    if (this.#waiting === 0) return
    if (this.#running < this.#concurrency) this.#slices.wake()
    // After the limit was lowered nothing starts for a while, but the backlog moves.
    else this.#detector.started(this.#world.clock.monotonicMs())
  }

  /** For a caller that has gone. False if the request no longer waits. */
  cancel(ticket: Ticket | undefined): boolean {
    if (ticket?.lane === undefined) return false
    const { lane, older, newer } = ticket
    if (older === undefined) lane.oldest = newer
    else older.newer = newer
    if (newer === undefined) lane.newest = older
    else newer.older = older
    ticket.lane = ticket.older = ticket.newer = undefined
    if (--lane.length === 0) this.#lanes.delete(lane.key)
    this.place.waiting--
    if (--this.#waiting === 0) {
      this.#sweeper?.cancel()
      this.#sweeper = undefined
    }
    return true
  }

  /** Like {@link cancel}, and takes the caller's leaving as a sign of overload. */
  abandon(ticket: Ticket, isTimeout = false): boolean {
    if (!this.cancel(ticket)) return false
    const nowMs = this.#world.clock.monotonicMs()
    this.#detector.abandoned(nowMs, nowMs - ticket.sinceMs, isTimeout)
    return true
  }

  /** A caller has left after its request started. As waits near the callers' timeout, that is where they all leave. */
  abandonStarted(afterMs: number, isTimeout: boolean): void {
    const waitedMs = Math.min(afterMs, this.#lastWaitMs)
    if (this.#waiting > 0) this.#detector.abandoned(this.#world.clock.monotonicMs(), waitedMs, isTimeout)
  }

  /** For closing. An empty queue holds no timer. */
  refuseAll(error: AlthingError): void {
    for (const lane of this.#lanes.values())
      while (lane.oldest !== undefined) this.#take(lane.oldest).refuse(error)
  }

  #take(ticket: Ticket): Waiter {
    this.cancel(ticket)
    return ticket.waiter
  }

  /** Whether the caller holds at least this part of its fair share. */
  #isGreedy(lane: Lane, part: number): boolean {
    const { room } = this.#detector
    const isModest = this.#votes > few && lane.key !== this.#greediest && this.#lanes.size < few
    if (isModest && lane.length < few) return false
    return lane.key !== finishing && lane.length * this.#lanes.size >= room * part
  }

  #nextLane(): Lane {
    // A round is counted, or a stream of new callers would never let it end.
    const lane = this.#roundLeft-- > 0 ? this.#round?.next().value : undefined
    if (lane !== undefined) return lane
    this.#round = this.#lanes.values()
    this.#roundLeft = this.#lanes.size
    return this.#nextLane()
  }

  #startNext(nowMs: number): void {
    const lane = this.#lanes.get(finishing) ?? this.#nextLane()
    // Old requests that will not be shed must not be overtaken for ever.
    const isLifo =
      this.#settings.isOrdered !== true && this.#detector.isOverloaded(nowMs) && this.#isGreedy(lane, 0.75)
    const ticket = (isLifo ? lane.newest : lane.oldest) as Ticket
    if (this.#expires(ticket, nowMs)) return
    this.#running++
    this.place.admitted++
    this.#lastWaitMs = nowMs - ticket.sinceMs
    this.place.waitedMs += this.#lastWaitMs
    this.#detector.waited(this.#lastWaitMs, (ticket.waiter.deadlineMs ?? Infinity) - nowMs)
    this.#detector.started(nowMs)
    this.#take(ticket).start()
  }

  #expires(ticket: Ticket, nowMs: number): boolean {
    if (nowMs < (ticket.waiter.deadlineMs ?? Infinity)) return false
    const place = this.place.name
    this.place.expired++
    this.#expired ??= refusal('timeout', `the request timed out before it could start (${place})`, { place })
    this.#take(ticket).refuse(this.#expired)
    return true
  }

  #shed(waiter: Waiter, nowMs: number): void {
    this.place.countShed(nowMs)
    if (this.#votes === 0) this.#greediest = waiter.caller
    this.#votes = Math.min(4 * few, this.#votes + (waiter.caller === this.#greediest ? 1 : -1))
    waiter.refuse((this.#overloaded ??= overloaded(this.place.name)))
  }

  #sweepLater(): void {
    this.#sweeper ??= detached(() => this.#world.timers.after(targetMs / 2, () => this.#sweep()))
  }

  #sweep(): void {
    this.#sweeper = undefined
    this.#sweepLater()
    const nowMs = this.#world.clock.monotonicMs()
    const staleMs = this.#detector.isOverloaded(nowMs) ? nowMs - 1.5 * this.#detector.waitMs : -Infinity
    this.#longestWaitMs = 0
    for (const lane of this.#lanes.values())
      while (lane.oldest !== undefined) {
        this.#longestWaitMs = Math.max(this.#longestWaitMs, nowMs - lane.oldest.sinceMs)
        if (lane.oldest.sinceMs < staleMs && this.#isGreedy(lane, 0.75)) {
          this.#detector.shedStale()
          this.#shed(this.#take(lane.oldest), nowMs)
        } else if (!this.#expires(lane.oldest, nowMs)) break
      }
  }
}
