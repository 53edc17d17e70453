import { captureContext, detached } from '../core/base/async-context.ts'
import type { Clock, Timer, Timers, World } from '../core/contracts/world.ts'
import { NodeClock } from './clock.ts'
import {
  afterEachAdvance,
  afterEachWallStep,
  type FakeClock,
  fakeClock,
  realImmediate,
} from './fake-clock.ts'
import { PendingTimer } from './pending-timer.ts'
import { NodeTimers } from './timers.ts'

/** A pause up to this long is for batching or polling. It ends in real time, even if the fake clock stands still. */
export const briefMs = 50
/** How often, in real time, to check whether the fake clock was removed or cleared. */
const watchMs = 20
/**
 * Upkeep timers may be late by `share` of the advance so far. Past `maxMs` they set no alarm, so `runAllTimers` ends.
 */
const upkeepSlack = { share: 0.25, maxMs: 31 * 86_400_000 }
/** After this many steps in a row, real I/O gets a turn. */
const maxSteps = 10_000
const maxAlarmMs = 2 ** 31 - 1

/** Without `keepAlive`, only awaited timers keep the process alive. */
export function withFakeableTime(world: World, keepAlive = false): World {
  const time = new FakeableTime(keepAlive)
  return { ...world, clock: time, timers: time }
}

/**
 * The clock and timers of a `memory:` store. They are real, or follow a test's fake clock while one is installed.
 * Timers carry over between the two. A fake clock allows one turn of the event loop after each timer, so all work
 * that follows from a timer runs within that turn.
 */
export class FakeableTime extends NodeClock implements Clock, Timers {
  readonly advanceListeners = new Set<() => void>()
  readonly #real: NodeTimers
  /** The head of the list of all pending timers. */
  readonly #waits = new PendingTimer()
  readonly #immediates: (() => void)[] = []
  #fake: FakeClock | undefined
  #nowMs = 0
  /** The difference between the clock in use and {@link monotonicMs}. */
  #offsetMs = 0
  #advanceStartMs = 0
  #alarm: unknown
  #steps = 0
  #isWatching = false
  /** The calls of {@link runDuring} whose work has not ended. */
  #runners = 0
  /** The wall time to report while a test keeps `Date` frozen at `atMs`. See {@link reach}. */
  #frozen: { readonly atMs: number; readonly wallMs: number } | undefined

  constructor(keepAlive: boolean) {
    super()
    this.#real = new NodeTimers(this, keepAlive)
  }

