import { Heap } from '../../../core/base/heap.ts'
import type { Due, DueEntry } from '../state/keyed-state.ts'
import { isBefore, type Position } from '../state/state-keys.ts'

/** A stream operator's timers and windows in firing order: those that a scan has found, and those added meanwhile. */
export class Agenda {
  /** The agenda has all entries before this position. */
  readonly until: Position
  /** The state appends newly set entries here. */
  readonly newEntries: DueEntry[] = []
  readonly #scanned: readonly DueEntry[]
  readonly #added = new Heap<DueEntry>(isBefore)
  #at = 0
  #last: Position = { timeMs: -1, key: '' }

  constructor({ entries, until }: Due) {
    this.#scanned = entries
    this.until = until
  }

  /** Takes the next entry before the position. An entry that is both found and added is returned once. */
  next(before: Position): DueEntry | undefined {
    if (this.newEntries.length > 0)
      for (const entry of this.newEntries.splice(0)) if (isBefore(entry, this.until)) this.#added.push(entry)
    for (;;) {
      const scanned = this.#scanned[this.#at]
      const added = this.#added.peek()
      const entry =
        added === undefined || (scanned !== undefined && isBefore(scanned, added)) ? scanned : added
      if (entry === undefined || !isBefore(entry, before)) return undefined
      if (entry === added) this.#added.pop()
      else this.#at++
      if (!isBefore(this.#last, entry)) continue
      this.#last = entry
      return entry
    }
  }
}
