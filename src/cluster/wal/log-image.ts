import { isConsensusProtocol, protocolCapabilities } from '../../protocols/consensus.ts'
import type { Entry, HardState, SnapshotMeta } from '../../protocols/raft/types.ts'
import { isFitToKeep } from '../replication/fit-to-keep.ts'
import type { Item } from './items.ts'

/** Rebuilds one group's log during recovery, by applying the segments' items in order. It does no I/O. */
export class LogImage {
  #hardState: HardState
  #entries: Entry[] = []
  #nextIndex: number
  /** The snapshot index of the last `reset` item. */
  #resetIndex = 0
  #maxNextIndex: number
  /** Whether the protocol decides each index separately, so that an entry's term says nothing about earlier entries. */
  readonly #hasIndependentSlots: boolean

  /** `nextIndex` and `hardState` come from the first record of the oldest segment. */
  constructor(nextIndex: number, hardState: HardState, protocol: string = 'raft') {
    this.#hasIndependentSlots =
      isConsensusProtocol(protocol) && protocolCapabilities[protocol].independentSlots
    this.#nextIndex = nextIndex
    this.#maxNextIndex = nextIndex
    this.#hardState = hardState
  }

  get hardState(): HardState {
    return this.#hardState
  }

  get entries(): readonly Entry[] {
    return this.#entries
  }

  /** Returns the entries from `index` on. They are copied if views would keep much more of a segment in memory. */
  entriesFrom(index: number): readonly Entry[] {
    const skipped = Math.max(0, index - this.firstIndex)
    const entries = this.#entries.slice(skipped)
    if (skipped <= entries.length / 4 && isFitToKeep(entries.map(({ data }) => data))) return entries
    return entries.map((entry) => ({ ...entry, data: Buffer.from(entry.data) }))
  }

  /** The next index as the writer computes it, without knowing what a reset dropped. See `GroupState.nextIndex`. */
  get maxNextIndex(): number {
    return this.#maxNextIndex
  }

  /** The index of the first entry, or of the next one if the log is empty. */
  get firstIndex(): number {
    return this.#entries[0]?.index ?? this.#nextIndex
  }

  /** Applies an item, or returns why it cannot follow the earlier ones. */
  apply(item: Extract<Item, { type: 'hardState' | 'entry' | 'reset' }>): string | undefined {
    switch (item.type) {
      case 'hardState':
        this.#hardState = item.hardState
        return undefined
      case 'entry':
        return this.#append(item.entry)
      case 'reset':
        this.#resetIndex = item.index
        this.#maxNextIndex = Math.max(this.#maxNextIndex, item.index + 1)
        this.#startAfter(item.index, item.term)
        return undefined
    }
  }

  /**
   * Aligns the log with the newest snapshot, or returns a description of what is missing. `dropped` means that the
   * log did not lead up to the snapshot, because the node crashed before logging the reset, and now starts after it.
   */
  join(snapshot: SnapshotMeta | undefined): { readonly dropped: boolean } | string {
    const snapshotIndex = snapshot?.index ?? 0
    if (snapshotIndex < this.#resetIndex) return `the snapshot of index ${this.#resetIndex} or a later one`
    const { firstIndex } = this
    if (firstIndex > snapshotIndex + 1) return `the entries ${snapshotIndex + 1}..${firstIndex - 1}`
    if (snapshot === undefined) return { dropped: false }
    const isFresh = this.#entries.length === 0 && this.#nextIndex === snapshot.index + 1
    return { dropped: !isFresh && !this.#startAfter(snapshot.index, snapshot.term) }
  }

  #append(entry: Entry): string | undefined {
    // If the log's start was removed with its segment, what a reset kept is unknown. `join` detects any real gap.
    const mayBegin = this.#entries.length === 0 && entry.index <= this.#maxNextIndex
    if (entry.index > this.#nextIndex && !mayBegin) {
      return `entry ${entry.index} follows, but ${this.#nextIndex} should be the next`
    }
    const firstIndex = this.#entries[0]?.index ?? entry.index
    // An entry replaces the log from its index on.
    this.#entries.length = Math.max(0, Math.min(this.#entries.length, entry.index - firstIndex))
    this.#entries.push(entry)
    this.#nextIndex = entry.index + 1
    this.#maxNextIndex = this.#nextIndex
    return undefined
  }

  // Keeps the entries if they include the snapshot's last entry (Raft paper, figure 13, step 6), or any entry at its
  // index if slots are independent. Otherwise drops them all. Returns whether they were kept.
  #startAfter(index: number, term: number): boolean {
    const firstIndex = this.#entries[0]?.index
    const last = firstIndex === undefined ? undefined : this.#entries[index - firstIndex]
    const follows = firstIndex === index + 1
    const isKept = this.#hasIndependentSlots ? last !== undefined : last?.term === term
    if (isKept || follows) return true
    this.#entries = []
    this.#nextIndex = index + 1
    return false
  }
}
