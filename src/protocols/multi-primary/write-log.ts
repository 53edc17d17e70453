import { batchBytes, batchedBytes } from '../convergent/copy-state.ts'
import { isAmong, type Item, newest } from '../convergent/entry.ts'
import { covers, merged, raised, type Stamps } from '../convergent/stamps.ts'

/** Beyond this size, the oldest writes are dropped. A replica that lacks them is repaired by hash trees. */
export const maxLogBytes = 8 * 1024 * 1024

export interface Excerpt {
  readonly items: readonly Item[]
  /** The log position at which the next excerpt begins. */
  readonly position: number
  readonly hasMore: boolean
}

/**
 * A multi-primary replica's recent writes, in memory. They are in order of arrival, so causes come first. Each item
 * is its key's entry as the writer left it.
 */
export class WriteLog {
  #items: Item[] = []
  /** The log position of the first item. */
  #position = 0
  #bytes = 0
  /** Writes up to these stamps may be missing: Bayou's O vector. */
  #omitted: Stamps

  constructor(omitted: Stamps) {
    this.#omitted = omitted
  }

  /** Whether the log has every write that a replica with `known` lacks. */
  reaches(known: Stamps): boolean {
    return covers(known, this.#omitted)
  }

  omit(stamps: Stamps): void {
    this.#omitted = merged(this.#omitted, stamps)
  }

  add(item: Item): void {
    this.#items.push(item)
    this.#bytes += batchedBytes(item)
  }

  /** The writes from `position` on that `known` does not cover, as many as fit in one message. */
  after(known: Stamps, position: number): Excerpt {
    const items: Item[] = []
    let at = Math.max(0, position - this.#position)
    for (let bytes = 0; at < this.#items.length && bytes < batchBytes; at++) {
      const item = this.#items[at] as Item
      if (isAmong(newest(item[1]), known)) continue
      items.push(item)
      bytes += batchedBytes(item)
    }
    return { items, position: this.#position + at, hasMore: at < this.#items.length }
  }

  /** Drops the oldest writes while every replica has them, or while the log is too large. */
  truncate(everywhere: Stamps): void {
    let count = 0
    for (const item of this.#items) {
      const version = newest(item[1])
      if (this.#bytes <= maxLogBytes && !isAmong(version, everywhere)) break
      this.#omitted = raised(this.#omitted, version.writer, version.stamp)
      this.#bytes -= batchedBytes(item)
      count += 1
    }
    if (count === 0) return
    this.#items = this.#items.slice(count)
    this.#position += count
  }
}
