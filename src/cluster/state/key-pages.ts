// The order of the keys on disk. An engine's iterators are asynchronous and cannot count, so the keys are also listed in pages.
// Only a key that is created or deleted changes its page.
import type { ByteString } from '../../core/base/bytes.ts'
import { firstWhere } from '../../core/base/first-where.ts'
import { BinaryWriter, readList } from '../../core/contracts/binary.ts'
import type { EngineRecord, EngineView } from '../../core/contracts/world.ts'
import type { Changes } from '../../core/model/layered-versions.ts'
import { checkedRecord, type Head, pageKey, readChecked } from './key-records.ts'

const pageKeysMax = 128
/** A page that has shrunk below this joins the next. */
const pageKeysMin = 24
const pagesPerPart = 4_096

/** Page `i` holds the keys from `fences[i]` up to the next fence, and `ranks[i]` keys come before it. No page is empty. */
export class PageDirectory {
  readonly fences: ByteString[] = []
  readonly ids: number[] = []
  readonly ranks: number[] = [0]

  static read(index: EngineView, partIds: readonly number[]): PageDirectory {
    const directory = new PageDirectory()
    for (const id of partIds) {
      const reader = readChecked(index, pageKey(id))
      while (!reader.isAtEnd) directory.add(reader.byteString(), reader.uint(), reader.uint())
    }
    return directory
  }

  get keyCount(): number {
    return this.ranks.at(-1) as number
  }

  add(fence: ByteString, id: number, keyCount: number): void {
    this.fences.push(this.ids.length === 0 ? '' : fence)
    this.ids.push(id)
    this.ranks.push(this.keyCount + keyCount)
  }

  countIn(page: number): number {
    return (this.ranks[page + 1] as number) - (this.ranks[page] as number)
  }

  /** The page where `key` belongs; -1 when there is none. */
  pageOf(key: ByteString): number {
    return firstWhere(this.fences.length, (page) => (this.fences[page] as ByteString) > key) - 1
  }
}

export function readPage(index: EngineView, id: number): ByteString[] {
  return readList(readChecked(index, pageKey(id)), (reader) => reader.byteString())
}

/** Works out the pages that follow from one layer's changes. The old pages stay as they are, for the readers of the old directory. */
export class PageRewrite {
  readonly #index: EngineView
  readonly #old: PageDirectory
  readonly #head: Head
  readonly #garbageIds: number[] = []
  #directory: PageDirectory
  #directoryIds: readonly number[]
  #nextId: number
  #lastKey: ByteString
  /** Keys that wait for their page, which begins at `#fence`. */
  #keys: ByteString[] = []
  #fence: ByteString = ''

  constructor(index: EngineView, head: Head, directory: PageDirectory) {
    this.#index = index
    this.#head = head
    this.#old = directory
    this.#directory = directory
    this.#directoryIds = head.directoryIds
    this.#nextId = head.nextId
    this.#lastKey = head.lastKey
  }

  /** Valid once {@link records} has ended. */
  get result(): { readonly head: Head; readonly directory: PageDirectory } {
    const head = {
      flushes: this.#head.flushes + 1,
      nextId: this.#nextId,
      lastKey: this.#lastKey,
      directoryIds: this.#directoryIds,
      garbageIds: this.#garbageIds,
    }
    return { head, directory: this.#directory }
  }

  *records({ added, removed }: Changes): Generator<EngineRecord> {
    for (const id of this.#head.garbageIds) yield [pageKey(id), undefined]
    if (added.size + removed.size === 0) return
    this.#directory = new PageDirectory()
    const { fences, ids } = this.#old
    const additions = new Cursor(added.entries())
    const removals = new Cursor(removed.entries())
    for (let page = 0; page < Math.max(1, ids.length); page++) {
      const [id, fence = '', end] = [ids[page], fences[page], fences[page + 1]]
      if (this.#keys.length === 0) this.#fence = fence
      if (
        this.#keys.length === 0 &&
        id !== undefined &&
        !additions.isBefore(end) &&
        !removals.isBefore(end)
      ) {
        this.#directory.add(fence, id, this.#old.countIn(page))
        continue
      }
      if (id !== undefined) this.#garbageIds.push(id)
      for (const key of id === undefined ? [] : readPage(this.#index, id)) {
        while (additions.isBefore(key)) this.#keys.push(additions.take())
        if (removals.key === key) removals.take()
        else this.#keys.push(key)
      }
      while (additions.isBefore(end)) {
        if (this.#keys.push(additions.take()) >= 2 * pageKeysMax) yield* this.#fullPages()
      }
      if (this.#keys.length >= pageKeysMin || end === undefined) yield* this.#evenPages()
    }
    yield* this.#directoryRecords()
  }

  /** Keys that come in order leave their pages full. */
  *#fullPages(): Generator<EngineRecord> {
    const keys = this.#keys
    let start = 0
    for (; keys.length - start >= 2 * pageKeysMax; start += pageKeysMax)
      yield this.#page(start, start + pageKeysMax)
    this.#keys = keys.slice(start)
  }

  *#evenPages(): Generator<EngineRecord> {
    const { length } = this.#keys
    const each = Math.ceil(length / Math.ceil(length / pageKeysMax))
    for (let start = 0; start < length; start += each) yield this.#page(start, Math.min(length, start + each))
    this.#keys = []
  }

  #page(start: number, end: number): EngineRecord {
    const keys = this.#keys
    const last = keys[end - 1] as ByteString
    const writer = new BinaryWriter((end - start) * (last.length + 2) + 8)
    writer.uint(end - start)
    for (let i = start; i < end; i++) writer.byteString(keys[i] as ByteString)
    const id = this.#nextId++
    this.#directory.add(this.#fence, id, end - start)
    if (last > this.#lastKey) this.#lastKey = last
    if (end < keys.length) this.#fence = fenceBetween(last, keys[end] as ByteString)
    return checkedRecord(pageKey(id), writer)
  }

  *#directoryRecords(): Generator<EngineRecord> {
    const directory = this.#directory
    const partIds: number[] = []
    for (let first = 0; first < directory.ids.length; first += pagesPerPart) {
      const writer = new BinaryWriter(32 * pagesPerPart)
      for (let page = first; page < Math.min(first + pagesPerPart, directory.ids.length); page++) {
        writer.byteString(directory.fences[page] as ByteString)
        writer.uint(directory.ids[page] as number)
        writer.uint(directory.countIn(page))
      }
      partIds.push(this.#nextId)
      yield checkedRecord(pageKey(this.#nextId++), writer)
    }
    this.#garbageIds.push(...this.#directoryIds)
    this.#directoryIds = partIds
  }
}

/** The shortest start of `next` that is greater than `last`: fences stay in memory. */
function fenceBetween(last: ByteString, next: ByteString): ByteString {
  let shared = 0
  while (last.charCodeAt(shared) === next.charCodeAt(shared)) shared++
  return next.slice(0, shared + 1)
}

class Cursor {
  key: ByteString | undefined
  readonly #entries: Iterator<readonly [ByteString, unknown], void>

  constructor(entries: Iterator<readonly [ByteString, unknown], void>) {
    this.#entries = entries
    this.take()
  }

  /** Every key is before `undefined`. */
  isBefore(end: ByteString | undefined): boolean {
    return this.key !== undefined && (end === undefined || this.key < end)
  }

  take(): ByteString {
    const { key } = this
    const next = this.#entries.next()
    this.key = next.done === true ? undefined : next.value[0]
    return key as ByteString
  }
}
