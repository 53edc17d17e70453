import type { ByteString } from '../../core/base/bytes.ts'
import { firstWhere } from '../../core/base/first-where.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { EngineView } from '../../core/contracts/world.ts'
import type { FixedVersions } from '../../core/model/layered-versions.ts'
import { versionBytes } from '../../core/model/store-size.ts'
import type { KeyDirectory, SectionCache, SectionHandle } from './key-directory.ts'
import { KeyList } from './key-list.ts'
import { decodeVersion } from './key-records.ts'
import { fingerprintOf, noRow, Section, severalRows } from './key-section.ts'
import type { Address } from './key-segments.ts'
import { RecentCache } from './recent-cache.ts'

export interface StoredVersionsOptions {
  readonly values: EngineView
  readonly directory: KeyDirectory
  readonly sections: SectionCache
  /** For values and pages together. */
  readonly cacheBytes: number
  /** Reports a read that failed, and returns the error to throw. */
  unreadable(cause: unknown): AlthingError
}

/** The versions in the engines, as one flush has left them. With its section in memory, a key nearly always takes one read, and an absent key none. */
export class StoredVersions implements FixedVersions {
  readonly options: StoredVersionsOptions
  readonly size: number
  readonly #versions: RecentCache<ByteString, KeyValue>
  readonly #pages: RecentCache<Address, KeyList>
  /** A put asks for its key twice. */
  #absentKey: ByteString | undefined

  constructor(options: StoredVersionsOptions) {
    this.options = options
    this.size = options.directory.keyCount
    this.#versions = new RecentCache<ByteString, KeyValue>(options.cacheBytes / 2, versionBytes)
    this.#pages = new RecentCache(options.cacheBytes / 2, ({ record }) => record.length + 256)
  }

  get(key: ByteString): KeyValue | undefined {
    if (key === this.#absentKey) return undefined
    const cached = this.#versions.get(key)
    if (cached !== undefined) return cached
    const kv = this.#reading(() => this.#version(key))
    if (kv === undefined) this.#absentKey = key
    else this.#versions.add(key, kv)
    return kv
  }

  rank(key: ByteString): number {
    const { directory } = this.options
    const at = directory.sectionOf(key)
    if (at < 0) return 0
    return (directory.ranks[at] as number) + this.#reading(() => this.#rankIn(this.section(at), key))
  }

  keys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[] {
    const low = this.rank(from)
    const high = end === null ? this.size : this.rank(end)
    return this.#reading(() =>
      isDescending
        ? this.#between(Math.max(low, high - limit), high).reverse()
        : this.#between(low, Math.min(high, low + limit)),
    )
  }

  /** For a flush, as are the next two. They throw `corrupt` without reporting it. */
  record(address: Address): Buffer {
    return this.options.directory.segments.get(this.options.values, address)
  }

  section(at: number): Section {
    const handle = this.options.directory.sections[at] as SectionHandle
    return handle.cached ?? this.options.sections.add(handle, new Section(this.record(handle.address)))
  }

  /** For an absent key: `noRow`, or the row of another. */
  rowOf(section: Section, key: ByteString): number {
    const row = section.find(section.firstKeys.floor(key), fingerprintOf(key))
    return row === severalRows ? Math.min(this.#rankIn(section, key), section.keyCount - 1) : row
  }

  #version(key: ByteString): KeyValue | undefined {
    const { directory } = this.options
    const at = directory.sectionOf(key)
    if (at < 0) return undefined
    const section = this.section(at)
    const row = this.rowOf(section, key)
    if (row === noRow) return undefined
    return decodeVersion(key, this.record(section.address(row, directory.patches[at] as Buffer)))
  }

  #rankIn(section: Section, key: ByteString): number {
    const page = section.firstKeys.floor(key)
    return section.firstRow(page) + this.#page(section.pageAddress(page)).rank(key)
  }

  /** The keys with ranks from `low` up to `high`. */
  #between(low: number, high: number): ByteString[] {
    const { ranks } = this.options.directory
    const keys: ByteString[] = []
    for (let rank = low; rank < high; rank = low + keys.length) {
      const at = firstWhere(ranks.length, (each) => (ranks[each] as number) > rank) - 1
      const section = this.section(at)
      const row = rank - (ranks[at] as number)
      const page = firstWhere(section.firstKeys.count, (each) => section.firstRow(each + 1) > row)
      const list = this.#page(section.pageAddress(page))
      for (let i = row - section.firstRow(page); i < list.count && low + keys.length < high; i++)
        keys.push(list.at(i))
    }
    return keys
  }

  #page(address: Address): KeyList {
    const cached = this.#pages.get(address)
    if (cached !== undefined) return cached
    const page = new KeyList(this.record(address))
    this.#pages.add(address, page)
    return page
  }

  #reading<T>(read: () => T): T {
    try {
      return read()
    } catch (cause) {
      throw this.options.unreadable(cause)
    }
  }
}
