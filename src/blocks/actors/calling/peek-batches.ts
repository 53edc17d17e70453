import { detached } from '../../../core/base/async-context.ts'
import { TransientMap } from '../../../core/base/transient.ts'
import { untilBeatMs } from '../../../core/contracts/beat.ts'
import type { World } from '../../../core/contracts/world.ts'

interface Batch<Read> {
  readonly reads: Read[]
  readonly done: Promise<void>
}

/** Merges concurrent peeks (reads that bypass the host), since a request to the store costs far more than a key. */
export class PeekBatches<Read> {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #maxReads: number
  readonly #open = new TransientMap<string, Batch<Read>>()
  #sentMs = -Infinity

  constructor(world: Pick<World, 'clock' | 'timers'>, maxReads: number) {
    this.#world = world
    this.#maxReads = maxReads
  }

  /** Adds reads to the open batch of this `kind`, which starts later. Peeks of one kind share the first one's `run`. */
  add(
    kind: string,
    reads: readonly Read[],
    lingerMs: number,
    run: (reads: Read[]) => Promise<void>,
  ): Promise<void> {
    let batch = this.#open.get(kind)
    if (batch === undefined || batch.reads.length + reads.length > this.#maxReads) {
      const all: Read[] = []
      const done = detached(async () => {
        await this.#linger(lingerMs)
        if (this.#open.get(kind)?.reads === all) this.#open.delete(kind)
        this.#sentMs = this.#world.clock.monotonicMs()
        await run(all)
      })
      batch = { reads: all, done }
      this.#open.set(kind, batch)
    }
    for (const read of reads) batch.reads.push(read)
    return batch.done
  }

  #linger(lingerMs: number): Promise<void> {
    const { clock, timers } = this.#world
    return new Promise((resolve) => {
      if (clock.monotonicMs() - this.#sentMs >= lingerMs) timers.immediate(resolve)
      else timers.after(untilBeatMs(clock, lingerMs), resolve, true)
    })
  }
}
