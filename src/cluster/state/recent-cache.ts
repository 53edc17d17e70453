/** A cache with a byte limit and two generations. It drops the older one whole, so most hits need no bookkeeping. */
export class RecentCache<Key, Value> {
  readonly #halfBytes: number
  readonly #bytesOf: (value: Value) => number
  #newer = new Map<Key, Value>()
  #older = new Map<Key, Value>()
  #bytes = 0

  constructor(maxBytes: number, bytesOf: (value: Value) => number) {
    this.#halfBytes = maxBytes / 2
    this.#bytesOf = bytesOf
  }

  get(key: Key): Value | undefined {
    const newer = this.#newer.get(key)
    if (newer !== undefined) return newer
    const older = this.#older.get(key)
    if (older !== undefined) this.add(key, older)
    return older
  }

  add(key: Key, value: Value): void {
    if (this.#bytes >= this.#halfBytes) {
      this.#older = this.#newer
      this.#newer = new Map()
      this.#bytes = 0
    }
    this.#newer.set(key, value)
    this.#bytes += this.#bytesOf(value)
  }
}