  get isFake(): boolean {
    const fake = this.source()
    if (fake !== this.#fake) this.#switchTo(fake)
    return fake !== undefined
  }

  override monotonicMs(): number {
    if (!this.isFake) return (this.#nowMs = super.monotonicMs() + this.#offsetMs)
    const nowMs = this.#fakeMs() + this.#offsetMs
    // Clearing all timers also sets the fake clock back.
    if (nowMs <= this.#nowMs) this.#offsetMs += this.#nowMs - nowMs
    else {
      this.#nowMs = nowMs
      for (const listener of this.advanceListeners) listener()
      this.#wake()
    }
    return this.#nowMs
  }

  override wallMs(): number {
    const nowMs = super.wallMs()
    if (this.#frozen?.atMs !== nowMs) this.#frozen = undefined
    return this.#frozen?.wallMs ?? nowMs
  }

  reach(dueMs: number): void {
    if (this.isFake || Date.now.toString().includes('[native code]')) return
    const atMs = super.wallMs()
    this.#real.after(dueMs - this.wallMs(), () => {
      if (super.wallMs() === atMs) this.#frozen = { atMs, wallMs: Math.max(this.wallMs(), Math.ceil(dueMs)) }
    })
  }

  after(delayMs: number, callback: () => void, isAwaited?: boolean, slackMs = 0): Timer {
    const inContext = this.isFake ? captureContext() : undefined
    const wait = new PendingTimer(
      this.#waits,
      inContext ? () => inContext(callback) : callback,
      isAwaited,
      slackMs,
    )
    this.#arm(wait, Math.max(0, delayMs))
    return wait
  }

  immediate(callback: () => void): void {
    if (!this.isFake) return realImmediate(callback)
    const inContext = captureContext()
    this.#immediates.push(() => inContext(callback))
    this.#wake()
  }

  hold(): () => void {
    return this.#real.hold()
  }

  runDuring(work: Promise<unknown>): void {
    this.#runners++
    void Promise.allSettled([work]).then(() => this.#runners--)
  }

  /** Timers for heartbeats and polls. A fake clock may fire them late (their slack), but within `withinMs`. */
  upkeep(withinMs: number): Timers {
    return {
      after: (delayMs, callback, isAwaited) =>
        this.after(Math.min(delayMs, withinMs), callback, isAwaited, Math.max(0, withinMs - delayMs)),
      immediate: (callback) => this.immediate(callback),
    }
  }

  protected source(): FakeClock | undefined {
    return fakeClock()
  }

  /** How far the clock can move before a timer is late. */
  protected untilAwaitedMs(): number {
    const nowMs = this.monotonicMs()
    let leftMs = Infinity
    for (const { dueMs, slackMs } of this.#waits) leftMs = Math.min(leftMs, dueMs + slackMs - nowMs)
    return Math.max(0, leftMs)
  }

  /** Starts a timer on the clock in use. Under a fake clock the steps fire it, or real time does if it is brief. */
  #arm(wait: PendingTimer, delayMs: number): void {
    wait.native?.cancel()
    if (this.#fake === undefined) wait.native = this.#real.after(delayMs, wait.fire, wait.isAwaited)
    else {
      this.monotonicMs()
      if (delayMs + wait.slackMs <= briefMs) this.#afterReal(delayMs, () => this.immediate(wait.fire))
      this.#wake()
    }
    wait.dueMs = this.#nowMs + delayMs
  }

  /** Moves all timers to another clock. A fake clock starts at 0, so an advance before this call counts too. */
  #switchTo(fake: FakeClock | undefined): void {
    this.#fake = fake
    this.#alarm = undefined
    if (fake !== undefined) this.#follow(fake)
    this.#advanceStartMs = this.#nowMs = Math.ceil(this.#nowMs)
    this.#offsetMs = this.#nowMs - (fake === undefined ? super.monotonicMs() : 0)
    const nowMs = this.monotonicMs()
    for (const wait of this.#waits) {
      const { dueMs } = wait
      detached(() => this.#arm(wait, Math.max(0, dueMs - nowMs)))
      wait.dueMs = dueMs
    }
  }

  #follow(fake: FakeClock): void {
    afterEachAdvance(fake, () => {
      this.#advanceStartMs = this.monotonicMs()
      this.#wake()
    })
    // After the wall clock is set, a poll that waits for a known time must recompute its delay.
    afterEachWallStep(fake, () => {
      for (const wait of this.#waits)
        if (wait.slackMs > 0 && wait.slackMs < Infinity) wait.dueMs = this.#nowMs
      this.#wake()
    })
  }

  #fakeMs(): number {
    const [seconds, nanoseconds] = (this.#fake as FakeClock).hrtime()
    return seconds * 1_000 + Math.floor(nanoseconds / 1_000_000)
  }

  #afterReal(delayMs: number, callback: () => void): void {
    const after = this.#fake?._setTimeout ?? setTimeout
    after(callback, delayMs).unref()
  }

  readonly #wake = (): void => {
    if (this.#steps === 0) detached(() => this.#queueStep())
  }

  /** A tick that a microtask queues runs after all other microtasks, as an immediate would. */
  #queueStep(): void {
    if (++this.#steps % maxSteps === 0) return realImmediate(this.#step)
    void Promise.resolve().then(() => (fakeClock()?._nextTick ?? process.nextTick.bind(process))(this.#step))
  }

  /** Runs one immediate or due timer, and queues the next step. The steps end when nothing is due. */
  readonly #step = (): void => {
    const work = this.#immediates.shift() ?? (this.isFake ? this.#nextDue()?.fire : undefined)
    if (work === undefined) this.#steps = 0
    else this.#queueStep()
    work?.()
  }

  /** Returns the earliest due timer. If none is due, it sets one alarm on the fake clock for the next. */
  #nextDue(): PendingTimer | undefined {
    const nowMs = this.monotonicMs()
    const advancedMs = nowMs - this.#advanceStartMs
    const upkeepMs = advancedMs > upkeepSlack.maxMs ? Infinity : nowMs + upkeepSlack.share * advancedMs
    let first: PendingTimer | undefined
    let alarmMs = Infinity
    for (const wait of this.#waits) {
      if (first === undefined || wait.dueMs < first.dueMs) first = wait
      alarmMs = Math.min(alarmMs, Math.max(wait.dueMs, upkeepMs), wait.dueMs + wait.slackMs)
    }
    if (first !== undefined && first.dueMs <= nowMs) return first
    this.#fake?.clearTimeout(this.#alarm)
    const delayMs = Math.min(Math.ceil(alarmMs - nowMs), maxAlarmMs)
    if (alarmMs < Infinity) this.#alarm = this.#fake?.setTimeout(this.#wake, delayMs)
    if (first !== undefined && !this.#isWatching) this.#watch()
    return undefined
  }

  /** Wakes the steps a little later in real time. During {@link runDuring} that time counts on the fake clock too. */
  #watch(): void {
    this.#isWatching = true
    this.#afterReal(watchMs, () => {
      this.#isWatching = false
      if (this.#runners > 0 && this.isFake) this.#offsetMs += watchMs
      this.#wake()
    })
  }
}
