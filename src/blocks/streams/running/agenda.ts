import { Heap } from '../../../core/base/heap.ts'
import type { Due, DueEntry } from '../state/keyed-state.ts'
import { isBefore, type Position } from '../state/state-keys.ts'

/** Timed entries in the order in which they fire: those that a scan has found, and those that are added meanwhile. */
export class Agenda {
  /** It knows all entries before this. */
  readonly until: Position
  readonly news: DueEntry[] = []
  readonly #found: readonly DueEntry[]
  readonly #added = new Heap<DueEntry>(isBefore)
  #at = 0
  #last: Position = { timeMs: -1, key: '' }

  constructor({ entries, until }: Due) {
    this.#found = entries
    this.until = until
  }

  /** The next entry before the position. */
  next(before: Position): DueEntry | undefined {
    if (this.news.length > 0)
      for (const entry of this.news.splice(0)) if (isBefore(entry, this.until)) this.#added.push(entry)
    for (;;) {
      const found = this.#found[this.#at]
      const added = this.#added.peek()
      const entry = added === undefined || (found !== undefined && isBefore(found, added)) ? found : added
      if (entry === undefined || !isBefore(entry, before)) return undefined
      if (entry === added) this.#added.pop()
      else this.#at++
      if (isBefore(this.#last, entry)) return (this.#last = entry)
    }
  }
}
