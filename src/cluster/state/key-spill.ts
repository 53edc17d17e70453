import { assert } from '../../core/base/assert.ts'
import { BTree } from '../../core/base/btree.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { LayeredVersions, noChanges } from '../../core/model/layered-versions.ts'
import type { VersionHolder, VersionMap } from '../../core/model/version-map.ts'
import { cacheShares } from './cache-shares.ts'
import type { KeyFiles } from './key-files.ts'

/** Creates empty key files, or resolves with `undefined` if the keys must stay in memory. */
export type CreateFiles = () => Promise<KeyFiles | undefined>

/** Moves a snapshot's keys to disk while it is being read, once they or their history outgrow the cache. */
export class KeySpill {
  files: KeyFiles | undefined
  readonly #reader: VersionHolder
  readonly #cacheBytes: number
  #create: CreateFiles | undefined

  constructor(reader: VersionHolder, cacheBytes: number, create: CreateFiles) {
    this.#reader = reader
    this.#cacheBytes = cacheBytes
    this.#create = create
  }

  /** Await it after each chunk. Resolves with whether it has written keys. */
  async spillIfNeeded(historyBytes = 0): Promise<boolean> {
    const isTooLarge =
      (this.#reader.peakBytes ?? this.#reader.versionBytes) > this.#cacheBytes ||
      historyBytes > cacheShares.historyInMemory * this.#cacheBytes
    if (this.#create !== undefined && isTooLarge) {
      this.files = await this.#create()
      this.#create = undefined
    }
    if (this.files === undefined) return false
    const layered = layOver(this.#reader, this.files)
    if (layered.changes.bytes < cacheShares.flush * this.#cacheBytes) return false
    await this.files.flush(layered.seal())
    return true
  }
}

/** Returns the holder's versions as a layer over `files`. Versions in memory become changes over empty files. */
export function layOver(holder: VersionHolder, files: KeyFiles): LayeredVersions {
  const { versions: added, versionBytes: bytes } = holder
  if (added instanceof LayeredVersions) return added
  assert(added instanceof BTree && files.stored.size === 0, 'a store moves from memory into empty files')
  const layered = new LayeredVersions({ versions: files.stored }, { ...noChanges(), added, bytes })
  holder.versions = layered
  return layered
}

export function* copyToMemory(versions: VersionMap): Generator<void, VersionMap, undefined> {
  const tree = new BTree<ByteString, KeyValue>()
  for (const kv of versions.values()) {
    tree.set(kv.key, kv)
    if (tree.size % 128 === 0) yield
  }
  return tree
}
