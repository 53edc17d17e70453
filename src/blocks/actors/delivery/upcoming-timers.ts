import type { KeyValue } from '../../../core/contracts/store.ts'
import type { Timer } from '../../../core/contracts/world.ts'

/** One partition's timers that were read but could not fire yet. They fire later without another read. */
export class UpcomingTimers {
  /** A new timer with a later key can be ignored, since the store is read again after these have fired. */
  readonly lastKey: string
  /** Set while the first timer is not due. */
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
