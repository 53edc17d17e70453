const minCapacity = 64

/**
 * Stores values under ids that it assigns: each is larger than the last, and none is reused. It suits entries that
 * come and go all the time, which a `Map` handles badly in V8. `transient.ts` explains why.
 */
export class SlotTable<T> {
  /** A value is in the slot `id & mask`. An id whose slot is taken is skipped. */
  #values: (T | undefined)[] = Array.from({ length: minCapacity })
  #ids = new Float64Array(minCapacity)
  #next = 1
  #size = 0

  get size(): number {
    return this.#size
  }

  /** Stores the value, and returns its id, which is greater than 0. */
  add(value: T): number {
    if (this.#size * 2 >= this.#values.length) this.#grow()
    const mask = this.#values.length - 1
    while (this.#values[this.#next & mask] !== undefined) this.#next++
    const id = this.#next++
    this.#values[id & mask] = value
    this.#ids[id & mask] = id
    this.#size++
    return id
  }

  /** Returns a fresh id without storing anything. */
  skip(): number {
    return this.#next++
  }

  get(id: number): T | undefined {
    const slot = id & (this.#values.length - 1)
    return this.#ids[slot] === id ? this.#values[slot] : undefined
  }

  /** Removes and returns the value with this id. */
  take(id: number): T | undefined {
    const slot = id & (this.#values.length - 1)
    if (this.#ids[slot] !== id) return undefined
    const value = this.#values[slot]
    if (value === undefined) return undefined
    this.#values[slot] = undefined
    this.#size--
    return value
  }

  /** In the order in which they were added. */
  values(): T[] {
    return this.#entries()
      .toSorted(([a], [b]) => a - b)
      .map(([, value]) => value)
  }

  /** As {@link values}, without the cost of sorting. */
  unordered(): T[] {
    return this.#values.filter((value) => value !== undefined)
  }

  /** Removes and returns all values, in the order in which they were added. */
  takeAll(): T[] {
    const kept = this.values()
    this.#values = Array.from({ length: minCapacity })
    this.#ids = new Float64Array(minCapacity)
    this.#size = 0
    return kept
  }

  #entries(): [number, T][] {
    return this.#values.flatMap((value, slot) =>
      value === undefined ? [] : [[this.#ids[slot] as number, value] as [number, T]],
    )
  }

  /** Doubles the table. Ids that had distinct slots still have. */
  #grow(): void {
    const kept = this.#entries()
    const capacity = this.#values.length * 2
    this.#values = Array.from({ length: capacity })
    this.#ids = new Float64Array(capacity)
    for (const [id, value] of kept) {
      this.#values[id & (capacity - 1)] = value
      this.#ids[id & (capacity - 1)] = id
    }
  }
}
