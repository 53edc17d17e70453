import type { ByteString } from '../../core/base/bytes.ts'
import { firstWhere } from '../../core/base/first-where.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { EngineView } from '../../core/contracts/world.ts'
import type { FixedVersions } from '../../core/model/layered-versions.ts'
import { versionBytes } from '../../core/model/store-size.ts'
import { type PageDirectory, readPage } from './key-pages.ts'
import { checksumKey, decodeVersion, type Head, valueKey } from './key-records.ts'
import { RecentCache } from './recent-cache.ts'

export interface StoredVersionsOptions {
  readonly values: EngineView
  readonly index: EngineView
  readonly head: Head
  readonly directory: PageDirectory
  /** For values and pages together. */
  readonly cacheBytes: number
  /** Reports a read that failed, and returns the error to throw. */
  unreadable(cause: unknown): AlthingError
}

/** The versions in the engines, as one flush has left them. */
export class StoredVersions implements FixedVersions {
  readonly options: StoredVersionsOptions
  readonly size: number
  readonly #versions: RecentCache<ByteString, KeyValue>
  readonly #pages: RecentCache<number, readonly ByteString[]>
  /** A put asks for its key twice. */
  #absentKey: ByteString | undefined

  constructor(options: StoredVersionsOptions) {
    this.options = options
    this.size = options.directory.keyCount
    this.#versions = new RecentCache<ByteString, KeyValue>(options.cacheBytes / 2, versionBytes)
    this.#pages = new RecentCache(
      options.cacheBytes / 2,
      (keys) => keys.length * (32 + (keys[0]?.length ?? 0)),
    )
  }

  get(key: ByteString): KeyValue | undefined {
    if (key > this.options.head.lastKey || key === this.#absentKey) return undefined
    return this.#versions.get(key) ?? this.#read(key)
  }

  rank(key: ByteString): number {
    const { directory } = this.options
    const page = directory.pageOf(key)
    return page < 0 ? 0 : (directory.ranks[page] as number) + placeIn(this.#page(page), key)
  }

  keys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[] {
    const low = this.rank(from)
    const high = end === null ? this.size : this.rank(end)
    if (!isDescending) return this.#between(low, Math.min(high, low + limit))
    return this.#between(Math.max(low, high - limit), high).reverse()
  }

  /** The keys with ranks from `low` up to `high`. */
  #between(low: number, high: number): ByteString[] {
    const { ranks } = this.options.directory
    const keys: ByteString[] = []
    let page = firstWhere(ranks.length, (at) => (ranks[at] as number) > low) - 1
    for (let rank = low; rank < high; rank = low + keys.length, page++) {
      const first = ranks[page] as number
      keys.push(...this.#page(page).slice(rank - first, high - first))
    }
    return keys
  }

  #read(key: ByteString): KeyValue | undefined {
    const { values, index } = this.options
    try {
      const kv = decodeVersion(key, values.get(valueKey(key)), index.get(checksumKey(key)))
      if (kv === undefined) this.#absentKey = key
      else this.#versions.add(key, kv)
      return kv
    } catch (cause) {
      throw this.options.unreadable(cause)
    }
  }

  #page(page: number): readonly ByteString[] {
    const cached = this.#pages.get(page)
    if (cached !== undefined) return cached
    try {
      const keys = readPage(this.options.index, this.options.directory.ids[page] as number)
      this.#pages.add(page, keys)
      return keys
    } catch (cause) {
      throw this.options.unreadable(cause)
    }
  }
}

function placeIn(keys: readonly ByteString[], key: ByteString): number {
  return firstWhere(keys.length, (at) => (keys[at] as ByteString) >= key)
}
