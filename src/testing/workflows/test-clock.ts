import { isModuleLoading } from '../../core/base/late-module.ts'
import type { SkippingClock } from '../../core/block/skipped-time.ts'
import type { Timer, Timers, World } from '../../core/contracts/world.ts'
import { type FakeClock, fakeClock, realImmediate } from '../../world/fake-clock.ts'
import { briefMs, FakeableTime } from '../../world/fakeable-time.ts'

/** The clock of a workflow test. It stands still, but a timer that is waited out in real time moves it that far. */
export interface TestClock {
  readonly world: World
  readonly storeWorld: World
  /** The wall time of the next timer that a skip must stop at. */
  readonly nextMs: number
  /** True while a handler runs, or a block loads its code. */
  readonly isBusy: boolean
  /** Never moves it back. */
  moveTo(wallMs: number): void
  /** Calls back once the work that needs no timer has had its turn. */
  afterTurn(callback: () => void): void
}

/** Before `compatibility: '0.5'`, a skip moves only the wall time, and fires no timer. */
export function wallClockOnly(real: World): TestClock {
  const { timers } = real
  let nowMs = real.clock.wallMs()
  const moveTo = (wallMs: number): void => void (nowMs = Math.max(nowMs, Math.ceil(wallMs)))
  const immediate = (callback: () => void): void => timers.immediate(callback)
  const after: Timers['after'] = (delayMs, callback, isAwaited) => {
    const dueMs = nowMs + delayMs
    const fire = (): void => {
      moveTo(dueMs)
      callback()
    }
    return timers.after(delayMs, fire, isAwaited)
  }
  const clock: SkippingClock = {
    wallMs: () => nowMs,
    monotonicMs: () => real.clock.monotonicMs(),
    realTimers: timers,
  }
  const world = { ...real, clock, timers: { after, immediate } }
  return { world, storeWorld: real, nextMs: Infinity, isBusy: false, moveTo, afterTurn: immediate }
}

/** Moves the store and every block, as a test runner's fake timers would, but replaces no global. */
export class SharedClock extends FakeableTime implements TestClock, SkippingClock {
  readonly world: World
  readonly storeWorld: World
  readonly realTimers: Timers
  readonly afterTurn = realImmediate
  readonly #startMs: number
  readonly #source: FakeClock
  #nowMs: number
  #handlers = 0
  #pacer: { readonly dueMs: number; readonly timer: Timer | undefined } | undefined

  constructor(real: World) {
    super(true)
    this.world = this.storeWorld = { ...real, clock: this, timers: this }
    this.realTimers = real.timers
    this.#startMs = this.#nowMs = real.clock.wallMs()
    this.#source = {
      hrtime: () => {
        const ms = this.#nowMs - this.#startMs
        return [Math.floor(ms / 1_000), (ms % 1_000) * 1_000_000]
      },
      setTimeout: () => this.#pace(),
      clearTimeout: () => {},
      get _setTimeout() {
        return fakeClock()?._setTimeout
      },
    }
  }

  get nextMs(): number {
    return this.#nowMs + Math.ceil(this.untilAwaitedMs())
  }

  get isBusy(): boolean {
    return this.#handlers > 0 || isModuleLoading()
  }

  override wallMs(): number {
    return this.#nowMs
  }

  moveTo(wallMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, Math.ceil(wallMs))
    this.#pacer?.timer?.cancel()
    this.#pacer = undefined
    // Reading the time fires the timers that are due.
    this.monotonicMs()
    this.#pace()
  }

  readonly skip = (ms: number): void => this.moveTo(this.#nowMs + ms)

  standDuring(work: unknown): void {
    this.#handlers += 1
    void Promise.allSettled([work]).then(() => (this.#handlers -= 1))
  }

  protected override source(): FakeClock {
    return this.#source
  }

  /** Without a skip, the next timer is due in real time: a step's timeout, or the retry of a job that the test awaits. */
  #pace(): void {
    const dueMs = this.nextMs
    if (dueMs === this.#pacer?.dueMs) return
    this.#pacer?.timer?.cancel()
    const arrive = (): void => (this.nextMs === dueMs ? this.moveTo(dueMs) : this.#pace())
    // A brief pause ends by itself before this, and leaves the clock alone.
    const delayMs = Math.max(2 * briefMs, dueMs - this.#nowMs)
    const timer = dueMs < Infinity ? this.realTimers.after(delayMs, arrive) : undefined
    this.#pacer = { dueMs, timer }
  }
}
