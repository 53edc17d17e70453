import type { KeyValue } from '../../../core/contracts/store.ts'
import type { Timer } from '../../../core/contracts/world.ts'

/** The rest of a page of one partition's timers, which were not due or found no room. They fire without another read. */
export class UpcomingTimers {
  /** A later key needs no notice, since a read follows these. */
  readonly lastKey: string
  /** Set while the first is not due. */
  alarm: Timer | undefined
  readonly #kvs: Map<string, KeyValue>

  constructor(kvs: readonly KeyValue[]) {
    this.lastKey = kvs.at(-1)?.key ?? ''
    this.#kvs = new Map(kvs.map((kv) => [kv.key, kv]))
  }

  get first(): KeyValue | undefined {
    return this.#kvs.values().next().value
  }

  delete(key: string): void {
    this.#kvs.delete(key)
  }
}
