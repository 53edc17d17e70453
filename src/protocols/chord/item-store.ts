import { belongsTo } from './identifiers.ts'
import type { ChordId, ChordItem, ChordVersion } from './types.ts'

interface StoredItem {
  item: ChordItem
  touchedMs: number
}

/** Whether `a` is later than `b`. The order is total, because no writer uses a counter twice. */
export function isLater(a: ChordVersion, b: ChordVersion): boolean {
  return a.counter > b.counter || (a.counter === b.counter && a.writer > b.writer)
}

/** A Chord node's in-memory items: those that it owns, and its replicas of other nodes' items. */
export class ItemStore {
  readonly #items = new Map<string, StoredItem>()
  readonly #maxItems: number

  constructor(maxItems: number) {
    this.#maxItems = maxItems
  }

  get size(): number {
    return this.#items.size
  }

  get(key: string): ChordItem | undefined {
    return this.#items.get(key)?.item
  }

  /** Stores an item, unless a later version is here. Returns false if the store is full. */
  take(item: ChordItem, nowMs: number): boolean {
    const stored = this.#items.get(item.key)
    if (stored === undefined) {
      if (this.#items.size >= this.#maxItems) return false
      this.#items.set(item.key, { item, touchedMs: nowMs })
      return true
    }
    stored.touchedMs = nowMs
    if (isLater(item.version, stored.item.version)) stored.item = item
    return true
  }

  /** The items in (from, to], or all items if the node has no predecessor. */
  within(from: ChordId | undefined, to: ChordId): ChordItem[] {
    const items = [...this.#items.values()].map(({ item }) => item)
    return from === undefined ? items : items.filter(({ id }) => belongsTo(from, id, to))
  }

  /** Up to `count` replicas outside (from, to] that no owner has refreshed since `sinceMs`. */
  untouched(from: ChordId, to: ChordId, sinceMs: number, count: number): ChordItem[] {
    const stale: ChordItem[] = []
    for (const { item, touchedMs } of this.#items.values()) {
      if (stale.length === count) break
      if (touchedMs < sinceMs && !belongsTo(from, item.id, to)) stale.push(item)
    }
    return stale
  }

  /** Deletes the item, unless a later version has arrived meanwhile. */
  drop(item: ChordItem): void {
    const stored = this.get(item.key)
    if (stored !== undefined && !isLater(stored.version, item.version)) this.#items.delete(item.key)
  }
}
