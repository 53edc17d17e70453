import { untraced } from '../../contracts/tracing.ts'
import type { Timer, World } from '../../contracts/world.ts'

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
const loadCountMin = 4

/** Gathers work for the store. Without load an item leaves at the end of the turn; under load, batches grow and become fewer. */
export class Batcher<Item> {
  readonly #options: BatcherOptions<Item>
  readonly #items: Item[] = []
  readonly #freeLanes = Array.from({ length: laneCount }, (_, index) => laneCount - 1 - index)
  #linger: Timer | undefined
  #isDue = false

  constructor(options: BatcherOptions<Item>) {
    this.#options = options
  }

  add(item: Item): void {
    this.#items.push(item)
    this.#startSoon()
  }

  clear(): void {
    this.#items.length = 0
    this.#linger?.cancel()
  }

  get #mayStart(): boolean {
    if (this.#items.length >= this.#options.fullCount) return this.#freeLanes.length > 0
    return this.#items.length > 0 && this.#freeLanes.length === laneCount && this.#linger === undefined
  }

  #startSoon(): void {
    if (this.#isDue || !this.#mayStart) return
    this.#isDue = true
    // A batch serves many calls, and belongs to the trace of none.
    untraced(() =>
      this.#options.world.timers.immediate(() => {
        this.#isDue = false
        while (this.#mayStart) void this.#run()
      }),
    )
  }

  async #run(): Promise<void> {
    const { world, lingerMs } = this.#options
    const lane = this.#freeLanes.pop() as number
    const items = this.#items.splice(0, this.#options.fit(this.#items))
    const startMs = world.clock.monotonicMs()
    this.#linger?.cancel()
    this.#linger = undefined
    await this.#options.run(items, lane)
    this.#freeLanes.push(lane)
    // Callers that each wait for their last answer were all in this batch. Lingering would gather nothing more from them.
    const isLoaded = this.#items.length > 0 && this.#items.length + items.length >= loadCountMin
    const leftMs = startMs + lingerMs - world.clock.monotonicMs()
    if (isLoaded && leftMs >= 1) {
      this.#linger ??= world.timers.after(leftMs, () => {
        this.#linger = undefined
        this.#startSoon()
      })
    }
    this.#startSoon()
  }
}
