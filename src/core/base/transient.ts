// Collections for work in flight, whose entries come and go all the time.
//
// A `Map` or `Set` does that badly in V8: after some deletions it moves to a new table, to which the old one points.
// Once such a table is in the old generation, it keeps all later tables and their entries alive until a full
// collection. These classes break that chain by moving to a new `Map`.

/** The deletions between two moves: `min`, plus `perEntry` for each entry that a move must copy. */
const deletions = { min: 64, perEntry: 4 }

/** A map in insertion order. A loop skips the entries that are deleted or added while it runs. */
export class TransientMap<Key, Value> {
  /** Absent while it is empty. */
  #map: Map<Key, Value> | undefined
  #deletions = 0

  get size(): number {
    return this.#map?.size ?? 0
  }

  has(key: Key): boolean {
    return this.#map?.has(key) === true
  }

  get(key: Key): Value | undefined {
    return this.#map?.get(key)
  }

  set(key: Key, value: Value): void {
    this.#map ??= new Map()
    this.#map.set(key, value)
  }

  delete(key: Key): boolean {
    const map = this.#map
    if (map?.delete(key) !== true) return false
    if (map.size === 0) this.clear()
    else if (++this.#deletions >= deletions.min + deletions.perEntry * map.size) {
      this.#map = new Map(map)
      this.#deletions = 0
    }
    return true
  }

  clear(): void {
    this.#map = undefined
    this.#deletions = 0
  }

  *keys(): Generator<Key> {
    for (const key of [...(this.#map?.keys() ?? [])]) if (this.has(key)) yield key
  }

  *entries(): Generator<[Key, Value]> {
    for (const key of this.keys()) yield [key, this.get(key) as Value]
  }
}

/** The same, for a set. */
export class TransientSet<Item> extends TransientMap<Item, true> {
  add(item: Item): void {
    this.set(item, true)
  }

  [Symbol.iterator](): Iterator<Item> {
    return this.keys()
  }
}
