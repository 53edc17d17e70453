import { BTree } from '../base/btree.ts'
import type { ByteString } from '../base/bytes.ts'
import { firstWhere } from '../base/first-where.ts'
import { AlthingError } from '../contracts/errors.ts'
import type { KeyValue } from '../contracts/store.ts'
import { versionBytes } from './store-size.ts'
import type { VersionMap, VersionVisitor } from './version-map.ts'

/** The keys on disk cannot be read. It is never the reply to a command: the other replicas apply that command. */
export class UnreadableKeys extends AlthingError {}

/** Versions that never change. Every member throws {@link UnreadableKeys} rather than give a wrong answer. */
export interface FixedVersions {
  readonly size: number
  get(key: ByteString): KeyValue | undefined
  /** The number of smaller keys. */
  rank(key: ByteString): number
  /** The first `limit` keys with `from <= key < end`. */
  keys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[]
}

/** What lies under a layer. A flush puts the same content, on disk, in its place: for all clones at once. */
export interface Below {
  versions: FixedVersions
}

/** The difference between a layer and what lies under it. A key is in one tree at most. */
export interface Changes {
  /** Not below. */
  readonly added: BTree<ByteString, KeyValue>
  readonly updated: BTree<ByteString, KeyValue>
  readonly removed: BTree<ByteString, true>
  /** About the memory that they take. */
  bytes: number
}

export function noChanges(): Changes {
  return { added: new BTree(), updated: new BTree(), removed: new BTree(), bytes: 0 }
}

const removalBytes = 64
/** A scan lists few keys first, since most scans end early. */
const listedFirst = 8
const listedMax = 512

/** Recent changes in memory, over versions that are on disk or on their way there. */
export class LayeredVersions implements VersionMap, FixedVersions {
  #below: Below
  #changes: Changes

  constructor(below: Below, changes: Changes = noChanges()) {
    this.#below = below
    this.#changes = changes
  }

  get changes(): Readonly<Changes> {
    return this.#changes
  }

  get size(): number {
    return this.#below.versions.size + this.#changes.added.size - this.#changes.removed.size
  }

  get(key: ByteString): KeyValue | undefined {
    const { added, updated, removed } = this.#changes
    return (
      updated.get(key) ?? added.get(key) ?? (removed.has(key) ? undefined : this.#below.versions.get(key))
    )
  }

  set(key: ByteString, kv: KeyValue): KeyValue | undefined {
    const changes = this.#changes
    changes.bytes += versionBytes(kv)
    if (changes.added.has(key)) return this.#released(changes.added.set(key, kv))
    if (changes.updated.has(key)) return this.#released(changes.updated.set(key, kv))
    if (changes.removed.delete(key) === true) {
      changes.bytes -= key.length + removalBytes
      return changes.updated.set(key, kv)
    }
    const previous = this.#below.versions.get(key)
    const tree = previous === undefined ? changes.added : changes.updated
    tree.set(key, kv)
    return previous
  }

  delete(key: ByteString): KeyValue | undefined {
    const changes = this.#changes
    if (changes.removed.has(key)) return undefined
    const added = changes.added.delete(key)
    if (added !== undefined) return this.#released(added)
    const previous = this.#released(changes.updated.delete(key)) ?? this.#below.versions.get(key)
    if (previous === undefined) return undefined
    changes.removed.set(key, true)
    changes.bytes += key.length + removalBytes
    return previous
  }

  clone(): LayeredVersions {
    const { added, updated, removed, bytes } = this.#changes
    const changes = { added: added.clone(), updated: updated.clone(), removed: removed.clone(), bytes }
    return new LayeredVersions(this.#below, changes)
  }

  /** Moves the changes so far into a layer of their own, to be flushed. The content stays the same. */
  seal(): SealedLayer {
    const layer = new LayeredVersions(this.#below, this.#changes)
    this.#below = { versions: layer }
    this.#changes = noChanges()
    return { layer, place: this.#below }
  }

  /** Undoes the last {@link seal}, whose layer was not flushed. */
  unseal({ layer }: SealedLayer): void {
    const { added, updated, removed } = this.#changes
    const merged = layer.clone()
    for (const tree of [added, updated]) for (const kv of tree.values()) merged.set(kv.key, kv)
    for (const [key] of removed.entries()) merged.delete(key)
    this.#below = merged.#below
    this.#changes = merged.#changes
  }

  rank(key: ByteString): number {
    return this.#below.versions.rank(key) + this.#changes.added.rank(key) - this.#changes.removed.rank(key)
  }

  count(from: ByteString, end: ByteString | null): number {
    return Math.max(0, (end === null ? this.size : this.rank(end)) - this.rank(from))
  }

  keys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[] {
    if (end !== null && end <= from) return []
    const keys = this.#keptKeys(from, end, limit, isDescending)
    const kept = keys.length
    const add: VersionVisitor = (_, key) => keys.push(key) < kept + limit
    if (isDescending) this.#changes.added.scanBackwards(from, end, add)
    else this.#changes.added.scan(from, end, add)
    if (kept > 0 && keys.length > kept) keys.sort((a, b) => (a < b === isDescending ? 1 : -1))
    return keys.length > limit ? keys.slice(0, limit) : keys
  }

  scan(from: ByteString, end: ByteString | null, visit: VersionVisitor): void {
    for (const kv of this.#walk(from, end, false)) if (!visit(kv, kv.key)) return
  }

  scanBackwards(from: ByteString, end: ByteString | null, visit: VersionVisitor): void {
    for (const kv of this.#walk(from, end, true)) if (!visit(kv, kv.key)) return
  }

  values(): Iterable<KeyValue> {
    return this.#walk('', null, false)
  }

  *#walk(from: ByteString, end: ByteString | null, isDescending: boolean): Generator<KeyValue> {
    for (let limit = listedFirst; ; limit = Math.min(4 * limit, listedMax)) {
      const keys = this.keys(from, end, limit, isDescending)
      for (const key of keys) {
        const kv = this.get(key)
        if (kv === undefined) throw new UnreadableKeys('corrupt', 'a key in the index on disk has no value')
        yield kv
      }
      if (keys.length < limit) return
      if (isDescending) end = keys.at(-1) as ByteString
      else from = `${keys.at(-1)}\u0000`
    }
  }

  /** The keys below that were not removed: at least `limit`, if there are so many. */
  #keptKeys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[] {
    const { removed } = this.#changes
    const kept: ByteString[] = []
    for (;;) {
      const found = this.#below.versions.keys(from, end, limit, isDescending)
      for (const key of found) if (!removed.has(key)) kept.push(key)
      if (found.length < limit || kept.length >= limit) return kept
      let last = found.at(-1) as ByteString
      if (removed.has(last)) last = this.#endOfRemovedRun(last, isDescending ? -1 : 1)
      if (isDescending) end = last
      else from = `${last}\u0000`
    }
  }

  /** A queue removes its first keys again and again. Without this jump, each look at its head would walk through all of them. */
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

  #released(kv: KeyValue | undefined): KeyValue | undefined {
    if (kv !== undefined) this.#changes.bytes -= versionBytes(kv)
    return kv
  }
}

export interface SealedLayer {
  readonly layer: LayeredVersions
  /** Holds the layer until it is flushed. */
  readonly place: Below
}
