import { BTree } from '../../core/base/btree.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import * as form from '../../core/contracts/binary-format.ts'
import { type Causes, mergedCauses } from './causes.ts'
import { bytesOf, type Entry, type Item, mergeEntries, newest } from './entry.ts'
import { causes, itemList, stamps, viewFormat } from './entry-codec.ts'
import { hash64, HashTree, leafOf } from './hash-tree.ts'
import { merged, noStamps, raised, type Stamps } from './stamps.ts'
import { noView, type View } from './view.ts'

/** A key's entry, with its place in the hash tree. */
export interface Slot {
  readonly entry: Entry
  /** The key's leaf in the hash tree. */
  readonly leaf: number
  readonly hash: bigint
}

/** One journal record, or one chunk of a snapshot. */
interface Change {
  readonly number: number
  readonly view: View
  readonly known: Stamps
  readonly top: Stamps
  /** The causes of purged deletes. Empty if they have not changed. */
  readonly ofDeletes: Causes
  readonly items: readonly Item[]
  readonly removed: readonly ByteString[]
}

export interface Batch {
  readonly items: readonly Item[]
  /** The key at which the next batch begins, or `null` after the last batch. */
  readonly next: ByteString | null
}

/** A batch ends at this many bytes. */
export const batchBytes = 512 * 1024
/** A batch also ends after scanning this many keys, so that no step blocks the event loop. */
const batchKeys = 20_000
/** The bytes counted for each item on top of its key and values. */
export const itemOverheadBytes = 128

const format = 1

/** The bytes that an item counts towards the size of a batch. */
export function batchedBytes(item: Item): number {
  return bytesOf(item) + itemOverheadBytes
}

/**
 * The durable state of one replica of a leaderless group. The machine changes it in memory, and journals each step's
 * changes as one record. A snapshot can therefore be ahead of the journal on disk, so records are numbered, and
 * replay skips those that the snapshot already has.
 */
export class CopyState {
  readonly tree = new HashTree()
  /** How many concurrent writes of one key have met here since this replica started. */
  conflicts = 0
  readonly #slots = new BTree<ByteString, Slot>()
  /** The keys whose newest version is a tombstone. */
  readonly #deleted = new BTree<ByteString, Entry>()
  #view = noView
  #known = noStamps
  #top = noStamps
  #deleteCauses: Causes = []
  #recordedDeleteCauses: Causes = []
  #bytes = 0
  #recordNumber = 0
  readonly #changedKeys = new Set<ByteString>()
  #isChanged = false

  get view(): View {
    return this.#view
  }

  /** Every write up to these stamps has been merged here. */
  get known(): Stamps {
    return this.#known
  }

  /** The latest known write of each writer. Where it exceeds `known`, this replica lacks some writes. */
  get top(): Stamps {
    return this.#top
  }

  /** The causes of all deletes whose tombstones were purged. Any absent key may be due to one of them. */
  get causesOfDeletes(): Causes {
    return this.#deleteCauses
  }

  get keys(): number {
    return this.#slots.size - this.#deleted.size
  }

  get tombstones(): number {
    return this.#deleted.size
  }

  get bytes(): number {
    return this.#bytes
  }

  get slots(): Pick<BTree<ByteString, Slot>, 'scan' | 'scanBackwards'> {
    return this.#slots
  }

  get deleted(): Pick<BTree<ByteString, Entry>, 'scan'> {
    return this.#deleted
  }

  get(key: ByteString): Entry | undefined {
    return this.#slots.get(key)?.entry
  }

  /** Counts the live keys in a range. */
  count(key: ByteString, end: ByteString | null): number {
    return this.#slots.count(key, end) - this.#deleted.count(key, end)
  }

