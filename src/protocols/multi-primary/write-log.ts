import { batchBytes, itemOverheadBytes } from '../convergent/copy-state.ts'
import { bytesOf, isAmong, type Item, newest } from '../convergent/entry.ts'
import { covers, merged, raised, type Stamps } from '../convergent/stamps.ts'

/** Beyond this, the oldest writes go. A copy that lacks them is brought up to date by hash trees. */
export const maxLogBytes = 8 * 1024 * 1024

export interface Excerpt {
  readonly items: readonly Item[]
  /** Where the next excerpt begins. */
  readonly position: number
  readonly hasMore: boolean
}

/** The last writes, in the order in which this copy took them in: so causes come first. Each is its key's entry as its writer left it. In memory only. */
export class WriteLog {
  #items: Item[] = []
  /** Of the first in `items`. */
  #position = 0
  #bytes = 0
  /** Writes up to these stamps may be missing: Bayou's O vector. */
  #omitted: Stamps

  constructor(omitted: Stamps) {
    this.#omitted = omitted
  }

  /** It has every write that a copy with `known` lacks. */
  reaches(known: Stamps): boolean {
    return covers(known, this.#omitted)
  }

  omit(stamps: Stamps): void {
    this.#omitted = merged(this.#omitted, stamps)
  }

  add(item: Item): void {
    this.#items.push(item)
    this.#bytes += sizeOf(item)
  }

  /** The writes from `position` on that `known` does not cover, as many as make one message. */
  after(known: Stamps, position: number): Excerpt {
    const items: Item[] = []
    let at = Math.max(0, position - this.#position)
    for (let bytes = 0; at < this.#items.length && bytes < batchBytes; at++) {
      const item = this.#items[at] as Item
      if (isAmong(newest(item[1]), known)) continue
      items.push(item)
      bytes += sizeOf(item)
    }
    return { items, position: this.#position + at, hasMore: at < this.#items.length }
  }

  /** Drops the oldest writes that every copy has, and those over the bound. */
  truncate(everywhere: Stamps): void {
    let count = 0
    for (const item of this.#items) {
      const version = newest(item[1])
      if (this.#bytes <= maxLogBytes && !isAmong(version, everywhere)) break
      this.#omitted = raised(this.#omitted, version.writer, version.stamp)
      this.#bytes -= sizeOf(item)
      count += 1
    }
    if (count === 0) return
    this.#items = this.#items.slice(count)
    this.#position += count
  }
}

function sizeOf(item: Item): number {
  return bytesOf(item) + itemOverheadBytes
}
