import { detached } from '../../../core/base/async-context.ts'
import { Batcher as SharedBatcher } from '../../../core/base/batcher.ts'
import { untilBeatMs } from '../../../core/contracts/beat.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

export interface BatcherOptions<Item> {
  readonly world: Pick<World, 'clock' | 'timers'>
  /** With so many items a batch starts at once, beside those under way. */
  readonly fullCount: number
  /** Under load, batches start this far apart. */
  readonly lingerMs: number
  /** How many of the first items fit into one batch: at least one. */
  fit(items: readonly Item[]): number
  /** Never rejects. A lane has one batch at a time. */
  run(items: Item[], lane: number): Promise<void>
}

export const laneCount = 4
/** Fewer items than this in one round trip are no load. */
const loadCountMin = 3
/** After so many lingers in a row that gathered nothing late, there is none for a while. */
const missesMax = 3
const restMs = 200

/**
 * Gathers work for the store. Without load an item leaves at the end of the turn; under load, batches grow and become fewer.
 *
 * Callers that each wait for their last answer look like load, but lingering only slows them down. They show by arriving early in each linger.
 */
export class Batcher<Item> {
  readonly #options: BatcherOptions<Item>
  readonly #items: SharedBatcher<Item>
  #linger: Timer | undefined
  #addedMs = 0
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

  add(item: Item): void {
    this.#items.add(item)
    if (this.#linger !== undefined) this.#addedMs = this.#options.world.clock.monotonicMs()
  }

  clear(): void {
    this.#items.clear()
    this.#linger?.cancel()
  }

  async #run(items: Item[], lane: number): Promise<void> {
    const { world, lingerMs } = this.#options
    const beatMs = world.clock.monotonicMs() + untilBeatMs(world.clock, lingerMs)
    this.#linger?.cancel()
    this.#linger = undefined
    await this.#options.run(items, lane)
    if (this.#items.length + items.length >= loadCountMin) this.#lingerUntil(beatMs)
  }

  #lingerUntil(endMs: number): void {
    const { clock, timers } = this.#options.world
    const nowMs = clock.monotonicMs()
    if (endMs - nowMs < 1 || nowMs < this.#restUntilMs) return
    this.#linger ??= timers.after(endMs - nowMs, () => {
      this.#linger = undefined
      this.#misses = this.#addedMs > (nowMs + endMs) / 2 ? 0 : this.#misses + 1
      if (this.#misses >= missesMax) this.#restUntilMs = endMs + restMs
      this.#items.schedule()
    })
  }
}
