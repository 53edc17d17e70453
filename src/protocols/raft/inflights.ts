import { assert } from '../../core/base/assert.ts'

/** A Raft leader's window of unacknowledged appends to one follower: a ring buffer, bounded by count and bytes. */
export class Inflights {
  readonly #maxBytes: number
  readonly #lastIndexes: Float64Array
  readonly #sizes: Float64Array
  #start = 0
  #count = 0
  #bytes = 0

  constructor(maxMessages: number, maxBytes: number) {
    this.#maxBytes = maxBytes
    this.#lastIndexes = new Float64Array(maxMessages)
    this.#sizes = new Float64Array(maxMessages)
  }

  get count(): number {
    return this.#count
  }

  /** The last message may exceed the byte limit. */
  get isFull(): boolean {
    return this.#count === this.#sizes.length || this.#bytes >= this.#maxBytes
  }

  /** Records a sent message whose last entry is `lastIndex`. */
  add(lastIndex: number, bytes: number): void {
    assert(!this.isFull, 'sends only into an open window', { count: this.#count, bytes: this.#bytes })
    const slot = (this.#start + this.#count) % this.#sizes.length
    this.#lastIndexes[slot] = lastIndex
    this.#sizes[slot] = bytes
    this.#count++
    this.#bytes += bytes
  }

  /** Frees the messages that an acknowledgement up to `index` covers. */
  freeThrough(index: number): void {
    while (this.#count > 0 && (this.#lastIndexes[this.#start] as number) <= index) {
      this.#bytes -= this.#sizes[this.#start] as number
      this.#start = (this.#start + 1) % this.#sizes.length
      this.#count--
    }
  }

  clear(): void {
    this.#start = 0
    this.#count = 0
    this.#bytes = 0
  }
}
