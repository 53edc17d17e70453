import type { ByteString } from '../../core/base/bytes.ts'
import { firstWhere } from '../../core/base/first-where.ts'
import type { ValuesAre } from '../../core/contracts/binary.ts'
import { type AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { EngineView, FoundRecords } from '../../core/contracts/world.ts'
import { ChangedKeys, hashOf } from '../../core/model/changed-keys.ts'
import type { FixedVersions } from '../../core/model/layered-versions.ts'
import { versionBytes } from '../../core/model/store-size.ts'
import type { KeyDirectory, SectionCache, SectionHandle } from './key-directory.ts'
import { KeyList } from './key-list.ts'
import { decodeVersion } from './key-records.ts'
import { noRow, Section, severalRows } from './key-section.ts'
import { type Address, bytesOf, fingerprintMask } from './key-segments.ts'
import { RecentCache } from './recent-cache.ts'

export interface StoredVersionsOptions {
  readonly values: EngineView
  readonly directory: KeyDirectory
  readonly sections: SectionCache
  /** The cache size for values and pages together. */
  readonly cacheBytes: number
  /** Reports a read that failed, and returns the error to throw. */
  unreadable(cause: unknown): AlthingError
}

interface MissingRecord {
  readonly address: Address
  readonly isVersion: boolean
  /** Puts the record into its cache. */
  keep(record: Buffer): void
}

/** A lookup reads at most three records: a section, a page and a version. */
const lookupDepth = 3
const absentSlots = 1_024
/** A cache this small is replaced before its entries leave the garbage collector's young generation. */
const firstReadBytes = 256 * 1024
/** A key counts as read before if that was within up to this many first reads. */
const maxFirstReads = 32_768

/**
 * Reads a store's keys from disk, as of one flush. The directory names the key's section, whose row for the key has
 * the address of its version (the key with its value). If the section is cached, a key nearly always takes one read,
 * and an absent key none. `key-records.ts` has the layout.
 */
export class StoredVersions implements FixedVersions {
  readonly options: StoredVersionsOptions
  readonly size: number
  /** The main cache. It is keyed by hash, since newer versions of V8 intern each string that a map is asked for. */
  readonly #versions: RecentCache<number, KeyValue>
  /** The cache for a key's first read. Most are read only once, and in the main cache would burden the collector. */
  readonly #firstReads: RecentCache<number, KeyValue>
  #readBefore = new ChangedKeys()
  #firstReadCount = 0
  readonly #pages: RecentCache<Address, KeyList>
  /** Recently missed keys. A key is looked up several times in a row: by a prefetch, a comparison and a put. */
  readonly #absent = Array.from<ByteString | undefined>({ length: absentSlots })

  constructor(options: StoredVersionsOptions) {
    this.options = options
    this.size = options.directory.keyCount
    this.#versions = new RecentCache<number, KeyValue>(options.cacheBytes / 2, versionBytes)
    this.#firstReads = new RecentCache<number, KeyValue>(
      Math.min(firstReadBytes, options.cacheBytes / 2),
      versionBytes,
    )
    this.#pages = new RecentCache(options.cacheBytes / 2, ({ record }) => record.length + 256)
  }

  get(key: ByteString, isOnce = false, hash = hashOf(key)): KeyValue | undefined {
    if (this.#absent[hash & (absentSlots - 1)] === key) return undefined
    const cached = this.#cached(key, hash)
    if (cached !== undefined) return cached
    const kv = this.#reportingErrors(() => this.#readVersion(key, hash))
    if (kv === undefined) this.#noteAbsent(key, hash)
    else if (!isOnce) this.#cache(kv, hash)
    return kv
  }

  prefetch(keys: readonly ByteString[], values?: ValuesAre): Promise<void> | undefined {
    try {
      return this.#prefetch(keys, values, lookupDepth)?.catch(ignorePrefetchError)
    } catch (error) {
      return ignorePrefetchError(error)
    }
  }

  rank(key: ByteString): number {
    const { directory } = this.options
    const sectionIndex = directory.sectionOf(key)
    if (sectionIndex < 0) return 0
    return (
      (directory.ranks[sectionIndex] as number) +
      this.#reportingErrors(() => this.#rankIn(this.section(sectionIndex), key))
    )
  }

  keys(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): ByteString[] {
    const low = this.rank(from)
    const high = end === null ? this.size : this.rank(end)
    return this.#reportingErrors(() =>
      isDescending
        ? this.#keysByRank(Math.max(low, high - limit), high).reverse()
        : this.#keysByRank(low, Math.min(high, low + limit)),
    )
  }

  /** Reads a record. This and the next two methods serve flushes, and throw `corrupt` without reporting it. */
  record(address: Address): Buffer {
    return this.options.directory.segments.get(this.options.values, address)
  }

  section(sectionIndex: number): Section {
    const handle = this.options.directory.sections[sectionIndex] as SectionHandle
    return handle.cached ?? this.options.sections.add(handle, new Section(this.record(handle.address)))
  }

  /** The key's row. For an absent key, it returns `noRow` or another key's row. */
  rowOf(section: Section, key: ByteString, hash = hashOf(key)): number {
    const row = section.find(section.firstKeys.floor(key), hash & fingerprintMask)
    return row === severalRows ? Math.min(this.#rankIn(section, key), section.keyCount - 1) : row
  }

  #cached(key: ByteString, hash: number): KeyValue | undefined {
    const kv = this.#versions.get(hash) ?? this.#firstReads.get(hash)
    return kv?.key === key ? kv : undefined
  }

  #cache(kv: KeyValue, hash: number): void {
    if (this.#readBefore.mayHave(hash)) return this.#versions.add(hash, kv)
    if (++this.#firstReadCount % maxFirstReads === 0) this.#readBefore = new ChangedKeys()
    this.#readBefore.add(hash)
    this.#firstReads.add(hash, kv)
  }

  #readVersion(key: ByteString, hash: number): KeyValue | undefined {
    const { directory } = this.options
    const sectionIndex = directory.sectionOf(key)
    if (sectionIndex < 0) return undefined
    const section = this.section(sectionIndex)
    const row = this.rowOf(section, key, hash)
    if (row === noRow) return undefined
    return decodeVersion(key, this.record(section.address(row, directory.patches[sectionIndex] as Buffer)))
  }

  /** Reads the next uncached record for each key, and repeats for the keys that have not reached their version. */
  #prefetch(
    keys: readonly ByteString[],
    valuesAre: ValuesAre | undefined,
    depth: number,
  ): Promise<void> | undefined {
    const { values, directory, cacheBytes } = this.options
    const reads = new Map<Address, MissingRecord>()
    const unfinished: ByteString[] = []
    let bytesLeft = cacheBytes / 8
    for (const key of keys) {
      const missing = bytesLeft > 0 ? this.#nextRecordToRead(key, valuesAre) : undefined
      if (missing === undefined) continue
      reads.set(missing.address, missing)
      if (missing.isVersion) bytesLeft -= bytesOf(missing.address)
      else unfinished.push(key)
    }
    if (reads.size === 0) return undefined
    const all = [...reads.values()]
    const names = all.map(({ address }) => directory.segments.nameOf(address))
    const cacheAndContinue = (records: FoundRecords): Promise<void> | undefined => {
      for (const [i, { address, keep }] of all.entries())
        keep(directory.segments.checked(address, records[i]))
      return depth > 1 ? this.#prefetch(unfinished, valuesAre, depth - 1) : undefined
    }
    const records = values.getMany?.(names) ?? names.map((name) => values.get(name))
    return 'then' in records ? records.then(cacheAndContinue) : cacheAndContinue(records)
  }

  #nextRecordToRead(key: ByteString, valuesAre: ValuesAre | undefined): MissingRecord | undefined {
    const { directory, sections } = this.options
    const hash = hashOf(key)
    const cached = this.#cached(key, hash)
    // Promote it, since the cache of first reads might drop it before the key is used.
    if (cached !== undefined && this.#versions.get(hash) !== cached) this.#versions.add(hash, cached)
    const sectionIndex = cached === undefined ? directory.sectionOf(key) : -1
    if (sectionIndex < 0) return undefined
    const handle = directory.sections[sectionIndex] as SectionHandle
    const section = handle.cached
    if (section === undefined) {
      const keep = (record: Buffer): unknown => handle.cached ?? sections.add(handle, new Section(record))
      return { address: handle.address, isVersion: false, keep }
    }
    const page = section.firstKeys.floor(key)
    let row = section.find(page, hash & fingerprintMask)
    if (row === noRow) return this.#noteAbsent(key, hash)
    if (row === severalRows) {
      const address = section.pageAddress(page)
      if (this.#pages.get(address) === undefined)
        return { address, isVersion: false, keep: (record) => this.#pages.add(address, new KeyList(record)) }
      row = this.rowOf(section, key, hash)
    }
    const keep = (record: Buffer): void => {
      const kv = decodeVersion(key, record, valuesAre)
      if (kv !== undefined) this.#versions.add(hash, kv)
    }
    return { address: section.address(row, directory.patches[sectionIndex] as Buffer), isVersion: true, keep }
  }

  #noteAbsent(key: ByteString, hash: number): undefined {
    this.#absent[hash & (absentSlots - 1)] = key
  }

  #rankIn(section: Section, key: ByteString): number {
    const page = section.firstKeys.floor(key)
    return section.firstRow(page) + this.#page(section.pageAddress(page)).rank(key)
  }

  /** The keys with ranks from `low` up to, but excluding, `high`. */
  #keysByRank(low: number, high: number): ByteString[] {
    const { ranks } = this.options.directory
    const keys: ByteString[] = []
    for (let rank = low; rank < high; rank = low + keys.length) {
      const sectionIndex = firstWhere(ranks.length, (each) => (ranks[each] as number) > rank) - 1
      const section = this.section(sectionIndex)
      const row = rank - (ranks[sectionIndex] as number)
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

  #reportingErrors<T>(read: () => T): T {
    try {
      return read()
    } catch (cause) {
      throw this.options.unreadable(cause)
    }
  }
}

/** Ignores a failed prefetch. The read that needs the record meets the same failure, and reports it. */
function ignorePrefetchError(error: unknown): undefined {
  if (!isAlthingError(error)) throw error
}