  /** Returns the wanted entries from `key` on, as many as fit in one message. */
  batch(key: ByteString, end: ByteString | null, isWanted: (slot: Slot) => boolean): Batch {
    const items: Item[] = []
    let next: ByteString | null = null
    let bytes = 0
    let keys = 0
    this.#slots.scan(key, end, (slot, at) => {
      keys += 1
      if (bytes >= batchBytes || keys > batchKeys) next = at
      else if (isWanted(slot)) {
        items.push([at, slot.entry])
        bytes += batchedBytes([at, slot.entry])
      }
      return next === null
    })
    return { items, next }
  }

  setView(view: View): void {
    this.#view = view
    this.#isChanged = true
  }

  /** Raises {@link known}. */
  know(stamps: Stamps): void {
    const before = this.#known
    this.#known = merged(before, stamps)
    this.#isChanged ||= this.#known !== before
  }

  /** Raises {@link top}. */
  hearOf(writer: number, stamp: number): void {
    const before = this.#top
    this.#top = raised(before, writer, stamp)
    this.#isChanged ||= this.#top !== before
  }

  addCausesOfDeletes(lists: readonly Causes[]): void {
    if (lists.every((causes) => causes.length === 0)) return
    this.#deleteCauses = mergedCauses([this.#deleteCauses, ...lists])
    this.#isChanged = true
  }

  /** Merges another replica's entry for a key. */
  merge([key, other]: Item): void {
    const local = this.get(key)
    const { entry, isConflict } = mergeEntries(local, other, this.#known)
    for (const { writer, stamp } of other.versions) this.hearOf(writer, stamp)
    if (isConflict) this.conflicts += 1
    if (entry !== local) this.set(key, entry)
  }

  set(key: ByteString, entry: Entry | undefined): void {
    this.#put(key, entry)
    this.#changedKeys.add(key)
    this.#isChanged = true
  }

  /** Returns a journal record of the changes since the last call, or `undefined` if there are none. */
  takeRecord(): Uint8Array | undefined {
    if (!this.#isChanged) return undefined
    const items: Item[] = []
    const removed: ByteString[] = []
    for (const key of this.#changedKeys) {
      const entry = this.get(key)
      if (entry === undefined) removed.push(key)
      else items.push([key, entry])
    }
    this.#changedKeys.clear()
    this.#isChanged = false
    this.#recordNumber += 1
    const ofDeletes = this.#deleteCauses === this.#recordedDeleteCauses ? [] : this.#deleteCauses
    this.#recordedDeleteCauses = this.#deleteCauses
    return encodeChange({ ...this.#head(), ofDeletes, items, removed })
  }

  /** Applies a journal record, unless the snapshot already includes it. Throws `corrupt`. */
  replay(record: Uint8Array): void {
    const change = decodeChange(record)
    if (change.number > this.#recordNumber) this.#apply(change)
  }

  /** Returns the current state in chunks. Later changes do not affect them. */
  snapshot(): Iterable<Uint8Array> {
    return chunksOf(this.#head(), this.#slots.clone())
  }

  /** Loads one chunk of a snapshot at startup. Throws `corrupt`. */
  restore(chunk: Uint8Array): void {
    this.#apply(decodeChange(chunk))
  }

  #head(): Omit<Change, 'items' | 'removed'> {
    return {
      number: this.#recordNumber,
      view: this.#view,
      known: this.#known,
      top: this.#top,
      ofDeletes: this.#deleteCauses,
    }
  }

  #apply({ number, view, known, top, ofDeletes, items, removed }: Change): void {
    this.#recordNumber = number
    this.#view = view
    this.#known = known
    this.#top = top
    if (ofDeletes.length > 0) this.#deleteCauses = ofDeletes
    for (const [key, entry] of items) this.#put(key, entry)
    for (const key of removed) this.#put(key, undefined)
  }

  #put(key: ByteString, entry: Entry | undefined): void {
    const before = this.#slots.get(key)
    if (before !== undefined) {
      this.tree.toggle(before.leaf, before.hash)
      this.#bytes -= bytesOf([key, before.entry])
      if (newest(before.entry).value === undefined) this.#deleted.delete(key)
    }
    if (entry === undefined) {
      this.#slots.delete(key)
      return
    }
    // A writer and a stamp identify a write, so the values need not be hashed.
    const hash = hash64(`${entry.versions.map(({ writer, stamp }) => `${writer}:${stamp}`).join()} ${key}`)
    const leaf = before?.leaf ?? leafOf(key)
    this.#slots.set(key, { entry, leaf, hash })
    this.tree.toggle(leaf, hash)
    this.#bytes += bytesOf([key, entry])
    if (newest(entry).value === undefined) this.#deleted.set(key, entry)
  }
}

function* chunksOf(
  head: Omit<Change, 'items' | 'removed'>,
  slots: BTree<ByteString, Slot>,
): Generator<Uint8Array> {
  let items: Item[] = []
  let bytes = 0
  for (const [key, { entry }] of slots.entries()) {
    items.push([key, entry])
    bytes += batchedBytes([key, entry])
    if (bytes < batchBytes) continue
    yield encodeChange({ ...head, items, removed: [] })
    items = []
    bytes = 0
  }
  yield encodeChange({ ...head, items, removed: [] })
}

const changeFormat = form.record({
  format: form.checked(form.uint, (read) => read === format, 'is of an unknown format'),
  number: form.uint,
  view: viewFormat,
  known: stamps,
  top: stamps,
  ofDeletes: causes,
  items: itemList,
  removed: form.list(form.byteString),
})

function encodeChange(change: Change): Uint8Array {
  return form.encode(changeFormat, { format, ...change })
}

function decodeChange(bytes: Uint8Array): Change {
  return form.decode(changeFormat, bytes, 'a record of a shard')
}
