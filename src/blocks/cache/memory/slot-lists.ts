import { slotsAtFirst, withRoom } from './slot-numbers.ts'

/** Doubly linked lists of a cache's slots, at 8 bytes a slot. Each is a ring through a head slot, so it has no ends. */
export class SlotLists {
  #next: Uint32Array
  #previous: Uint32Array

  /** The slots below `heads` each become the head of an empty list. */
  constructor(heads: number) {
    this.#next = new Uint32Array(slotsAtFirst)
    for (let head = 0; head < heads; head++) this.#next[head] = head
    this.#previous = this.#next.slice()
  }

  /** The most recently added slot, or `head` if the list is empty. */
  first(head: number): number {
    return this.#next[head] as number
  }

  /** The slot that has been in the list longest, or `head` if it is empty. */
  last(head: number): number {
    return this.#previous[head] as number
  }

  putFirst(head: number, slot: number): void {
    if (slot >= this.#next.length) {
      this.#next = withRoom(this.#next, slot)
      this.#previous = withRoom(this.#previous, slot)
    }
    const next = this.#next[head] as number
    this.#next[slot] = next
    this.#previous[slot] = head
    this.#previous[next] = slot
    this.#next[head] = slot
  }

  takeOut(slot: number): void {
    const next = this.#next[slot] as number
    const previous = this.#previous[slot] as number
    this.#next[previous] = next
    this.#previous[next] = previous
  }
}
