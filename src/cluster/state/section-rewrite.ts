// Keeps a store's keys on disk in order. An engine's iterators are asynchronous and cannot count, so the keys are
// listed in pages, and the pages in sections. See `key-records.ts`.
import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyDirectory, SectionHandle } from './key-directory.ts'
import { KeyList } from './key-list.ts'
import { type Page, pairBytes, readAddress, Section } from './key-section.ts'
import { type Address, addressBytes, slotOf } from './key-segments.ts'
import type { StoredVersions } from './stored-versions.ts'

/** A page or a section that has shrunk below its `min` is merged with the next. */
const pageKeys = { min: 16, max: 64 }
const sectionPages = { min: 8, max: 32 }
const noPatches = Buffer.alloc(0)

export interface SectionRewriteOptions {
  readonly old: StoredVersions
  /** The patches of each old section, including this flush's updates. */
  readonly patches: readonly Buffer[]
  /** Marks the slots of the segments that are being emptied. */
  readonly victims: Uint8Array | undefined
  readonly additions: Cursor<readonly [ByteString, Address]>
  readonly removals: Pick<Cursor<unknown>, 'key' | 'isBefore' | 'take'>
  /** The new directory, to which the sections are added. */
  readonly directory: KeyDirectory
}

/** The part of a flush that rewrites the pages in which keys were created or deleted, and their sections. */
export class SectionRewrite {
  readonly #options: SectionRewriteOptions
  /** The keys that are not yet written to a page. `#rows` has the addresses of their versions. */
  readonly #keys: ByteString[] = []
  readonly #rows: Address[] = []
  /** The pages that are not yet written to a section. */
  readonly #pages: Page[] = []

  constructor(options: SectionRewriteOptions) {
    this.#options = options
  }

  /** Rewrites each section whose keys change, and keeps the others. The caller may pause at each `yield`. */
  *steps(): Generator<void> {
    const { old, patches, directory } = this.#options
    const { sections } = old.options.directory
    for (const [sectionIndex, handle] of sections.entries()) {
      const end = sections[sectionIndex + 1]?.firstKey
      if (this.#pages.length > 0 || this.#isChangedBefore(end) || this.#needsRewrite(sectionIndex, handle))
        yield* this.#rewrite(sectionIndex, handle, end)
      else yield directory.add(handle, patches[sectionIndex] as Buffer)
    }
    yield* this.#addBefore(undefined)
    this.#writeRemainingPages()
    this.#writeRemainingSections()
  }

  #isChangedBefore(end: ByteString | undefined): boolean {
    const { additions, removals } = this.#options
    return this.#keys.length > 0 || additions.isBefore(end) || removals.isBefore(end)
  }

  /** Whether a section must be rewritten because it has many patches, or is in a segment that is being emptied. */
  #needsRewrite(sectionIndex: number, { keyCount, address }: SectionHandle): boolean {
    const { old, patches, victims } = this.#options
    // The limit is 1/10 to 1/25 of the keys. It varies, or an even load would rewrite all sections in one flush.
    if ((patches[sectionIndex] as Buffer).length / pairBytes > keyCount / (10 + (sectionIndex % 16)))
      return true
    if (victims === undefined) return false
    const section = old.section(sectionIndex)
    for (let page = 0; page < section.firstKeys.count; page++)
      if (this.#mustMove(section.pageAddress(page))) return true
    return this.#mustMove(address)
  }

