// The keys of a store that outgrows memory: a layer of recent changes, over immutable versions "below" it. Those are
// on disk, or in a sealed layer that is being flushed. A version is a key with its value and revisions.
import { BTree } from '../base/btree.ts'
import type { ByteString } from '../base/bytes.ts'
import { firstWhere } from '../base/first-where.ts'
import { merged } from '../base/merged.ts'
import type { ValuesAre } from '../contracts/binary.ts'
import { AlthingError } from '../contracts/errors.ts'
import type { KeyValue } from '../contracts/store.ts'
import { ChangedKeys, hashOf } from './changed-keys.ts'
import { everyKey, isInRange, type KeySpan, overlap } from './key-span.ts'
import { versionBytes } from './store-size.ts'
import type { VersionMap, VersionVisitor } from './version-map.ts'

/** A disk read failed. This is never a command's reply, because the other replicas do apply that command. */
export class UnreadableKeys extends AlthingError {}

/** An immutable set of versions. Every member throws {@link UnreadableKeys} rather than give a wrong answer. */
export interface FixedVersions {
  readonly size: number
  /** With `isOnce`, the version stays out of the cache. `hash` is `hashOf(key)`, which all layers share. */
  get(key: ByteString, isOnce?: boolean, hash?: number): KeyValue | undefined
  /** Reads keys into the cache for {@link get}, which also reports any failure. `undefined`: nothing to wait for. */
  prefetch?(keys: readonly ByteString[], values?: ValuesAre): Promise<void> | undefined
  /** The number of smaller keys. */
  rank(key: ByteString): number
  /** The first `limit` keys with `from <= key < end`. */
  keys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[]
}

/** The versions under a layer. A flush replaces them by the same content on disk, for all clones at once. */
export interface Below {
  versions: FixedVersions
}

/** A deleted key range. `low` and `high` are the ranks of its bounds among the keys below. */
export interface ClearedSpan extends KeySpan {
  readonly low: number
  readonly high: number
}

/** The difference between a layer and the versions below it. A key is in at most one tree. */
export interface Changes {
  /** Keys that do not exist below. */
  readonly added: BTree<ByteString, KeyValue>
  readonly updated: BTree<ByteString, KeyValue>
  /** Keys that were deleted one by one, outside the cleared spans. */
  removed: BTree<ByteString, true>
  /** Sorted, disjoint spans. Their keys below are deleted, except those in `updated`. */
  cleared: readonly ClearedSpan[]
  /** An estimate of the memory that the changes take. */
  bytes: number
}

export function noChanges(): Changes {
  return { added: new BTree(), updated: new BTree(), removed: new BTree(), cleared: [], bytes: 0 }
}

const removalBytes = 64
/** The size charged for a large delete. It is inflated so that a layer has few, since each slows its reads. */
const largeDeleteBytes = 64 * 1024
/** A scan lists few keys first, since most scans end early. */
const listedFirst = 8
const maxListed = 512

export class LayeredVersions implements VersionMap, FixedVersions {
  #below: Below
  #changes: Changes
  /** Contains every key of `added`, `updated` and `removed`. Absent if those were filled elsewhere. */
  #written: ChangedKeys | undefined

  constructor(below: Below, changes: Changes = noChanges(), written?: ChangedKeys) {
    this.#below = below
    this.#changes = changes
    const isEmpty = changes.added.size + changes.updated.size + changes.removed.size === 0
    this.#written = written ?? (isEmpty ? new ChangedKeys() : undefined)
  }

  get changes(): Readonly<Changes> {
    return this.#changes
  }

  get size(): number {
    const { added, removed } = this.#changes
    return this.#below.versions.size + added.size - removed.size - this.#clearedBefore(null, Infinity)
  }

