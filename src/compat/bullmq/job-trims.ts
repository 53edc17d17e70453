import type { Store } from '../../core/contracts/store.ts'
import type { Clock } from '../../core/contracts/world.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import { BullKeys, lastPart } from './bull-keys.ts'
import type { JobFinder } from './job-finder.ts'
import type { Kept } from './job-options.ts'
import type { JobWriter } from './job-writer.ts'

export interface TrimParts {
  readonly store: Store
  readonly clock: Clock
  readonly queue: string
  readonly finder: JobFinder
  readonly writer: JobWriter
}

/** Each takes five writes of a transaction. */
const batchMax = 25

/** Deletes ended jobs that are too many or too old. Of calls that come while one is at work the last is done after it. */
export class JobTrims {
  readonly #parts: TrimParts
  readonly #keys: BullKeys
  readonly #running = new Map<string, { next: Kept | undefined; readonly done: Promise<void> }>()

  constructor(parts: TrimParts) {
    this.#parts = parts
    this.#keys = new BullKeys(parts.queue)
  }

  async completed(kept: Kept): Promise<void> {
    await this.#once('completed', kept, (each) => this.#trimCompleted(each))
  }

  async failed(kept: Kept): Promise<void> {
    await this.#once('failed', kept, (each) => this.#trimFailed(each))
  }

  async #once(kind: string, kept: Kept, trim: (kept: Kept) => Promise<void>): Promise<void> {
    if (kept.count === Infinity && kept.ageMs === Infinity) return
    const running = this.#running.get(kind)
    if (running !== undefined) {
      running.next = kept
      return await running.done
    }
    const run = async (): Promise<void> => {
      for (let next: Kept | undefined = kept; next !== undefined; ) {
        await trim(next)
        const own = this.#running.get(kind)
        next = own?.next
        if (own !== undefined) own.next = undefined
      }
    }
    const done = run().finally(() => this.#running.delete(kind))
    this.#running.set(kind, { next: undefined, done })
    await done
  }

  async #trimCompleted({ count, ageMs }: Kept): Promise<void> {
    const { store, clock, writer } = this.#parts
    const range = this.#keys.range('order')
    const all = count === Infinity ? 0 : (await store.range({ ...range, countOnly: true })).count
    const oldestKept = ageMs === Infinity ? '' : this.#keys.order(Math.floor(clock.wallMs() - ageMs), '')
    for (let surplus = all - count; ; ) {
      const { kvs } = await store.range({ ...range, keysOnly: true, limit: batchMax })
      const old = kvs.filter(({ key }, i) => i < surplus || key < oldestKept)
      if (old.length === 0) return
      surplus -= old.length
      await store.txn({
        then: old.flatMap(({ key }) => [
          { op: 'delete', key },
          { op: 'delete', key: this.#keys.of('ended', lastPart(key)) },
          ...writer.belongingsRemoval(nameOfSegment(lastPart(key))),
        ]),
      })
    }
  }

  async #trimFailed({ count, ageMs }: Kept): Promise<void> {
    const { clock, finder, writer } = this.#parts
    const newest = (await finder.failed()).toSorted((a, b) => b.order - a.order || b.revision - a.revision)
    const oldestKept = clock.wallMs() - ageMs
    for (const [i, { id, state, order }] of newest.entries())
      if (i >= count || order < oldestKept) await writer.remove({ id: nameOfSegment(id), state })
  }
}
