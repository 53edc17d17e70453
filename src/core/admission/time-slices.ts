import { detached } from '../base/async-context.ts'
import type { World } from '../contracts/world.ts'

/**
 * A slice is this many `immediate` callbacks. Microtasks run between them, so the clock shows what `async` work
 * costs.
 */
const steps = 8
const maxPostponedTurns = 64
const maxStartsPerStep = 256
const maxSliceMs = 50

interface Work {
  canStart(): boolean
  startNext(nowMs: number): void
}

/**
 * Starts handlers in short time slices, and yields to the event loop in between. Sockets are then read in time, and
 * requests wait where they can be counted.
 */
export class TimeSlices {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #sliceMs: number
  readonly #work: Work
  #endMs = 0
  #yieldedMs = 0
  #stepsLeft = 0
  #awaitsTurnEnd = false
  #startsPerStep = 1
  /** Until this time, each step starts twice as many handlers as the last, so that a backlog fills a slice quickly. */
  #growsUntilMs = 0
  #starts = 0
  #isPostponed = false
  #postponedTurns = 0

  constructor(world: Pick<World, 'clock' | 'timers'>, sliceMs: number, work: Work) {
    this.#world = world
    this.#sliceMs = sliceMs
    this.#work = work
  }

  /** Whether another handler may run in this turn of the loop. */
  hasTime(): boolean {
    if (this.#sliceMs === Infinity) return true
    const nowMs = this.#world.clock.monotonicMs()
    if (this.#awaitsTurnEnd || this.#stepsLeft > 0) return nowMs < this.#endMs
    this.#endMs = nowMs + this.#sliceMs
    this.#startsPerStep = 1
    this.#awaitsTurnEnd = true
    this.#world.timers.immediate(this.#turnEnded)
    return true
  }

  /** Schedules a slice if work can start. */
  wake(): void {
    if (this.#stepsLeft === 0 && this.#work.canStart()) this.#schedule()
  }

  /** Makes handlers wait a turn after a new connection, because Node.js accepts only one connection in each turn. */
  postpone(): void {
    this.#isPostponed = true
    this.#endMs = 0
    if (this.#stepsLeft === 0) this.#schedule()
  }

  /** After a slice that overran, the next turn reads all its input before any handler runs. */
  readonly #turnEnded = (): void => {
    this.#awaitsTurnEnd = false
    if (this.#stepsLeft === 0 && this.#world.clock.monotonicMs() >= this.#endMs) this.#schedule()
  }

  #schedule(): void {
    this.#stepsLeft = steps
    this.#postponedTurns = 0
    this.#yieldedMs = this.#world.clock.monotonicMs()
    detached(this.#isPostponed ? () => this.#world.timers.immediate(this.#skipOrStep) : this.#skipOrStep)
  }

  /** Queues all steps of a slice, or waits another turn while new connections keep coming. */
  readonly #skipOrStep = (): void => {
    const { timers } = this.#world
    if (this.#isPostponed && this.#postponedTurns++ < maxPostponedTurns) timers.immediate(this.#skipOrStep)
    else for (let step = 0; step < steps; step++) timers.immediate(this.#step)
    this.#isPostponed = false
  }

  /** Starts a few handlers. The first step sets the slice's length, and the last one schedules the next slice. */
  readonly #step = (): void => {
    const { clock } = this.#world
    let nowMs = clock.monotonicMs()
    if (this.#stepsLeft === steps) {
      // Reading and refusing must not crowd out the work: the longer they took, the longer the slice.
      // While connections still wait in the kernel, a long slice would let them time out there unseen.
      const earnedMs = (this.#postponedTurns > maxPostponedTurns ? 0.25 : 4) * (nowMs - this.#yieldedMs)
      this.#endMs = nowMs + Math.max(this.#sliceMs, Math.min(maxSliceMs, earnedMs))
      this.#starts = 0
      this.#growsUntilMs = nowMs + (this.#endMs - nowMs) / 3
    } else if (nowMs < this.#growsUntilMs)
      this.#startsPerStep = Math.min(maxStartsPerStep, 2 * this.#startsPerStep)
    try {
      let left = this.#sliceMs === Infinity ? Infinity : this.#startsPerStep
      for (; left > 0 && nowMs < this.#endMs && this.#work.canStart(); left--) {
        this.#starts++
        this.#work.startNext(nowMs)
        nowMs = clock.monotonicMs()
      }
    } finally {
      if (--this.#stepsLeft === 0) {
        // The next slice begins with a quarter of this one's starts in each step.
        this.#startsPerStep = Math.min(maxStartsPerStep, 1 + Math.floor(this.#starts / 4))
        if (this.#work.canStart() || (this.#starts > 0 && nowMs >= this.#endMs)) this.#schedule()
      }
    }
  }
}
