import { AdmissionQueue } from '../../core/admission/admission-queue.ts'
import type { Timer, World } from '../../core/contracts/world.ts'

const tickMs = 10
/** A turn of the loop may take this long. Heartbeats and lease renewals wait for a few turns. */
const turnMs = 40
const minWindow = 8
/** After so many short turns in a row the window is lifted. */
const calmTicks = 100

/**
 * The queue of a node's client requests. Time slices bound the reads that are answered at once. Other requests cost most after
 * their quorum has answered, so a window bounds those in flight. Only the loop's delay narrows it: requests that
 * wait for a disk, a far region or a lost quorum must not hold up the others.
 */
export class NodeAdmission {
  readonly world: World
  readonly queue: AdmissionQueue
  #timer: Timer | undefined
  #answers = 0
  #peak = 0
  #calm = 0
  /** Ticks to go on watching: the cost of a batch may come long after its start. */
  #fresh = 0

  constructor(world: World) {
    this.world = world
    this.queue = new AdmissionQueue(world, { place: 'node', isOrdered: true, sliceMs: turnMs / 2 })
  }

  started(): void {
    this.#peak = Math.max(this.#peak, this.queue.running)
    if (this.queue.running < minWindow) return
    this.#fresh = 10
    this.#watch()
  }

  answered(): void {
    this.#answers++
    this.queue.leave()
  }

  close(): void {
    this.#timer?.cancel()
  }

  #watch(): void {
    if (this.#timer !== undefined) return
    const { clock, timers } = this.world
    const sinceMs = clock.monotonicMs()
    this.#answers = 0
    this.#timer = timers.after(tickMs, () => this.#adjust(clock.monotonicMs() - sinceMs))
  }

  #adjust(tookMs: number): void {
    const { queue } = this
    if (tookMs > turnMs && this.#answers >= minWindow) {
      const window = Math.min(queue.concurrency, this.#peak)
      queue.concurrency = Math.max(
        minWindow,
        window - Math.min(window, this.#answers) * (1 - turnMs / tookMs),
      )
      this.#calm = 0
    } else if (++this.#calm >= calmTicks) queue.concurrency = Infinity
    else if (queue.waiting > 0) queue.concurrency += this.#calm + this.#answers / 4
    this.#peak = queue.running
    this.#timer = undefined
    if (queue.concurrency < Infinity || this.#fresh-- > 0) this.#watch()
  }
}
