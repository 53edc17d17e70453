import { type AsyncContext, captureContext } from '../core/base/async-context.ts'
import type { Clock, Timer, Timers } from '../core/contracts/world.ts'

/** Node.js replaces a longer delay with 1 ms. */
const maxNativeDelayMs = 2 ** 31 - 1

/** Real timers. Unlike `setTimeout`, they never fire early, and they accept delays of any length. */
export class NodeTimers implements Timers {
  readonly #clock: Clock
  readonly #keepAlive: boolean
  /** The timers that fired early, and wait for the rest of their time. There is rarely one. */
  #early: NodeTimer[] = []
  #holds = 0
  #endHold: (() => void) | undefined

  /** Without `keepAlive`, only awaited timers keep the process alive. */
  constructor(clock: Clock, keepAlive = true) {
    this.#clock = clock
    this.#keepAlive = keepAlive
  }

  after(delayMs: number, callback: () => void, isAwaited = false): Timer {
    const dueMs = this.#clock.monotonicMs() + Math.max(0, delayMs)
    const timer = new NodeTimer(dueMs, callback, this.#keepAlive || isAwaited, {
      fired: () => this.#fired(timer),
      cancelled: () => this.#forget(timer),
    })
    timer.arm(delayMs)
    return timer
  }

  immediate(callback: () => void): void {
    setImmediate(callback)
  }

  hold(): () => void {
    if (this.#holds++ === 0 && !this.#keepAlive) {
      const holding = setInterval(() => {}, maxNativeDelayMs)
      this.#endHold = clearInterval.bind(undefined, holding)
    }
    return this.#release
  }

  readonly #release = (): void => {
    if (--this.#holds === 0) this.#endHold?.()
  }

  /**
   * Runs a timer, after any that are due before it. A native timer can fire up to 1 ms early, and is then set again.
   */
  #fired(timer: NodeTimer): void {
    const leftMs = timer.dueMs - this.#clock.monotonicMs()
    this.#forget(timer)
    if (leftMs > 0 && timer.isArmed) {
      timer.inContext = captureContext()
      this.#early.push(timer)
      timer.arm(leftMs)
      return
    }
    if (this.#early.length > 0) this.#runEarlier(timer.dueMs)
    if (timer.isArmed) timer.run()
  }

  #runEarlier(dueMs: number): void {
    const earlier = this.#early.filter((each) => each.dueMs <= dueMs).sort((a, b) => a.dueMs - b.dueMs)
    for (const timer of earlier) {
      // An earlier callback may have cancelled this timer.
      if (!timer.isArmed) continue
      this.#forget(timer)
      timer.inContext?.(() => timer.run())
    }
  }

  #forget(timer: NodeTimer): void {
    if (this.#early.length > 0) this.#early = this.#early.filter((each) => each !== timer)
  }
}

interface NodeTimerCalls {
  fired(): void
  cancelled(): void
}

class NodeTimer implements Timer {
  readonly dueMs: number
  /** Set once the timer has fired early, since another timer's callback may then run it. */
  inContext: AsyncContext | undefined
  readonly #callback: () => void
  readonly #keepsAlive: boolean
  readonly #calls: NodeTimerCalls
  /** The original function, since a test may install fake timers before this timer is cancelled. */
  readonly #clear = clearTimeout
  #native: NodeJS.Timeout | undefined

  constructor(dueMs: number, callback: () => void, keepsAlive: boolean, calls: NodeTimerCalls) {
    this.dueMs = dueMs
    this.#callback = callback
    this.#keepsAlive = keepsAlive
    this.#calls = calls
  }

  /** Whether the timer has neither run nor been cancelled. */
  get isArmed(): boolean {
    return this.#native !== undefined
  }

  arm(delayMs: number): void {
    const nativeMs = Math.min(Math.max(1, Math.ceil(delayMs)), maxNativeDelayMs)
    this.#native = setTimeout(this.#calls.fired, nativeMs)
    if (!this.#keepsAlive) this.#native.unref()
  }

  run(): void {
    this.#disarm()
    this.#callback()
  }

  cancel(): void {
    this.#disarm()
    this.#calls.cancelled()
  }

  #disarm(): void {
    this.#clear.call(undefined, this.#native)
    this.#native = undefined
  }
}
