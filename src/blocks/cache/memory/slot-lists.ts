import { slotsAtFirst, withRoom } from './slot-numbers.ts'

/** Doubly linked lists of slots: 8 bytes a slot. Each list is a ring through a slot of its own, its head, so its ends need no care. */
export class SlotLists {
  #next: Uint32Array
  #previous: Uint32Array

  /** The slots below `heads` are the heads of as many empty lists. */
  constructor(heads: number) {
    this.#next = new Uint32Array(slotsAtFirst)
    for (let head = 0; head < heads; head++) this.#next[head] = head
    this.#previous = this.#next.slice()
  }

  /** The slot put in last; `head` when the list is empty. */
  first(head: number): number {
    return this.#next[head] as number
  }

  /** The slot that is longest in the list; `head` when it is empty. */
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
