import { SlotLists } from './slot-lists.ts'

/** Decides which entry goes when a cache is full. */
export interface EvictionOrder {
  added(slot: number, key: string): void
  used(slot: number): void
  /** Its weight is another by so much. */
  reweighed(slot: number, change: number): void
  removed(slot: number): void
  /** The slot of the entry to evict. There is at least one entry. */
  next(): number
}

/** The slots below it are no entry's: orders have the heads of their lists there. */
export const firstSlot = 3

const head = 0

/** The entry that came first goes first. */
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

/** The entry that was not used for the longest time goes first. */
export class LeastRecentlyUsed extends FirstInFirstOut {
  override used(slot: number): void {
    if (this.lists.first(head) === slot) return
    this.lists.takeOut(slot)
    this.lists.putFirst(head, slot)
  }
}
