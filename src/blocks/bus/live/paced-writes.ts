import { detached } from '../../../core/base/async-context.ts'
import { pause, settledWithin } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'

const maxWritesPerRound = 50
const minRoundMs = 25
const msPerWrite = 1
/** A write that hangs must not hold up the other streams. */
const maxWaitMs = 500

// Limits a process's live streams to 1,000 writes a second, and to half of the store's time. Streams take turns, so
// more streams mean larger batches instead of more writes.
export class PacedWrites {
  readonly #world: World
  readonly #waiting: (() => Promise<void>)[] = []
  #isRunning = false

  constructor(world: World) {
    this.#world = world
  }

  run(write: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push(() => write().then(resolve, reject))
      if (!this.#isRunning) void detached(() => this.#rounds())
    })
  }

  async #rounds(): Promise<void> {
    const { clock } = this.#world
    this.#isRunning = true
    // Chunks that are written in one go share the first write.
    await Promise.resolve()
    while (this.#waiting.length > 0) {
      const startMs = clock.monotonicMs()
      const round = this.#waiting.splice(0, maxWritesPerRound).map((write) => write())
      await settledWithin(this.#world, Promise.all(round), maxWaitMs)
      const tookMs = Math.min(maxWaitMs, clock.monotonicMs() - startMs)
      const roundMs = Math.max(minRoundMs, round.length * msPerWrite, 2 * tookMs)
      await pause(this.#world, roundMs - tookMs, undefined, true)
    }
    this.#isRunning = false
  }
}
