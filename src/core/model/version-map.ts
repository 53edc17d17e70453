import type { ByteString } from '../base/bytes.ts'
import type { ValuesAre } from '../contracts/binary.ts'
import type { KeyValue } from '../contracts/store.ts'

/** The newest version of each key, in key order. `BTree` is the one in memory and describes the members. `LayeredVersions` reads from disk. */
export interface VersionMap {
  readonly size: number
  get(key: ByteString): KeyValue | undefined
  prefetch?(keys: readonly ByteString[], values?: ValuesAre): Promise<void> | undefined
  set(key: ByteString, kv: KeyValue): KeyValue | undefined
  delete(key: ByteString): KeyValue | undefined
  clone(): VersionMap
  count(from: ByteString, end: ByteString | null): number
  keys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[]
  scan(from: ByteString, end: ByteString | null, visit: VersionVisitor): void
  scanBackwards(from: ByteString, end: ByteString | null, visit: VersionVisitor): void
  values(): Iterable<KeyValue>
}

export type VersionReader = Pick<VersionMap, 'get' | 'count' | 'scan' | 'scanBackwards'>

/** Returns whether the scan goes on. */
export type VersionVisitor = (kv: KeyValue, key: ByteString) => boolean

/** A model, or a snapshot that is being read, whose versions can move between memory and disk. */
export interface VersionHolder {
  /** May be replaced by a map with the same content. */
  versions: VersionMap
  /** Of the versions, by the formula of `store-size.ts`. */
  readonly versionBytes: number
  /** More, where a snapshot's history has deleted versions. */
  readonly peakBytes?: number
}
