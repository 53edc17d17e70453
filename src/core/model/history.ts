import type { ByteString } from '../base/bytes.ts'
import { firstWhere } from '../base/first-where.ts'
import { merged } from '../base/merged.ts'
import type { WatchEvent } from '../contracts/store.ts'
import { PackedEvents } from './packed-events.ts'
import type { Removal } from './removal.ts'
import { eventBytes } from './store-size.ts'
import { eventKey, eventRevision, everyKey, isEarlier, isInRange, type KeySpan, overlap } from './key-span.ts'

/** The key changes made by one revision. Each key appears at most once. */
export interface RevisionChanges {
  readonly revision: number
  /** The revision's events, sorted by key. */
  readonly events: readonly WatchEvent[]
  /** Bulk deletions whose keys are not listed in `events`. */
  readonly removals?: readonly Removal[]
}

interface RevisionRecord extends RevisionChanges {
  readonly events: WatchEvent[]
  /** The running total of the events' sizes up to this record, including records that were dropped. */
  bytesTotal: number
}

/** Describes a page of consecutive change events on disk, and the key range that they cover. */
export interface HistoryPage extends KeySpan {
  readonly end: ByteString
  readonly id: number
  readonly checksum: number
  readonly firstRevision: number
  readonly lastRevision: number
  readonly created: number
  readonly deleted: number
  /** The size in bytes of the page's events that have not been compacted. */
  readonly bytes: number
}

export interface StoredHistory {
  readonly pages: readonly HistoryPage[]
  /** Reads a page's events from disk. Throws `UnreadableKeys` on failure. */
  read(page: HistoryPage): readonly WatchEvent[]
}

/** A record whose events are packed into one buffer. Each read of `events` unpacks them. */
class PackedRecord implements RevisionRecord {
  readonly revision: number
  readonly packed: PackedEvents
  readonly bytesTotal: number

  constructor({ revision, bytesTotal }: RevisionRecord, packed: PackedEvents) {
    this.revision = revision
    this.packed = packed
    this.bytesTotal = bytesTotal
  }

  get events(): WatchEvent[] {
    return this.packed.within(everyKey)
  }
}

/** Returns a revision's events for a key span. The result may also include events outside it. */
export function eventsCovering(changes: RevisionChanges, span: KeySpan): readonly WatchEvent[] {
  return changes instanceof PackedRecord ? changes.packed.within(span) : changes.events
}

/** Records are packed above this size. A smaller history is cheap to collect, and faster to read unpacked. */
const packedFromBytes = 16 * 1024 * 1024

const nothingStored: StoredHistory = { pages: [], read: () => [] }

/**
 * The store's change events since the last compaction, ordered by revision and key. Older events are stored
 * in pages on disk, and recent ones in memory. One revision may span several pages and continue in memory.
 */
export class History {
  #stored = nothingStored
  #storedBytes = 0
  /** Records are only appended or packed, so clones share the array. The first `#count` belong to this history. */
  #records: RevisionRecord[] = []
  #count = 0
  /** The records that have bulk deletions. */
  #withRemovals: readonly RevisionRecord[] = []
  /** `bytesTotal` of the newest record that was dropped. */
  #droppedBytes = 0
  /** Pages may still contain events up to this revision, which no longer count. */
  #compactRevision = 0

  /** The revision up to which history has been compacted. */
  get compactRevision(): number {
    return this.#compactRevision
  }

  /** The part of the history that is on disk. */
  get stored(): StoredHistory {
    return this.#stored
  }

  /** The size of the history in bytes. */
  get bytes(): number {
    return this.#storedBytes + this.recordBytes
  }

  /** The size of the in-memory records without their bulk deletions, whose versions may be on disk. */
  get listedBytes(): number {
    return this.#bytesTotal - this.#droppedBytes
  }

