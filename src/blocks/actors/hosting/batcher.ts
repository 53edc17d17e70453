import { detached } from '../../../core/base/async-context.ts'
import { Batcher as SharedBatcher } from '../../../core/base/batcher.ts'
import { untilBeatMs } from '../../../core/contracts/beat.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

export interface BatcherOptions<Item> {
  readonly world: Pick<World, 'clock' | 'timers'>
  /** With so many items a batch starts at once, beside those under way. */
  readonly fullCount: number
  /** Under load, batches start this far apart. `undefined` adapts to the time that a batch takes. */
  readonly lingerMs: number | undefined
  /** How many of the first items fit into one batch: at least one. */
  fit(items: readonly Item[]): number
  /** Never rejects. A lane has one batch at a time. */
  run(items: Item[], lane: number): Promise<void>
}

export const laneCount = 4
/** Fewer items than this in one round trip are no load. */
const loadCountMin = 3
/** After so many lingers in a row that gathered little late, there is none for a while. The rest doubles with each further miss. */
const missesMax = 3
const restMs = { min: 200, max: 1_600 }
/** One divides the other, so hosts that choose differently still share the store's syncs. */
export const beatsMs = { short: 10, long: 20 }
/** Slower batches get the long beat. */
const slowRunMs = 2.5

/**
 * Gathers work for the store. Without load an item leaves at the end of the turn; under load, batches grow and become fewer.
 *
 * Callers that each wait for their last answer look like load, but lingering only slows them down. They show by arriving early in each linger.
 */
export class Batcher<Item> {
  readonly #options: BatcherOptions<Item>
  readonly #items: SharedBatcher<Item>
  #linger: Timer | undefined
  /** Items that arrived in the second half of the linger. */
  #lateCount = 0
  #halfwayMs = 0
  #loadedUntilMs = 0
  /** A moving average. */
  #runMs = 0
  #misses = 0
  #restUntilMs = 0

  constructor(options: BatcherOptions<Item>) {
    this.#options = options
    this.#items = new SharedBatcher({
      lanes: laneCount,
      countMax: (items) => options.fit(items),
      // A batch serves many calls, and belongs to none.
      defer: (start) => detached(() => options.world.timers.immediate(start)),
      isHeld: (inFlight) =>
        this.#items.length < options.fullCount && (inFlight > 0 || this.#linger !== undefined),
      run: (items, lane) => this.#run(items, lane),
    })
  }

  /** Independent callers keep it busy, so another batch will follow soon. */
  get isLoaded(): boolean {
    return this.#options.world.clock.monotonicMs() < this.#loadedUntilMs
  }

  add(item: Item): void {
    this.#items.add(item)
    if (this.#linger !== undefined && this.#options.world.clock.monotonicMs() > this.#halfwayMs)
      this.#lateCount++
  }

  clear(): void {
    this.#items.clear()
    this.#linger?.cancel()
  }

  get #periodMs(): number {
    return this.#options.lingerMs ?? (this.#runMs > slowRunMs ? beatsMs.long : beatsMs.short)
  }

  async #run(items: Item[], lane: number): Promise<void> {
    const { clock } = this.#options.world
    const startMs = clock.monotonicMs()
    const beatMs = startMs + untilBeatMs(clock, this.#periodMs)
    this.#linger?.cancel()
    this.#linger = undefined
    await this.#options.run(items, lane)
    this.#runMs += (Math.min(beatsMs.long, clock.monotonicMs() - startMs) - this.#runMs) / 16
    if (this.#items.length + items.length >= loadCountMin) this.#lingerUntil(beatMs)
  }

  #lingerUntil(endMs: number): void {
    const { clock, timers } = this.#options.world
    const nowMs = clock.monotonicMs()
    if (endMs - nowMs < 1 || nowMs < this.#restUntilMs || this.#linger !== undefined) return
    this.#halfwayMs = (nowMs + endMs) / 2
    this.#lateCount = 0
    this.#linger = timers.after(endMs - nowMs, () => {
      this.#linger = undefined
      this.#misses = this.#lateCount > this.#items.length / 8 ? 0 : this.#misses + 1
      if (this.#misses === 0) this.#loadedUntilMs = endMs + restMs.min
      if (this.#misses >= missesMax)
        this.#restUntilMs = endMs + Math.min(restMs.max, restMs.min * 2 ** (this.#misses - missesMax))
      this.#items.schedule()
    })
  }
}
