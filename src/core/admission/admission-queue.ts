// The queue in which requests wait when a server is busy. Under overload it sheds new requests, so that the others
// still finish in time (docs/design/leases-and-outages.md#admission-bounds-waiting-time). Call `tryEnter`, and `wait`
// if that returns false.
//
// There are three classes of requests. Heartbeats, lease renewals and health checks bypass the queue. Requests that
// finish work go first and are never shed. New work is served round robin by caller.
import { detached } from '../base/async-context.ts'
import { type AlthingError, refusal } from '../contracts/errors.ts'
import type { Timer, World } from '../contracts/world.ts'
import { OverloadDetector, targetMs } from './overload-detector.ts'
import { overloaded } from './overloaded.ts'
import { type Place, placeOf } from './places.ts'
import { TimeSlices } from './time-slices.ts'

export interface AdmissionSettings {
  /** The queue's name in metrics and errors. */
  readonly place: string
  /** The limit on requests in flight. If set, call `leave` once for each request that entered or started. */
  readonly concurrency?: number
  /** If true, a caller's requests start in order. Otherwise its newest starts first during overload. */
  readonly isOrdered?: boolean
  /** Handlers run this long before they yield. Default 5. With `Infinity`, `tryEnter` reads no clock. */
  readonly sliceMs?: number
  /** Beyond this many waiting requests, each may wait only a second. See {@link OverloadDetector}. */
  readonly maxBurst?: number
  /** Once this many requests wait, every new one is refused. Default 100,000. */
  readonly maxWaiting?: number
}

/** A waiting request. Unless it is cancelled, one of `start` and `refuse` runs, in no caller's async context. */
export interface Waiter {
  /** Identifies the caller, as a key of a `Map`. */
  readonly caller?: unknown
  /** On the monotonic clock. */
  readonly deadlineMs?: number | undefined
  /** True if the request finishes work or frees space. */
  readonly isFinishing?: boolean
  start(): void
  /** Gets `overloaded`, or `timeout` past the deadline. Requests share the error. May run within `wait`. */
  refuse(error: AlthingError): void
}

/** A waiting request's node in the linked list of its lane. */
export interface Ticket {
  readonly waiter: Waiter
  readonly sinceMs: number
  /** Absent once the request has left the queue. */
  lane: Lane | undefined
  older: Ticket | undefined
  newer: Ticket | undefined
}

/** The waiting requests of one caller, oldest first. Finishing requests share one lane. A lane is never empty. */
interface Lane {
  readonly key: unknown
  length: number
  oldest: Ticket | undefined
  newest: Ticket | undefined
}

const finishingLane = Symbol('finishing')
/**
 * While one caller gets most refusals, a caller with fewer waiting requests than this is spared, if few callers wait.
 */
const modestCount = 8

/** Under overload, a lane with this fraction of its fair share runs newest first, and loses its stale requests. */
const nearlyFull = 0.75

export class AdmissionQueue {
  readonly place: Place
  #concurrency: number
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #settings: AdmissionSettings
  readonly #detector = new OverloadDetector()
  readonly #slices: TimeSlices
  readonly #lanes = new Map<unknown, Lane>()
  /** The lanes that have not had their turn in the current round, and their number. */
  #round: Iterator<Lane, undefined> | undefined
  #roundLeft = 0
  /** The caller with the most shed requests, and its lead in a running majority vote. */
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