  /** The keys below that this layer removes, in order. There may be millions. */
  removedKeys(): Iterable<ByteString> {
    return merged([walkKeys(this.#changes.removed, everyKey), this.#clearedKeys()], (a, b) => a < b)
  }

  get(key: ByteString, isOnce = false, hash = hashOf(key)): KeyValue | undefined {
    if (this.#mayHave(hash)) {
      const changed = this.#changedVersion(key)
      if (changed !== undefined || this.#changes.removed.has(key)) return changed
    }
    return this.#clearedAt(key) === undefined ? this.#below.versions.get(key, isOnce, hash) : undefined
  }

  prefetch(keys: readonly ByteString[], values?: ValuesAre): Promise<void> | undefined {
    return this.#below.versions.prefetch?.(
      keys.filter((key) => !this.#mayHave(hashOf(key)) || this.#changedVersion(key) === undefined),
      values,
    )
  }

  /** Writes a key to `updated` if it exists below, and otherwise to `added`. Returns the version that it replaces. */
  set(key: ByteString, kv: KeyValue): KeyValue | undefined {
    const changes = this.#changes
    changes.bytes += versionBytes(kv)
    const hash = hashOf(key)
    const isNew = !this.#mayHave(hash)
    const changed = isNew ? undefined : (changes.added.replace(key, kv) ?? changes.updated.replace(key, kv))
    if (changed !== undefined) return this.#uncount(changed)
    this.#written?.add(hash)
    if (!isNew && changes.removed.delete(key) === true) {
      changes.bytes -= key.length + removalBytes
      return changes.updated.set(key, kv)
    }
    const previous = this.#below.versions.get(key, false, hash)
    const tree = previous === undefined ? changes.added : changes.updated
    tree.set(key, kv)
    return this.#clearedAt(key) === undefined ? previous : undefined
  }

  delete(key: ByteString): KeyValue | undefined {
    const previous = this.get(key)
    if (previous !== undefined) this.#remove(key)
    return previous
  }

  /** Deletes a non-empty span. Its cost depends on this layer's changes, not on the keys below. */
  clear(span: KeySpan): void {
    const changes = this.#changes
    for (const tree of [changes.added, changes.updated])
      for (const key of tree.keys(span.key, span.end)) this.#uncount(tree.delete(key))
    for (const key of changes.removed.keys(span.key, span.end)) changes.removed.delete(key)
    const before = changes.cleared.filter(({ end }) => end !== null && end < span.key)
    const after = changes.cleared.filter(({ key }) => span.end !== null && key > span.end)
    let { key, end } = span
    for (const joined of changes.cleared.slice(before.length, changes.cleared.length - after.length)) {
      if (joined.key < key) key = joined.key
      if (end !== null && (joined.end === null || joined.end > end)) end = joined.end
    }
    const { versions } = this.#below
    const high = end === null ? versions.size : versions.rank(end)
    changes.cleared = [...before, { key, end, low: versions.rank(key), high }, ...after]
    changes.bytes += largeDeleteBytes
  }

  /** Deletes keys that all exist. It walks through them or through this layer's changes, whichever are fewer. */
  deleteAll(keys: BTree<ByteString, true>): void {
    const changes = this.#changes
    const { added, updated, removed } = changes
    if (keys.size <= added.size + updated.size + removed.size) {
      for (const key of keys.keys('', null)) this.#remove(key)
      return
    }
    changes.removed = keys.clone()
    this.#written = undefined
    changes.bytes += largeDeleteBytes
    for (const key of removed.keys('', null)) changes.removed.set(key, true)
    for (const tree of [added, updated])
      for (const key of tree.keys('', null)) if (changes.removed.delete(key) === true) this.#remove(key)
  }

  clone(): LayeredVersions {
    const { added, updated, removed } = this.#changes
    const trees = { added: added.clone(), updated: updated.clone(), removed: removed.clone() }
    return new LayeredVersions(this.#below, { ...this.#changes, ...trees }, this.#written)
  }

  /** Moves the changes so far into a layer of their own, to be flushed. The content stays the same. */
  seal(): SealedLayer {
    const layer = new LayeredVersions(this.#below, this.#changes, this.#written)
    this.#below = { versions: layer }
    this.#changes = noChanges()
    this.#written = new ChangedKeys()
    return { layer, place: this.#below }
  }

  /** Undoes the last {@link seal}, whose layer was not flushed. */
  unseal({ layer }: SealedLayer): void {
    const { added, updated, removed, cleared } = this.#changes
    const combined = layer.clone()
    for (const span of cleared) combined.clear(span)
    combined.deleteAll(removed)
    for (const tree of [added, updated]) for (const kv of tree.values()) combined.set(kv.key, kv)
    this.#below = combined.#below
    this.#changes = combined.#changes
    this.#written = combined.#written
  }

  rank(key: ByteString): number {
    const { added, removed } = this.#changes
    const below = this.#below.versions.rank(key)
    return below + added.rank(key) - removed.rank(key) - this.#clearedBefore(key, below)
  }

  count(from: ByteString, end: ByteString | null): number {
    return Math.max(0, (end === null ? this.size : this.rank(end)) - this.rank(from))
  }

  /** Merges the keys below that remain, the added keys, and the keys that were written again in a cleared span. */
  keys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[] {
    if (end !== null && end <= from) return []
    const keys = this.#keptKeys(from, end, limit, isDescending)
    const kept = keys.length
    const { added, updated, cleared } = this.#changes
    for (const key of added.keys(from, end, limit, isDescending)) keys.push(key)
    for (const each of cleared) {
      const span = overlap(each, { key: from, end })
      if (span !== undefined)
        for (const key of updated.keys(span.key, span.end, limit, isDescending)) keys.push(key)
    }
    if (keys.length > kept) keys.sort((a, b) => ((isDescending ? a > b : a < b) ? -1 : 1))
    return keys.length > limit ? keys.slice(0, limit) : keys
  }

  scan(from: ByteString, end: ByteString | null, visit: VersionVisitor): void {
    for (const kv of this.walk({ key: from, end })) if (!visit(kv, kv.key)) return
  }

  scanBackwards(from: ByteString, end: ByteString | null, visit: VersionVisitor): void {
    for (const kv of this.walk({ key: from, end }, true)) if (!visit(kv, kv.key)) return
  }

  values(): Iterable<KeyValue> {
    return this.walk(everyKey, false, this, true)
  }

  /** Yields the versions of a span, or only those that `index` lists. */
  *walk(span: KeySpan, isDescending = false, index: KeyIndex = this, isOnce = false): Generator<KeyValue> {
    for (const key of walkKeys(index, span, isDescending)) {
      const kv = this.get(key, isOnce)
      if (kv === undefined) throw new UnreadableKeys('corrupt', 'a key in the index on disk has no value')
      yield kv
    }
  }

  #mayHave(hash: number): boolean {
    return this.#written?.mayHave(hash) !== false
  }

  #changedVersion(key: ByteString): KeyValue | undefined {
    return this.#changes.updated.get(key) ?? this.#changes.added.get(key)
  }

  /** Removes a key that exists. */
  #remove(key: ByteString): void {
    const changes = this.#changes
    if (this.#uncount(changes.added.delete(key)) !== undefined) return
    this.#uncount(changes.updated.delete(key))
    if (this.#clearedAt(key) !== undefined) return
    this.#written?.add(hashOf(key))
    changes.removed.set(key, true)
    changes.bytes += key.length + removalBytes
  }

  #hides(key: ByteString): boolean {
    return this.#changes.removed.has(key) || this.#clearedAt(key) !== undefined
  }

  #clearedAt(key: ByteString): ClearedSpan | undefined {
    for (const span of this.#changes.cleared) if (isInRange(key, span.key, span.end)) return span
    return undefined
  }

  /** Counts the keys before `end` that the cleared spans remove. `rank` is the rank of `end` below. */
  #clearedBefore(end: ByteString | null, rank: number): number {
    let count = 0
    for (const span of this.#changes.cleared) {
      if (rank <= span.low) break
      const updated = this.#changes.updated.count(span.key, rank < span.high ? end : span.end)
      count += Math.min(rank, span.high) - span.low - updated
    }
    return count
  }

  *#clearedKeys(): Generator<ByteString> {
    const { cleared, updated } = this.#changes
    for (const span of cleared)
      for (const key of walkKeys(this.#below.versions, span)) if (!updated.has(key)) yield key
  }

  /**
   * Lists keys below that were not removed: at least `limit`, if there are that many. Each round goes on after the
   * last key found, and jumps over the cleared span or the run of removed keys that it is in.
   */
  #keptKeys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[] {
    const { removed } = this.#changes
    const kept: ByteString[] = []
    for (;;) {
      const found = this.#below.versions.keys(from, end, limit, isDescending)
      for (const key of found) if (!this.#hides(key)) kept.push(key)
      if (found.length < limit || kept.length >= limit) return kept
      let last = found.at(-1) as ByteString
      if (removed.has(last)) last = this.#endOfRemovedRun(last, isDescending ? -1 : 1)
      const passed = this.#clearedAt(last) ?? { key: last, end: `${last}\u0000` }
      if (isDescending) end = passed.key
      else if (passed.end === null) return kept
      else from = passed.end
      if (end !== null && end <= from) return kept
    }
  }

  /**
   * Returns the last key of a run of removed keys, by a search for where the ranks in `removed` and below part ways.
   * A queue keeps removing its first keys, so each read of its head would otherwise walk them all.
   */
  #endOfRemovedRun(start: ByteString, direction: 1 | -1): ByteString {
    const { removed } = this.#changes
    const { versions } = this.#below
    const place = removed.rank(start)
    const rank = versions.rank(start)
    const keyAt = (steps: number): ByteString => removed.keyAt(place + direction * steps)
    const hasGap = (steps: number): boolean => versions.rank(keyAt(steps)) !== rank + direction * steps
    const available = direction === 1 ? removed.size - place : place + 1
    let reach = 1
    while (reach < available && !hasGap(reach)) reach *= 8
    return keyAt(firstWhere(Math.min(reach, available), hasGap) - 1)
  }

  /** Takes a version that has left this layer out of its size, and returns it. */
  #uncount(kv: KeyValue | undefined): KeyValue | undefined {
    if (kv !== undefined) this.#changes.bytes -= versionBytes(kv)
    return kv
  }
}

type KeyIndex = Pick<FixedVersions, 'keys'>

/** Yields the keys of a span, which it lists in growing pages. */
export function* walkKeys(index: KeyIndex, span: KeySpan, isDescending = false): Generator<ByteString> {
  let { key: from, end } = span
  for (let limit = listedFirst; ; limit = Math.min(4 * limit, maxListed)) {
    const keys = index.keys(from, end, limit, isDescending)
    yield* keys
    if (keys.length < limit) return
    if (isDescending) end = keys.at(-1) as ByteString
    else from = `${keys.at(-1)}\u0000`
  }
}

export interface SealedLayer {
  readonly layer: LayeredVersions
  /** Holds the layer until it is flushed. */
  readonly place: Below
}
