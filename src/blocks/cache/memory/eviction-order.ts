import { SlotLists } from './slot-lists.ts'

/** Decides which entry a full memory cache evicts. An entry is known by its slot, an index into the cache's arrays. */
export interface EvictionOrder {
  added(slot: number, key: string): void
  used(slot: number): void
  /** The entry's weight has changed by `change`. */
  reweighed(slot: number, change: number): void
  removed(slot: number): void
  /** The slot of the entry to evict. There is at least one entry. */
  next(): number
}

/** Slots below this hold no entry. Eviction orders keep the heads of their lists there. */
export const firstSlot = 3

const head = 0

/** Evicts the oldest entry. */
export class FirstInFirstOut implements EvictionOrder {
  protected readonly lists = new SlotLists(1)

  added(slot: number): void {
    this.lists.putFirst(head, slot)
  }

  used(_slot: number): void {}

  reweighed(): void {}

  removed(slot: number): void {
    this.lists.takeOut(slot)
  }

  next(): number {
    return this.lists.last(head)
  }
}

/** Evicts the entry that has gone unused for the longest time. */
export class LeastRecentlyUsed extends FirstInFirstOut {
  override used(slot: number): void {
    if (this.lists.first(head) === slot) return
    this.lists.takeOut(slot)
    this.lists.putFirst(head, slot)
  }
}
