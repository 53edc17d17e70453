import { detached } from '../base/async-context.ts'
import { type AlthingError, refusal } from '../contracts/errors.ts'
import type { Timer, World } from '../contracts/world.ts'
import { AdmissionQueue, type AdmissionSettings, type Waiter } from './admission-queue.ts'
import { Disconnects } from './disconnects.ts'
import { InFlightLimit, type RequestEnd } from './in-flight-limit.ts'
import { targetMs } from './overload-detector.ts'

export interface GateSettings extends AdmissionSettings {
  /** A limit that also applies without overload, so that a node's loop turns stay short. See {@link InFlightLimit}. */
  readonly restingLimit?: number
}

export interface GateRequest extends Pick<Waiter, 'caller' | 'deadlineMs' | 'isFinishing'> {
  /** Registers `cancel`, to be called when the client disconnects. It does nothing once the request has started. */
  onGone(cancel: () => void): void
}

/** The time at which a request started. Hand it to {@link RequestGate.leave}, once. */
export type Pass = number

/** With no request in flight for this long, a server counts as idle. */
const idleMs = 2
/** The loop is saturated if it idles less than this share of a period. */
const saturation = { periodMs: 500, idleShare: 0.05 }
const disconnected = refusal('aborted', 'the client disconnected before its request started')

/**
 * An admission queue for a server that does not know what its handlers cost, or where they wait.
 *
 *     const pass = gate.tryEnter(socket) ?? (await gate.wait(request))
 */
export class RequestGate {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #queue: AdmissionQueue
  readonly #maxInFlight: number
  readonly #limit: InFlightLimit
  readonly #connections = new WeakSet<object>()
  readonly #disconnects = new Disconnects()
  /** The wait of each request in flight. Requests that started at the same instant share the shortest wait. */
  readonly #waits = new Map<Pass, number>()
  #period = { sinceMs: 0, idleMs: 0, ended: 0 }
  #busySinceMs = 0
  #lastLeaveMs = -Infinity
  #adjustTimer: Timer | undefined

  constructor(world: Pick<World, 'clock' | 'timers'>, settings: GateSettings) {
    this.#world = world
    this.#queue = new AdmissionQueue(world, settings)
    this.#maxInFlight = this.#queue.concurrency
    this.#limit = new InFlightLimit(settings.restingLimit)
  }

  /** Returns a pass, or else call {@link wait}. Give the `connection` if clients open one per request in flight. */
  tryEnter(connection?: object): Pass | undefined {
    const queue = this.#queue
    const nowMs = this.#world.clock.monotonicMs()
    if (queue.running + queue.waiting === 0 && nowMs - this.#lastLeaveMs > idleMs) this.#busySinceMs = nowMs
    this.#adjust(nowMs)
    const isNew = connection !== undefined && !this.#connections.has(connection)
    if (isNew) this.#connections.add(connection)
    // A server that was just idle schedules nothing, so it also works under a test's fake timers.
    const wasJustIdle = nowMs - this.#busySinceMs < targetMs / 2
    if (wasJustIdle && queue.waiting === 0 && queue.running < queue.concurrency) {
      queue.enter()
      return nowMs
    }
    // New connections go first, or the backlog would hide in the kernel.
    if (isNew) queue.postpone()
    return queue.tryEnter() ? nowMs : undefined
  }

  /** Never rejects. The error is `overloaded`, `timeout` or `aborted`, and is shared between requests. */
  wait({ caller, deadlineMs, isFinishing = false, onGone }: GateRequest): Promise<Pass | AlthingError> {
    return new Promise((resolve) => {
      const start = (): void => {
        const pass = this.#world.clock.monotonicMs()
        this.#waits.set(pass, Math.min(pass - (ticket?.sinceMs ?? pass), this.#waits.get(pass) ?? Infinity))
        resolve(pass)
      }
      const ticket = this.#queue.wait({ caller, deadlineMs, isFinishing, start, refuse: resolve })
      if (ticket === undefined) return
      onGone(() => {
        if (ticket.lane === undefined) return
        const nowMs = this.#world.clock.monotonicMs()
        this.#disconnects.leftQueue(nowMs, nowMs - ticket.sinceMs, this.#queue.longestWaitMs)
        this.#queue.abandon(ticket, this.#disconnects.areTimeouts(nowMs))
        resolve(disconnected)
      })
      this.#adjustLater()
    })
  }

  /** Ends a request. How it ended, and when, adjusts the limit on requests in flight. */
  leave(pass: Pass, end: RequestEnd = 'answered'): void {
    this.#lastLeaveMs = this.#world.clock.monotonicMs()
    this.#disconnects.ended(this.#lastLeaveMs, end === 'abandoned')
    const totalMs = (this.#waits.get(pass) ?? 0) + this.#lastLeaveMs - pass
    if (end === 'abandoned')
      this.#queue.abandonStarted(totalMs, this.#disconnects.areTimeouts(this.#lastLeaveMs))
    this.#waits.delete(pass)
    this.#period.ended++
    this.#limit.ended(pass, this.#lastLeaveMs, this.#queue.running - 1, end)
    this.#adjust(this.#lastLeaveMs)
    this.#queue.leave()
  }

  /** Counts a request that a user's own rule has shed, so that the same metric and alert show it. */
  countShed(): void {
    this.#queue.place.countShed(this.#world.clock.monotonicMs())
  }

  /** Tells the limit once per period whether the event loop is saturated. */
  #watchLoop(nowMs: number): void {
    const last = this.#period
    const { clock } = this.#world
    if (clock.idleMs === undefined || nowMs - last.sinceMs < saturation.periodMs) return
    this.#period = { sinceMs: nowMs, idleMs: clock.idleMs(), ended: 0 }
    const isBusy = this.#period.idleMs - last.idleMs < saturation.idleShare * (nowMs - last.sinceMs)
    // If few requests end, the others are long polls, which must not keep new ones out.
    this.#limit.setSaturated(isBusy && this.#queue.isOverloaded && 2 * last.ended >= this.#queue.running)
  }

  /** Lets the limit end its trial, and applies it to the queue. */
  #adjust(nowMs: number): void {
    this.#watchLoop(nowMs)
    const { waiting, running } = this.#queue
    // Requests that wait for the event loop are no reason to raise the limit.
    if (waiting === 0 || 2 * running >= this.#limit.concurrency)
      this.#limit.review(nowMs, waiting > 0, running)
    this.#queue.concurrency = Math.min(this.#maxInFlight, this.#limit.concurrency)
  }

  /** While requests wait, the limit must rise even if nothing else happens. */
  #adjustLater(): void {
    if (this.#adjustTimer !== undefined) return
    this.#adjustTimer = detached(() =>
      this.#world.timers.after(targetMs, () => {
        this.#adjustTimer = undefined
        if (this.#queue.waiting === 0) return
        this.#adjust(this.#world.clock.monotonicMs())
        this.#adjustLater()
      }),
    )
  }
}
