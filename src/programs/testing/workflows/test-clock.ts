import { isModuleLoading } from '../../../core/base/late-module.ts'
import type { SkippingClock } from '../../../core/block/skipped-time.ts'
import type { Timer, Timers, World } from '../../../core/contracts/world.ts'
import { type FakeClock, fakeClock, realImmediate } from '../../../world/fake-clock.ts'
import { briefMs, FakeableTime } from '../../../world/fakeable-time.ts'

/**
 * The clock of a workflow test. It stands still until it is skipped, or until a timer has been waited out in real
 * time. The store and every block follow it, as with a test runner's fake timers, but it replaces no global.
 */
export class TestClock extends FakeableTime implements SkippingClock {
  readonly world: World
  readonly realTimers: Timers
  /** Calls back in the next turn of the real event loop. */
  readonly afterTurn = realImmediate
  readonly #startMs: number
  readonly #source: FakeClock
  #nowMs: number
  #handlers = 0
  #pacer: { readonly dueMs: number; readonly timer: Timer | undefined } | undefined

  constructor(real: World) {
    super(true)
    this.world = { ...real, clock: this, timers: this }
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

  /** The wall time of the next timer that a skip must stop at. */
  get nextMs(): number {
    return this.#nowMs + Math.ceil(this.untilAwaitedMs())
  }

  /** True while a handler runs, or a block loads its code. */
  get isBusy(): boolean {
    return this.#handlers > 0 || isModuleLoading()
  }

  override wallMs(): number {
    return this.#nowMs
  }

  /** Advances the clock to this time. It never goes back. */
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

  /** Without a skip, the next timer fires in real time. It may be a step's timeout, or the retry of an awaited job. */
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
