import type { ByteString } from '../base/bytes.ts'
import type { ValuesAre } from '../contracts/binary.ts'
import type { KeyValue } from '../contracts/store.ts'

/** An ordered map from each key to its current version: `BTree` in memory, or `LayeredVersions` on disk. */
export interface VersionMap {
  readonly size: number
  /** Reads a key. Returns `undefined` if it does not exist. */
  get(key: ByteString): KeyValue | undefined
  /** Loads keys from disk ahead of their use. */
  prefetch?(keys: readonly ByteString[], values?: ValuesAre): Promise<void> | undefined
  /** Sets a key and returns its previous value, if any. */
  set(key: ByteString, kv: KeyValue): KeyValue | undefined
  /** Deletes a key and returns its previous value, if any. */
  delete(key: ByteString): KeyValue | undefined
  /** Returns an independent copy. */
  clone(): VersionMap
  /** Counts the keys with `from <= key < end`. */
  count(from: ByteString, end: ByteString | null): number
  /** Returns up to `limit` keys with `from <= key < end`. */
  keys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[]
  /** Visits `from <= key < end` in ascending order, until `visit` returns false. It must not modify the map. */
  scan(from: ByteString, end: ByteString | null, visit: VersionVisitor): void
  /** Like {@link scan}, but in descending order. */
  scanBackwards(from: ByteString, end: ByteString | null, visit: VersionVisitor): void
  /** Iterates over all versions in key order. */
  values(): Iterable<KeyValue>
}

export type VersionReader = Pick<VersionMap, 'get' | 'count' | 'scan' | 'scanBackwards'>

/** Called for each key in a scan. Return false to stop. */
export type VersionVisitor = (kv: KeyValue, key: ByteString) => boolean

/** A store's state, or a snapshot being loaded, whose keys and values can move between memory and disk. */
export interface VersionHolder {
  /** The current version of each key. It may be replaced by a map with the same content. */
  versions: VersionMap
  /** The size of the current versions in bytes, as counted for the quota. */
  readonly versionBytes: number
  /** The peak size of the versions while loading. It exceeds `versionBytes` if the history has deletions. */
  readonly peakBytes?: number
}
