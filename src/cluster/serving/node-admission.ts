import { AdmissionQueue } from '../../core/admission/admission-queue.ts'
import type { Timer, World } from '../../core/contracts/world.ts'

/** The delay of the timer that measures the event loop. The later it fires, the longer the turn was. */
const tickMs = 10
/** The longest acceptable event loop turn. Heartbeats and lease renewals wait for a few turns, so it must be short. */
const maxTurnMs = 40
const minWindow = 8
/** Measuring goes on for this many ticks after a burst, since a batch's cost may come long after its start. */
const watchedTicks = 10
/** After this many short turns in a row, the limit on requests in flight is lifted. */
const calmTicks = 100

/**
 * A node's load shedding: the queue that all client requests pass. Reads that are answered at once get half a turn of
 * the event loop. Other requests cost most after their quorum has answered, so a window limits how many are in
 * flight. Only a slow event loop narrows it, since requests that wait for a disk or a quorum must not hold up others.
 */
export class NodeAdmission {
  readonly world: World
  readonly queue: AdmissionQueue
  #timer: Timer | undefined
  #answersThisTick = 0
  #peakInFlight = 0
  #calmTickCount = 0
  #ticksToWatch = 0

  constructor(world: World) {
    this.world = world
    this.queue = new AdmissionQueue(world, { place: 'node', isOrdered: true, sliceMs: maxTurnMs / 2 })
  }

  started(): void {
    this.#peakInFlight = Math.max(this.#peakInFlight, this.queue.running)
    if (this.queue.running < minWindow) return
    this.#ticksToWatch = watchedTicks
    this.#measureTurn()
  }

  answered(): void {
    this.#answersThisTick++
    this.queue.leave()
  }

  close(): void {
    this.#timer?.cancel()
  }

  #measureTurn(): void {
    if (this.#timer !== undefined) return
    const { clock, timers } = this.world
    const sinceMs = clock.monotonicMs()
    this.#answersThisTick = 0
    this.#timer = timers.after(tickMs, () => this.#adjust(clock.monotonicMs() - sinceMs))
  }

  /** After a long turn, narrows the window by the requests that did not fit. After a short one, widens it. */
  #adjust(tookMs: number): void {
    const { queue } = this
    if (tookMs > maxTurnMs && this.#answersThisTick >= minWindow) {
      const window = Math.min(queue.concurrency, this.#peakInFlight)
      const excess = Math.min(window, this.#answersThisTick) * (1 - maxTurnMs / tookMs)
      queue.concurrency = Math.max(minWindow, window - excess)
      this.#calmTickCount = 0
    } else if (++this.#calmTickCount >= calmTicks) queue.concurrency = Infinity
    // The window grows faster the longer the turns have been short, and the more requests were answered.
    else if (queue.waiting > 0) queue.concurrency += this.#calmTickCount + this.#answersThisTick / 4
    this.#peakInFlight = queue.running
    this.#timer = undefined
    if (queue.concurrency < Infinity || this.#ticksToWatch-- > 0) this.#measureTurn()
  }
}
