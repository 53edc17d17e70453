import type { Random } from '../../core/contracts/world.ts'
import type { MemberId } from './types.ts'

/**
 * Picks the next member to probe (SWIM, section 4.3). It cycles through a list that is reshuffled after each round,
 * and inserts new members at random. So two probes of one member are at most `2n - 1` periods apart.
 */
export class ProbeOrder {
  readonly #random: Random
  #order: MemberId[] = []
  readonly #position = new Map<MemberId, number>()
  #next = 0

  constructor(random: Random) {
    this.#random = random
  }

  get size(): number {
    return this.#order.length
  }

  add(id: MemberId): void {
    if (this.#position.has(id)) return
    // The displaced member moves to the end, so it is still probed in this round, perhaps twice.
    const index = this.#random.integer(0, this.#order.length)
    const moved = this.#order[index]
    this.#put(this.#order.length, moved ?? id)
    if (moved !== undefined) this.#put(index, id)
  }

  remove(id: MemberId): void {
    const index = this.#position.get(id)
    if (index === undefined) return
    this.#position.delete(id)
    // Members that were probed in this round stay before `#next`, and the others from there on.
    let hole = index
    if (index < this.#next) {
      this.#next--
      hole = this.#moveInto(hole, this.#next)
    }
    this.#moveInto(hole, this.#order.length - 1)
    this.#order.pop()
  }

  next(): MemberId | undefined {
    if (this.#order.length === 0) return undefined
    if (this.#next >= this.#order.length) this.#shuffle()
    return this.#order[this.#next++]
  }

  /** Picks up to `count` distinct random members that satisfy `isSuitable`. */
  some(count: number, isSuitable: (id: MemberId) => boolean): MemberId[] {
    const size = this.#order.length
    const picked: MemberId[] = []
    const start = size === 0 ? 0 : this.#random.integer(0, size - 1)
    // In a large group, a few random draws suffice. The scan below covers small groups and bad luck.
    for (let i = 0; i < 3 * count && size > 4 * count && picked.length < count; i++) {
      const id = this.#order[this.#random.integer(0, size - 1)] as MemberId
      if (!picked.includes(id) && isSuitable(id)) picked.push(id)
    }
    for (let i = 0; i < size && picked.length < count; i++) {
      const id = this.#order[(start + i) % size] as MemberId
      if (!picked.includes(id) && isSuitable(id)) picked.push(id)
    }
    return picked
  }

  #moveInto(hole: number, from: number): number {
    if (from !== hole) this.#put(hole, this.#order[from] as MemberId)
    return from
  }

  #put(index: number, id: MemberId): void {
    this.#order[index] = id
    this.#position.set(id, index)
  }

  #shuffle(): void {
    this.#next = 0
    for (let last = this.#order.length - 1; last > 0; last--) {
      const other = this.#random.integer(0, last)
      const moved = this.#order[last] as MemberId
      this.#put(last, this.#order[other] as MemberId)
      this.#put(other, moved)
    }
  }
}
