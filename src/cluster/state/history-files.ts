// The older history of a store, in an engine of its own.
//
//     "h" id    a page of events, as in a snapshot, each with its previous version
//
// A page is durable before a checkpoint lists it with its checksum, and is removed once a durable one omits it.
import { crc32 } from 'node:zlib'
import { assert } from '../../core/base/assert.ts'
import { errorText } from '../../core/base/error-text.ts'
import { InOrder } from '../../core/base/in-order.ts'
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { type AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { WatchEvent } from '../../core/contracts/store.ts'
import type { Disk, EngineView, StorageEngine } from '../../core/contracts/world.ts'
import type { History, HistoryPage, StoredHistory } from '../../core/model/history.ts'
import { eventKey, eventRevision, everyKey } from '../../core/model/key-span.ts'
import { UnreadableKeys } from '../../core/model/layered-versions.ts'
import { writeEvent } from '../../core/model/snapshot.ts'
import { readEvent } from '../../core/model/snapshot-reader.ts'
import { eventBytes, wholeEventBytes } from '../../core/model/store-size.ts'
import { corruptFile } from '../wal/failure-latch.ts'
import { cacheShares } from './cache-shares.ts'
import { removeEngineFolder } from './engine-folders.ts'

/** Where a store's engines are, for both its keys and its history. */
export interface EngineOptions {
  readonly disk: Disk
  readonly directory: string
  /** The number in the names of the engines' folders within `directory`. */
  readonly number: number
  /** The size of the store's whole cache. */
  readonly cacheBytes: number
  /** Called when a read finds damage. The read throws the same error. */
  damaged(error: AlthingError): void
}

const maxPageBytes = 256 * 1024
/** Pages are removed in groups of this many, whose keys differ only in the last character. */
const groupPages = 64

/** The engine may have pages with IDs from `firstId` up to, but excluding, `nextId`. */
export interface PageIds {
  readonly firstId: number
  readonly nextId: number
}

/** Stores and reads the pages of a store's older history. It opens its engine only with the first page. */
export class HistoryFiles {
  ids: PageIds = { firstId: 0, nextId: 0 }
  readonly #options: EngineOptions
  readonly #folder: string
  readonly #steps = new InOrder()
  #engine: StorageEngine | undefined
  /** Caches the last page read, since watchers tend to be at the same revision. */
  #lastRead: { readonly id: number; readonly events: readonly WatchEvent[] } | undefined
  #isClosed = false

  constructor(options: EngineOptions) {
    this.#options = options
    this.#folder = `${options.directory}/keys-${options.number}-history`
  }

  /** Opens the pages that a checkpoint lists. */
  async open(ids: PageIds, pages: readonly HistoryPage[]): Promise<StoredHistory> {
    this.ids = ids
    return this.#storedHistory(await this.#withEngine(async (engine) => engine), pages)
  }

  /**
   * Returns the revision up to which history should move to disk, or 0.
   * A large delete (`removals`) always moves, because the flush drops the versions that it removed.
   */
  dueRevision(history: History): number {
    const share = history.stored.pages.length > 0 ? cacheShares.spilledHistory : cacheShares.history
    const keptBytes = share * this.#options.cacheBytes
    let bytes = 0
    let due = 0
    for (const { revision, events, removals } of history.records().toReversed()) {
      for (const event of events) bytes += wholeEventBytes(event)
      // The newest `keptBytes` stay in memory, and nothing moves until there is twice as much.
      if (due === 0 && (bytes > keptBytes || removals !== undefined)) due = revision
      if (bytes > 2 * keptBytes || removals !== undefined) return due
    }
    return 0
  }

  /** Moves the history up to `revision` into pages, and yields each one's size. Do not change `history` meanwhile. */
  async *move(history: History, revision: number): AsyncGenerator<number, void> {
    const pages = [...history.stored.pages]
    const events = history.after(0).events(everyKey, 0, revision)
    for (const pageEvents of inPages(events, Math.min(maxPageBytes, this.#options.cacheBytes / 8))) {
      yield await this.#withEngine(async (engine) => {
        const { page, content } = encodePage(this.ids.nextId, pageEvents)
        this.ids = { ...this.ids, nextId: page.id + 1 }
        pages.push(page)
        await engine.write([[pageKey(page.id), content]])
        return page.bytes
      })
    }
    await this.#withEngine(async (engine) => {
      await engine.settle()
      history.moved(revision, this.#storedHistory(engine, pages))
    })
  }

  /** Removes the pages before `neededId`. Those that a frozen state may still read are left for a later call. */
  async sweep(neededId: number): Promise<void> {
    const dropGroup = async (engine: StorageEngine): Promise<boolean> => {
      const { firstId } = this.ids
      const end = firstId + groupPages
      if (end > neededId) return false
      if (engine.drop === undefined)
        await engine.write(Array.from({ length: groupPages }, (_, i) => [pageKey(firstId + i), undefined]))
      await engine.settle()
      if ((await engine.drop?.(pageKey(firstId).slice(0, -1), 0, end)) === false) return false
      this.ids = { ...this.ids, firstId: end }
      return true
    }
    while (this.#engine !== undefined && (await this.#withEngine(dropGroup)));
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#steps.run(async () => {
      await this.#engine?.close()
      this.#engine = undefined
    })
  }

  /** Runs `work` with the engine, one call at a time. Rejects with `unavailable` once closed. */
  #withEngine<T>(work: (engine: StorageEngine) => Promise<T>): Promise<T> {
    return this.#steps.run(async () => {
      if (this.#isClosed) throw noLongerOnDisk()
      try {
        this.#engine ??= await this.#openEngine()
        return await work(this.#engine)
      } catch (error) {
        throw isAlthingError(error, 'corrupt') ? damage(this.#options, error) : error
      }
    })
  }

  async #openEngine(): Promise<StorageEngine> {
    const { disk, directory } = this.#options
    assert(disk.openEngine !== undefined, 'the disk has an engine')
    const isNew = this.ids.nextId === 0
    if (isNew) {
      // A crash may have left a folder that no checkpoint refers to.
      await disk.makeDirectory(this.#folder)
      await removeEngineFolder(disk, this.#folder)
      await disk.makeDirectory(this.#folder)
      await disk.syncDirectory(directory)
    }
    return await disk.openEngine(this.#folder, isNew)
  }

  #storedHistory(engine: StorageEngine, pages: readonly HistoryPage[]): StoredHistory {
    const view = engine.view(pages[0]?.id ?? this.ids.nextId)
    return { pages, read: (page) => this.#read(view, page) }
  }

  #read(view: EngineView, { id, checksum }: HistoryPage): readonly WatchEvent[] {
    if (this.#isClosed) throw noLongerOnDisk()
    if (this.#lastRead?.id === id) return this.#lastRead.events
    try {
      const content = view.get(pageKey(id))
      if (content === undefined || crc32(content) !== checksum)
        throw new Error(`page ${id} of the store's history on disk is damaged: it has a checksum mismatch`)
      const reader = new BinaryReader(content, 'a page of the history')
      const events: WatchEvent[] = []
      while (!reader.isAtEnd) events.push(readEvent(reader, (_, previous) => previous))
      this.#lastRead = { id, events }
      return events
    } catch (cause) {
      throw reportUnreadable(this.#options, cause)
    }
  }
}

export function damage({ directory, number }: EngineOptions, cause: unknown): AlthingError {
  return corruptFile(`${directory}/keys-${number}-*`, undefined, errorText(cause))
}

/** Reports a failed read to `options.damaged`, and returns the error for the reader. */
export function reportUnreadable(options: EngineOptions, cause: unknown): AlthingError {
  const error = isAlthingError(cause, 'disk-failed') ? cause : damage(options, cause)
  options.damaged(error)
  return new UnreadableKeys(error.code, error.message, { details: error.details })
}

export function noLongerOnDisk(): AlthingError {
  return new UnreadableKeys(
    'unavailable',
    'the version of the store that was being read is no longer on disk; retry the read',
  )
}

/** Keys sort by ID, so that the engine only ever appends. */
function pageKey(id: number): string {
  const group = Math.floor(id / groupPages)
    .toString(16)
    .padStart(12, '0')
  return `h${group}${String.fromCharCode('0'.charCodeAt(0) + (id % groupPages))}`
}

function* inPages(events: Iterable<WatchEvent>, maxBytes: number): Generator<WatchEvent[]> {
  let page: WatchEvent[] = []
  let bytes = 0
  for (const event of events) {
    page.push(event)
    bytes += wholeEventBytes(event)
    if (bytes < maxBytes) continue
    yield page
    page = []
    bytes = 0
  }
  if (page.length > 0) yield page
}

function encodePage(id: number, events: readonly WatchEvent[]): { page: HistoryPage; content: Uint8Array } {
  // The size is only a first guess.
  const writer = new BinaryWriter(384 * events.length)
  const sums = { created: 0, deleted: 0, bytes: 0 }
  for (const event of events) {
    writeEvent(writer, eventRevision(event), event, Infinity)
    sums.bytes += eventBytes(event.previous)
    if (event.type === 'delete') sums.deleted++
    if (event.previous === undefined) sums.created++
  }
  const keys = events.map(eventKey)
  const content = writer.finish()
  const page = {
    ...sums,
    id,
    checksum: crc32(content),
    firstRevision: eventRevision(events[0] as WatchEvent),
    lastRevision: eventRevision(events.at(-1) as WatchEvent),
    key: keys.reduce((a, b) => (a < b ? a : b)),
    end: `${keys.reduce((a, b) => (a > b ? a : b))}\u0000`,
  }
  return { page, content }
}
