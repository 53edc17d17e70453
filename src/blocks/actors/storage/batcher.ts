// Batches actors' reads or writes for the store. Without load, an item leaves at the end of the event loop's turn.
// Under load, batches wait ("linger") for a regular beat, so they grow and become fewer.
// Callers that each wait for their last answer look like load, but lingering only slows them down. They are
// recognised by arriving early in each linger.
import { detached } from '../../../core/base/async-context.ts'
import { Batcher as SharedBatcher } from '../../../core/base/batcher.ts'
import { untilBeatMs } from '../../../core/contracts/beat.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

export interface BatcherOptions<Item> {
  readonly world: Pick<World, 'clock' | 'timers'>
  readonly lanes?: number
  /** With this many items a batch starts at once, beside those in flight. */
  readonly fullCount: number
  /** Under load, batches start this far apart. `undefined` adapts to the time that a batch takes. */
  readonly lingerMs: number | undefined
  /** While the leader is under load, this batcher's batches leave with the leader's, and share their packets. */
  leader?(): Beat | undefined
  /** How many of the first items fit into one batch: at least one. */
  fit(items: readonly Item[]): number
  /** Never rejects. A lane has one batch at a time. */
  run(items: Item[], lane: number): Promise<void>
}

export type Beat = Pick<Batcher<never>, 'isLoaded' | 'lead'>

export const laneCount = 4
/** Fewer items than this in one round trip do not count as load. */
const minLoadCount = 3
/** A miss is a linger with few late arrivals. After this many, lingering rests, twice as long for each further miss. */
const maxMisses = 3
const restMs = { min: 200, max: 1_600 }
/** Each linger that shows load extends the beat by this many periods, so that a few thin batches do not end it. */
const credit = { periods: 3, maxMs: 300 }
/** How far a timer may miss its beat. */
const slackMs = 1.5
/** One period divides the other, so hosts that choose differently still share the store's syncs. */
export const beatsMs = { short: 10, long: 20 }
/** Batches that take longer than this get the long beat. */
const slowRunMs = 2.5
/** `#runMs` is a moving average over about this many batches. */
const runSmoothing = 16

export class Batcher<Item> {
  readonly #options: BatcherOptions<Item>
  readonly #items: SharedBatcher<Item>
  #linger: Timer | undefined
  /** How many items arrived in the second half of the linger. */
  #lateCount = 0
  #halfwayMs = 0
  #loadedUntilMs = 0
  /** The moving average of a batch's duration. */
  #runMs = 0
  #misses = 0
  #restUntilMs = 0
  #isFollowing = false
  #releaseFollower: (() => void) | undefined
  #followerCount = 0
  #wasEmpty = false

  constructor(options: BatcherOptions<Item>) {
    this.#options = options
    this.#items = new SharedBatcher({
      lanes: options.lanes ?? laneCount,
      maxCount: (items) => options.fit(items),
      // A batch serves many calls, and belongs to none.
      defer: (start) => detached(() => options.world.timers.immediate(start)),
      isHeld: (inFlight) =>
        this.#items.length < options.fullCount &&
        (inFlight > 0 || this.#isFollowing || this.#linger !== undefined),
      run: (items, lane) => this.#run(items, lane),
    })
  }

  /** True while independent callers keep the batcher busy, so that another batch will follow soon. */
  get isLoaded(): boolean {
    return this.#options.world.clock.monotonicMs() < this.#loadedUntilMs
  }

  /** A following batcher calls this for each item. `release` runs at the next beat, even if a batch overruns it. */
  lead(release: () => void): void {
    this.#followerCount++
    this.#noteArrival()
    if (this.#releaseFollower !== undefined) return
    const { clock, timers } = this.#options.world
    const delayMs = untilBeatMs(clock, this.#periodMs) + slackMs
    const timer = detached(() => timers.after(delayMs, () => this.#releaseFollower?.()))
    this.#releaseFollower = () => {
      this.#releaseFollower = undefined
      this.#followerCount = 0
      timer.cancel()
      release()
    }
  }

  add(item: Item): void {
    this.#follow()
    this.#items.add(item)
    this.#noteArrival()
  }

  clear(): void {
    this.#items.clear()
    this.#linger?.cancel()
    this.#loadedUntilMs = 0
    this.#releaseFollower?.()
  }

  get #periodMs(): number {
    return this.#options.lingerMs ?? (this.#runMs > slowRunMs ? beatsMs.long : beatsMs.short)
  }

  #noteArrival(): void {
    if (this.#linger !== undefined && this.#options.world.clock.monotonicMs() > this.#halfwayMs)
      this.#lateCount++
  }

  #follow(): void {
    const leader = this.#options.leader?.()
    if (leader?.isLoaded !== true) return
    // Items that a beat has released must not wait for another.
    this.#isFollowing ||= this.#items.length === 0
    leader.lead(() => {
      this.#isFollowing = false
      this.#items.schedule()
    })
  }

  /** The time until the next beat. Under load it skips a beat that is imminent, since a timer may fire early. */
  #untilNextBeatMs(): number {
    const ms = untilBeatMs(this.#options.world.clock, this.#periodMs)
    return ms < slackMs && this.isLoaded ? ms + this.#periodMs : ms
  }

  async #run(items: Item[], lane: number): Promise<void> {
    const { clock } = this.#options.world
    const startMs = clock.monotonicMs()
    const beatMs = startMs + this.#untilNextBeatMs()
    this.#linger?.cancel()
    this.#linger = undefined
    await this.#options.run(items, lane)
    const tookMs = Math.min(beatsMs.long, clock.monotonicMs() - startMs)
    this.#runMs += (tookMs - this.#runMs) / runSmoothing
    if (this.#options.leader?.()?.isLoaded === true) return
    if (this.isLoaded || this.#items.length + items.length >= minLoadCount) this.#lingerUntil(beatMs)
  }

  #lingerUntil(endMs: number): void {
    const { clock, timers } = this.#options.world
    const nowMs = clock.monotonicMs()
    if (clock.isFake) return
    if (endMs - nowMs < 1 || nowMs < this.#restUntilMs || this.#linger !== undefined) return
    this.#halfwayMs = (nowMs + endMs) / 2
    this.#lateCount = 0
    this.#linger = timers.after(endMs - nowMs, () => {
      this.#linger = undefined
      this.#evaluateLinger(endMs)
      this.#releaseFollower?.()
      if (this.#items.length > 0) this.#items.schedule()
      else if (this.isLoaded) this.#lingerUntil(clock.monotonicMs() + this.#untilNextBeatMs())
    })
  }

  /** Extends the time under load if the linger paid off. After several that did not, lingering rests. */
  #evaluateLinger(endMs: number): void {
    // The maximum, not the sum, because one call can be an item of both batchers.
    const length = Math.max(this.#items.length, this.#followerCount)
    if (length === 0 && this.#wasEmpty) this.#loadedUntilMs = 0
    this.#wasEmpty = length === 0
    // Lingering paid off if more than an eighth of the batch arrived in its second half.
    if (this.#lateCount > length / 8) {
      this.#misses = 0
      if (length < minLoadCount) return
      const earnedMs = credit.periods * this.#periodMs
      const savedMs = Math.min(credit.maxMs, Math.max(0, this.#loadedUntilMs - endMs))
      this.#loadedUntilMs = endMs + savedMs + earnedMs - slackMs
    } else if (this.isLoaded) this.#misses = Math.min(maxMisses - 1, this.#misses + 1)
    else if (++this.#misses >= maxMisses)
      this.#restUntilMs = endMs + Math.min(restMs.max, restMs.min * 2 ** (this.#misses - maxMisses))
  }
}