  /** Returns true if the request may start now. Otherwise, call `wait`. */
  tryEnter(): boolean {
    if (this.#waiting > 0 || this.#running >= this.#concurrency || !this.#slices.hasTime()) return false
    this.enter()
    return true
  }

  /** Counts a request that bypasses the queue. */
  enter(): void {
    this.#running++
    this.place.admitted++
  }

  /** Lets new connections in before the next request starts. See {@link TimeSlices.postpone}. */
  postpone(): void {
    this.#slices.postpone()
  }

  /** Adds a request to its caller's lane, or sheds it if the queue is full. Returns no ticket if it was shed. */
  wait(waiter: Waiter): Ticket | undefined {
    const nowMs = this.#world.clock.monotonicMs()
    const key = waiter.isFinishing === true ? finishingLane : waiter.caller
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

  /** Ends a request in flight, which may let a waiting one start. */
  leave(): void {
    this.#running--
    if (this.#waiting === 0) return
    if (this.#running < this.#concurrency) this.#slices.wake()
    // After the limit was lowered nothing starts for a while, but the backlog moves.
    else this.#detector.started(this.#world.clock.monotonicMs())
  }

  /** Removes the request of a caller that has gone. Returns false if it was no longer waiting. */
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

  /** Notes a caller that left after its request started. Most leave then, once waits approach their timeout. */
  abandonStarted(afterMs: number, isTimeout: boolean): void {
    const waitedMs = Math.min(afterMs, this.#lastWaitMs)
    if (this.#waiting > 0) this.#detector.abandoned(this.#world.clock.monotonicMs(), waitedMs, isTimeout)
  }

  /** Refuses all waiting requests, to close the queue. An empty queue holds no timer. */
  refuseAll(error: AlthingError): void {
    for (const lane of this.#lanes.values())
      while (lane.oldest !== undefined) this.#take(lane.oldest).refuse(error)
  }

  #take(ticket: Ticket): Waiter {
    this.cancel(ticket)
    return ticket.waiter
  }

  /** Whether the lane holds at least this fraction of its fair share of the queue. */
  #isGreedy(lane: Lane, fraction: number): boolean {
    const { room } = this.#detector
    const hasOneOffender = this.#votes > modestCount && this.#lanes.size < modestCount
    if (hasOneOffender && lane.key !== this.#greediest && lane.length < modestCount) return false
    return lane.key !== finishingLane && lane.length * this.#lanes.size >= room * fraction
  }

  #nextLane(): Lane {
    // A round has a fixed length, or a stream of new callers would never let it end.
    const lane = this.#roundLeft > 0 ? this.#round?.next().value : undefined
    this.#roundLeft--
    if (lane !== undefined) return lane
    this.#round = this.#lanes.values()
    this.#roundLeft = this.#lanes.size
    return this.#nextLane()
  }

  /** Starts one request: a finishing one if there is any, or else one of the next caller in the round. */
  #startNext(nowMs: number): void {
    const lane = this.#lanes.get(finishingLane) ?? this.#nextLane()
    // Under overload, a greedy lane runs newest first. Other lanes are not shed, so their old requests must not starve.
    const isLifo =
      this.#settings.isOrdered !== true &&
      this.#detector.isOverloaded(nowMs) &&
      this.#isGreedy(lane, nearlyFull)
    const ticket = (isLifo ? lane.newest : lane.oldest) as Ticket
    if (this.#refuseIfExpired(ticket, nowMs)) return
    this.#running++
    this.place.admitted++
    this.#lastWaitMs = nowMs - ticket.sinceMs
    this.place.waitedMs += this.#lastWaitMs
    this.#detector.waited(this.#lastWaitMs, (ticket.waiter.deadlineMs ?? Infinity) - nowMs)
    this.#detector.started(nowMs)
    this.#take(ticket).start()
  }

  #refuseIfExpired(ticket: Ticket, nowMs: number): boolean {
    const { deadlineMs } = ticket.waiter
    if (deadlineMs === undefined || nowMs < deadlineMs) return false
    const place = this.place.name
    this.place.expired++
    this.#expired ??= refusal('timeout', `the request timed out before it could start (${place})`, { place })
    this.#take(ticket).refuse(this.#expired)
    return true
  }

  #shed(waiter: Waiter, nowMs: number): void {
    this.place.countShed(nowMs)
    if (this.#votes === 0) this.#greediest = waiter.caller
    this.#votes = Math.min(4 * modestCount, this.#votes + (waiter.caller === this.#greediest ? 1 : -1))
    waiter.refuse((this.#overloaded ??= overloaded(this.place.name)))
  }

  #sweepLater(): void {
    this.#sweeper ??= detached(() => this.#world.timers.after(targetMs / 2, () => this.#sweep()))
  }

  /**
   * Refuses the requests that are past their deadlines. Under overload it also sheds the stale ones of greedy lanes.
   */
  #sweep(): void {
    this.#sweeper = undefined
    this.#sweepLater()
    const nowMs = this.#world.clock.monotonicMs()
    const staleMs = this.#detector.isOverloaded(nowMs) ? nowMs - 1.5 * this.#detector.waitMs : -Infinity
    this.#longestWaitMs = 0
    for (const lane of this.#lanes.values())
      while (lane.oldest !== undefined) {
        this.#longestWaitMs = Math.max(this.#longestWaitMs, nowMs - lane.oldest.sinceMs)
        if (lane.oldest.sinceMs < staleMs && this.#isGreedy(lane, nearlyFull)) {
          this.#detector.shedStale()
          this.#shed(this.#take(lane.oldest), nowMs)
        } else if (!this.#refuseIfExpired(lane.oldest, nowMs)) break
      }
  }
}
