import type { World } from '../../../core/contracts/world.ts'

const sliceMs = { min: 8, max: 200 }

// Splits the work of a handover across turns of the event loop. A slice lasts as long as the other work before it
// did. With fixed slices, a saturated host would hardly progress, while the waiting calls add to its load.
export class TimeSlices {
  readonly #world: Pick<World, 'clock' | 'timers'>
  #endMs: number
  #next: Promise<void> | undefined

  constructor(world: Pick<World, 'clock' | 'timers'>) {
    this.#world = world
    this.#endMs = world.clock.monotonicMs() + sliceMs.min
  }

  async forEach<Item>(items: readonly Item[], work: (item: Item) => void): Promise<void> {
    for (const item of items) {
      if (this.#world.clock.monotonicMs() >= this.#endMs) await (this.#next ??= this.#nextSlice())
      work(item)
    }
  }

  async #nextSlice(): Promise<void> {
    const { clock, timers } = this.#world
    const pausedMs = clock.monotonicMs()
    await new Promise<void>((resolve) => timers.immediate(resolve))
    const nowMs = clock.monotonicMs()
    this.#endMs = nowMs + Math.min(sliceMs.max, Math.max(sliceMs.min, nowMs - pausedMs))
    this.#next = undefined
  }
}