  #mustMove(address: Address): boolean {
    return this.#options.victims?.[slotOf(address)] === 1
  }

  *#rewrite(
    sectionIndex: number,
    handle: SectionHandle,
    sectionEnd: ByteString | undefined,
  ): Generator<void> {
    const { old, patches, directory } = this.#options
    const pages = old.section(sectionIndex).pages(patches[sectionIndex] as Buffer)
    directory.segments.release(handle.address)
    old.options.sections.remove(handle)
    for (const [i, page] of pages.entries()) {
      const end = pages[i + 1]?.firstKey ?? sectionEnd
      if (this.#isChangedBefore(end) || this.#mustMove(page.address)) yield* this.#merge(page, end)
      else this.#pages.push(page)
    }
    if (this.#pages.length >= sectionPages.min) this.#writeRemainingSections()
    yield
  }

  /** Merges a page's keys with the additions and removals before `end`. */
  *#merge({ address, rows }: Page, end: ByteString | undefined): Generator<void> {
    const { old, additions, removals, directory } = this.#options
    const list = new KeyList(old.record(address))
    const keys = list.all()
    const nextAddition = (): number => (additions.key === undefined ? keys.length : list.rank(additions.key))
    directory.segments.release(address)
    for (let i = 0, next = nextAddition(); i < keys.length; i++) {
      const key = keys[i] as ByteString
      const row = readAddress(rows, i * addressBytes)
      if (i === next) {
        yield* this.#addBefore(key)
        next = nextAddition()
      }
      if (removals.key === key) {
        removals.take()
        yield directory.segments.release(row)
      } else this.#keep(key, row)
    }
    yield* this.#addBefore(end)
    if (this.#keys.length >= pageKeys.min) this.#writeRemainingPages()
    yield
  }

  /** Adds the new keys before `end`. Keys that are added in order fill their pages and sections completely. */
  *#addBefore(end: ByteString | undefined): Generator<void> {
    const { additions } = this.#options
    while (additions.isBefore(end)) {
      this.#keep(...additions.take())
      if (this.#keys.length < 2 * pageKeys.max) continue
      this.#writePage(pageKeys.max)
      if (this.#pages.length >= 2 * sectionPages.max) this.#writeSection(sectionPages.max)
      yield
    }
  }

  #keep(key: ByteString, row: Address): void {
    this.#keys.push(key)
    this.#rows.push(row)
  }

  #writeRemainingPages(): void {
    while (this.#keys.length > 0) this.#writePage(evenPart(this.#keys.length, pageKeys.max))
  }

  #writeRemainingSections(): void {
    while (this.#pages.length > 0) this.#writeSection(evenPart(this.#pages.length, sectionPages.max))
  }

  #writePage(count: number): void {
    const keys = this.#keys.splice(0, count)
    const rows = Buffer.allocUnsafe(count * addressBytes)
    let offset = 0
    for (const row of this.#rows.splice(0, count)) offset = rows.writeUIntLE(row, offset, addressBytes)
    const address = this.#options.directory.segments.append(KeyList.of(keys).record)
    this.#pages.push({ firstKey: keys[0] as ByteString, address, rows })
  }

  #writeSection(count: number): void {
    const { old, directory } = this.#options
    const section = Section.of(this.#pages.splice(0, count))
    const address = directory.segments.append(section.record)
    const handle = {
      firstKey: section.firstKeys.at(0),
      keyCount: section.keyCount,
      address,
      cached: undefined,
    }
    old.options.sections.add(handle, section)
    directory.add(handle, noPatches)
  }
}

function evenPart(count: number, max: number): number {
  return Math.ceil(count / Math.ceil(count / max))
}

/** Iterates over items in key order, and can peek at the next key. */
export class Cursor<Item> {
  key: ByteString | undefined
  #item: Item | undefined
  readonly #items: Iterator<Item>
  readonly #keyOf: (item: Item) => ByteString

  constructor(items: Iterable<Item>, keyOf: (item: Item) => ByteString) {
    this.#items = items[Symbol.iterator]()
    this.#keyOf = keyOf
    this.take()
  }

  /** Whether the next key is before `end`. An `end` of `undefined` is after every key. */
  isBefore(end: ByteString | undefined): boolean {
    return this.key !== undefined && (end === undefined || this.key < end)
  }

  take(): Item {
    const item = this.#item
    const next = this.#items.next()
    this.#item = next.value
    this.key = next.done === true ? undefined : this.#keyOf(next.value)
    return item as Item
  }
}