  /** The size of the in-memory records in bytes. */
  get recordBytes(): number {
    let bytes = this.listedBytes
    for (const { removals = [] } of this.#withRemovals)
      for (const removal of removals) bytes += removal.bytes + removal.size * eventBytes(undefined)
    return bytes
  }

  /** The newest revision that has moved from memory to disk, if any pages exist. */
  get movedRevision(): number | undefined {
    const last = this.#stored.pages.at(-1)
    return last && Math.min(last.lastRevision, (this.#records[0]?.revision ?? Infinity) - 1)
  }

  /** Whether part of the history must be read from disk. */
  get needsDisk(): boolean {
    return this.#stored.pages.length + this.#withRemovals.length > 0
  }

  /** Appends a revision, taking ownership of the `events` array. */
  append(revision: number, events: WatchEvent[], removals?: readonly Removal[]): RevisionChanges {
    let bytesTotal = this.#bytesTotal
    for (const event of events) bytesTotal += eventBytes(event.previous)
    const record: RevisionRecord = { revision, events, removals, bytesTotal }
    if (removals !== undefined) this.#withRemovals = [...this.#withRemovals, record]
    // A clone has appended to the shared array, so this history needs its own.
    if (this.#records.length > this.#count) this.#records = this.#records.slice(0, this.#count)
    if (bytesTotal - this.#droppedBytes > packedFromBytes) this.#packLast()
    this.#count = this.#records.push(record)
    return record
  }

  /** Appends one event while the history is being loaded. It must not have been cloned yet. */
  appendEvent(event: WatchEvent): void {
    const last = this.#records.at(-1)
    if (last?.revision !== eventRevision(event)) return void this.append(eventRevision(event), [event])
    last.events.push(event)
    last.bytesTotal += eventBytes(event.previous)
  }

  /** Returns an independent copy in constant time. */
  clone(): History {
    const copy = new History()
    copy.#compactRevision = this.#compactRevision
    copy.#stored = this.#stored
    copy.#storedBytes = this.#storedBytes
    copy.#records = this.#records
    copy.#count = this.#count
    copy.#withRemovals = this.#withRemovals
    copy.#droppedBytes = this.#droppedBytes
    return copy
  }

  /** Forgets the events up to `revision`. */
  compact(revision: number): void {
    this.#compactRevision = revision
    this.moved(revision, this.#stored)
  }

  /**
   * Frees the in-memory events up to `revision` after they were written to disk. `stored` is the on-disk
   * history that now holds them, and may include compacted events.
   */
  moved(revision: number, stored: StoredHistory): void {
    const pages = stored.pages.filter(({ lastRevision }) => lastRevision > this.#compactRevision)
    const [first] = pages
    if (first !== undefined && first.firstRevision <= this.#compactRevision) {
      const kept = stored.read(first).filter((event) => eventRevision(event) > this.#compactRevision)
      pages[0] = { ...first, bytes: kept.reduce((sum, { previous }) => sum + eventBytes(previous), 0) }
    }
    this.#stored = first === undefined ? nothingStored : { ...stored, pages }
    this.#storedBytes = pages.reduce((sum, { bytes }) => sum + bytes, 0)
    const dropped = this.#indexOf(revision + 1)
    this.#droppedBytes = this.#records[dropped - 1]?.bytesTotal ?? this.#droppedBytes
    this.#records = this.#records.slice(dropped, this.#count)
    this.#count = this.#records.length
    this.#withRemovals = this.#withRemovals.filter((record) => record.revision > revision)
  }

  /** Returns a history with the same in-memory records and different disk pages. */
  after(compactRevision: number, stored = nothingStored): History {
    const copy = this.clone()
    copy.#compactRevision = compactRevision
    copy.moved(0, stored)
    return copy
  }

  /** Returns the in-memory records for a range of revisions. */
  records(from = 0, to = Infinity): readonly RevisionChanges[] {
    return this.#records.slice(this.#indexOf(from), this.#indexOf(to + 1))
  }

  /** Yields the disk pages that may contain events for these keys and revisions. */
  *pages(span: KeySpan, from: number, to = Infinity): Generator<HistoryPage> {
    const { pages } = this.#stored
    for (let i = firstWhere(pages.length, (at) => (pages[at] as HistoryPage).lastRevision >= from); ; i++) {
      const page = pages[i]
      if (page === undefined || page.firstRevision > to) return
      if (overlap(page, span) !== undefined) yield page
    }
  }

  /** Yields the events for these keys and revisions. Iterate over a clone if the history may change meanwhile. */
  *events(span: KeySpan, from: number, to: number, wantsPrevious = true): Generator<WatchEvent> {
    const isWanted = (event: WatchEvent): boolean => isInRange(eventKey(event), span.key, span.end)
    for (const page of this.pages(span, from, to))
      for (const event of this.#stored.read(page))
        if (eventRevision(event) >= from && eventRevision(event) <= to && isWanted(event)) yield event
    for (const record of this.records(from, to)) {
      const { revision, removals } = record
      const events = eventsCovering(record, span)
      if (removals !== undefined)
        yield* merged(
          [events.filter(isWanted), ...removals.map((each) => each.events(span, revision, wantsPrevious))],
          isEarlier,
        )
      else for (const event of events) if (isWanted(event)) yield event
    }
  }

  /** Returns the next revisions whose events must be read from disk: one page, to the end of its last revision. */
  nextOnDisk(span: KeySpan, from: number): { readonly from: number; readonly to: number } | undefined {
    const [page] = this.pages(span, from)
    if (page !== undefined) return { from, to: page.lastRevision }
    const large = this.#withRemovals.find(
      ({ revision, removals = [] }) => revision >= from && removals.some((each) => each.count(span) > 0),
    )
    return large && { from: large.revision, to: large.revision }
  }

  /** Packs the last record while its objects are still cheap to collect. A disk-backed history has no need. */
  #packLast(): void {
    const last = this.#records.at(-1)
    if (last === undefined || last instanceof PackedRecord || this.needsDisk) return
    const packed = PackedEvents.of(last.revision, last.events)
    if (packed !== undefined) this.#records[this.#count - 1] = new PackedRecord(last, packed)
  }

  get #bytesTotal(): number {
    return this.#count === 0
      ? this.#droppedBytes
      : (this.#records[this.#count - 1] as RevisionRecord).bytesTotal
  }

  /** The position of a revision among the records, whose revisions are consecutive. */
  #indexOf(revision: number): number {
    return Math.min(this.#count, Math.max(0, revision - (this.#records[0]?.revision ?? 0)))
  }
}
