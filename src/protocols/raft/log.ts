import { firstWhere } from '../../core/base/first-where.ts'
import { assert } from '../../core/base/assert.ts'
import type { Entry, RestoredState } from './types.ts'

/** An estimate of an entry's size beyond its data, so that a flood of empty entries is bounded too. */
export const entryOverheadBytes = 32

export function entryBytes(entry: Entry): number {
  return entry.data.byteLength + entryOverheadBytes
}

export function bytesOfEntries(entries: readonly Entry[]): number {
  let bytes = 0
  for (const entry of entries) bytes += entryBytes(entry)
  return bytes
}

/** Takes the place of a compacted entry, so that its data can be freed. */
const released: Entry = { index: 0, term: 0, kind: 'empty', data: new Uint8Array(0) }
const noEntries: readonly Entry[] = []

/**
 * The in-memory part of a Raft log: the entries after `#baseIndex`. Earlier entries are compacted, and only the last
 * one's term is known. Indexes have no gaps, and terms never decrease.
 */
export class RaftLog {
  #baseIndex: number
  #baseTerm: number
  /** The entries. The first `#compactedSlots` are compacted, and are removed once they outnumber the live ones. */
  readonly #slots: Entry[]
  #compactedSlots = 0
  /** The last slice returned. Followers that get the same entries share one array, so it is encoded only once. */
  #lastSlice: readonly Entry[] = noEntries

  constructor(baseIndex: number, baseTerm: number, entries: readonly Entry[] = noEntries) {
    this.#baseIndex = baseIndex
    this.#baseTerm = baseTerm
    this.#slots = []
    this.append(entries)
  }

  /**
   * Builds the log from the disk at startup. Entries that end before the snapshot, or conflict with it, are dropped:
   * the node stopped after installing the snapshot but before discarding them. See {@link isReplaced}.
   */
  static restore(state: RestoredState): RaftLog {
    const { snapshot, entries } = state
    const first = entries[0]
    if (snapshot === undefined) {
      assert(first === undefined || first.index === 1, 'a log without snapshot starts at 1', { first })
      return new RaftLog(0, 0, entries)
    }
    if (first === undefined) return new RaftLog(snapshot.index, snapshot.term)
    assert(first.index <= snapshot.index + 1, 'no gap between snapshot and log', { first, snapshot })
    if (first.index === snapshot.index + 1) return new RaftLog(snapshot.index, snapshot.term, entries)
    if (RaftLog.isReplaced(state)) return new RaftLog(snapshot.index, snapshot.term)
    // The term before the retained entries was not stored, so the first of them serves as the base.
    return first.index === 1
      ? new RaftLog(0, 0, entries)
      : new RaftLog(first.index, first.term, entries.slice(1))
  }

  /** Whether the restored snapshot supersedes all restored entries. */
  static isReplaced({ snapshot, entries }: RestoredState): boolean {
    const first = entries[0]
    if (snapshot === undefined || first === undefined || first.index > snapshot.index) return false
    return entries[snapshot.index - first.index]?.term !== snapshot.term
  }

  /** The index of the first entry, or `lastIndex + 1` if the log is empty. */
  get firstIndex(): number {
    return this.#baseIndex + 1
  }

  get lastIndex(): number {
    return this.#baseIndex + this.#slots.length - this.#compactedSlots
  }

  get lastTerm(): number {
    return this.#slots.length > this.#compactedSlots ? this.#slot(this.lastIndex).term : this.#baseTerm
  }

  /** The term at `index`, or `undefined` outside the log. The term just before the first entry is known. */
  term(index: number): number | undefined {
    if (index === this.#baseIndex) return this.#baseTerm
    if (index < this.#baseIndex || index > this.lastIndex) return undefined
    return this.#slot(index).term
  }

  append(entries: readonly Entry[]): void {
    let index = this.lastIndex
    let term = this.lastTerm
    for (const entry of entries) {
      index++
      assert(entry.index === index && entry.term >= term, 'entries continue the log', { index, term, entry })
      term = entry.term
      this.#slots.push(entry)
    }
    if (entries.length > 0) this.#lastSlice = entries
  }

  truncateFrom(index: number): void {
    assert(index > this.#baseIndex && index <= this.lastIndex, 'truncates what is held', { index })
    this.#slots.length = this.#compactedSlots + index - this.#baseIndex - 1
    this.#lastSlice = noEntries
  }

  /** The entries from `from` to `through` that fit in `maxBytes`, but at least one. The array is shared. */
  entries(from: number, through: number, maxBytes: number): readonly Entry[] {
    assert(from > this.#baseIndex && through <= this.lastIndex, 'reads what is held', { from, through })
    if (from > through) return noEntries
    const count = this.#countWithin(from, through, maxBytes)
    const lastSlice = this.#lastSlice
    if (lastSlice.length === count && lastSlice[0]?.index === from) return lastSlice
    const start = this.#compactedSlots + from - this.#baseIndex - 1
    this.#lastSlice = this.#slots.slice(start, start + count)
    return this.#lastSlice
  }

  /** The entries after `index`, or none if some of them are compacted. */
  entriesAfter(index: number): readonly Entry[] {
    return index < this.#baseIndex
      ? noEntries
      : this.entries(index + 1, this.lastIndex, Number.POSITIVE_INFINITY)
  }

  /** Sum of {@link entryBytes} of the entries after `index`. */
  bytesAfter(index: number): number {
    let bytes = 0
    for (let at = index + 1; at <= this.lastIndex; at++) bytes += entryBytes(this.#slot(at))
    return bytes
  }

  /** The first index whose term is at least `term`, or `lastIndex + 1` if there is none. */
  firstIndexOfTerm(term: number): number {
    const first = this.firstIndex
    return first + firstWhere(this.lastIndex + 1 - first, (at) => this.#slot(first + at).term >= term)
  }

  /** Drops the entries up to and including `index`. */
  compact(index: number): void {
    if (index <= this.#baseIndex) return
    assert(index <= this.lastIndex, 'compacts what is held', { index, lastIndex: this.lastIndex })
    const dropped = index - this.#baseIndex
    this.#baseTerm = this.#slot(index).term
    this.#slots.fill(released, this.#compactedSlots, this.#compactedSlots + dropped)
    this.#compactedSlots += dropped
    this.#baseIndex = index
    this.#lastSlice = noEntries
    if (this.#compactedSlots > this.#slots.length / 2) {
      this.#slots.splice(0, this.#compactedSlots)
      this.#compactedSlots = 0
    }
  }

  /** Drops all entries. The log continues after `index`. */
  reset(index: number, term: number): void {
    this.#baseIndex = index
    this.#baseTerm = term
    this.#slots.length = 0
    this.#compactedSlots = 0
    this.#lastSlice = noEntries
  }

  #countWithin(from: number, through: number, maxBytes: number): number {
    let bytes = 0
    for (let at = from; at <= through; at++) {
      bytes += entryBytes(this.#slot(at))
      if (bytes > maxBytes && at > from) return at - from
    }
    return through - from + 1
  }

  #slot(index: number): Entry {
    return this.#slots[this.#compactedSlots + index - this.#baseIndex - 1] as Entry
  }
}

/** Whether a proposal fits the limit on uncommitted bytes. Any size fits if nothing waits, or it never would. */
export function hasRoomFor(
  options: { readonly uncommittedBytesMax: number },
  uncommittedBytes: number,
  data: readonly Uint8Array[],
): boolean {
  let bytes = uncommittedBytes
  if (bytes === 0) return true
  for (const datum of data) bytes += datum.byteLength + entryOverheadBytes
  return bytes <= options.uncommittedBytesMax
}
