import { BTree } from '../base/btree.ts'
import type { ByteString } from '../base/bytes.ts'
import type { KeyValue, RangeRequest, WatchEvent } from '../contracts/store.ts'
import { eventsCovering, type History, type RevisionChanges } from './history.ts'
import { eventKey, eventRevision, isInRange, type KeySpan, keyValueBytes, spanOf } from './key-span.ts'
import type { VersionMap, VersionReader, VersionVisitor } from './version-map.ts'

/**
 * A view of the keys at an older revision, for one range request. It combines the current versions that are old
 * enough with those that later events replaced. Of the latter, it keeps only one more than the reply can hold, so
 * that a read from before a large delete stays small.
 */
export class PastVersions implements VersionReader {
  readonly #current: VersionMap
  readonly #request: RangeRequest
  readonly #span: KeySpan
  readonly #revision: number
  readonly #isDescending: boolean
  readonly #replaced = new BTree<ByteString, KeyValue>()
  /** The bytes of the reply that the replaced versions leave free. */
  #roomBytes: number
  /** Set once the reply is sure to end before this key. */
  #edgeKey: ByteString | undefined
  /** The keys deleted since the revision, minus those created. */
  #netDeleted = 0

  constructor(current: VersionMap, request: RangeRequest, revision: number, replyBytes: number) {
    this.#current = current
    this.#request = request
    this.#span = spanOf(request)
    this.#revision = revision
    this.#isDescending = request.order === 'descending'
    this.#roomBytes = request.countOnly === true ? 0 : replyBytes
  }

  /** Undoes all events after the revision. A page on disk that the reply cannot reach is only counted, and not read. */
  undo(history: History, pending: RevisionChanges): this {
    const span = this.#span
    const pages = [...history.pages(span, this.#revision + 1)]
    for (const page of this.#isDescending ? pages.reverse() : pages) {
      const isPageCovered =
        page.firstRevision > this.#revision && page.key >= span.key && page.end <= (span.end ?? page.end)
      if (isPageCovered && this.#isBeyond(this.#isDescending ? page.end : page.key))
        this.#netDeleted += page.deleted - page.created
      else this.#undoEvents(history.stored.read(page))
    }
    for (const record of history.records(this.#revision + 1)) this.#undoRevision(record)
    this.#undoRevision(pending)
    return this
  }

  get(key: ByteString): KeyValue | undefined {
    const kv = this.#replaced.get(key) ?? this.#current.get(key)
    return kv !== undefined && kv.modRevision <= this.#revision ? kv : undefined
  }

  count(): number {
    return this.#current.count(this.#span.key, this.#span.end) + this.#netDeleted
  }

  /** Merges the replaced versions into the current ones, in the request's order, whichever scan method is called. */
  scan(from: ByteString, end: ByteString | null, visit: VersionVisitor): void {
    const replaced = [...this.#replaced.values()]
    if (!this.#isDescending) replaced.reverse()
    let left = this.count()
    const emit = (kv: KeyValue): void => {
      left = visit(kv, kv.key) ? left - 1 : 0
    }
    this.#current[this.#isDescending ? 'scanBackwards' : 'scan'](from, end, (kv) => {
      while (left > 0 && replaced.length > 0 && !this.#isAfter((replaced.at(-1) as KeyValue).key, kv.key))
        emit(replaced.pop() as KeyValue)
      if (left > 0 && kv.modRevision <= this.#revision) emit(kv)
      return left > 0
    })
    while (left > 0 && replaced.length > 0) emit(replaced.pop() as KeyValue)
  }

  scanBackwards(from: ByteString, end: ByteString | null, visit: VersionVisitor): void {
    this.scan(from, end, visit)
  }

  #undoRevision(changes: RevisionChanges): void {
    const { removals } = changes
    this.#undoEvents(eventsCovering(changes, this.#span))
    if (removals === undefined) return
    for (const removal of removals) {
      this.#netDeleted += removal.count(this.#span)
      for (const kv of removal.versions(this.#span, this.#isDescending)) if (!this.#keep(kv)) break
    }
  }

  #undoEvents(events: readonly WatchEvent[]): void {
    const { key, end } = this.#span
    for (const event of events) {
      if (!isInRange(eventKey(event), key, end) || eventRevision(event) <= this.#revision) continue
      if (event.type === 'delete') this.#netDeleted++
      if (event.previous === undefined) this.#netDeleted--
      else this.#keep(event.previous)
    }
  }

  /**
   * Keeps a replaced version, and drops those that no longer fit in the reply. Returns false if it lies beyond them.
   */
  #keep(version: KeyValue): boolean {
    if (this.#isBeyond(version.key)) return false
    if (version.modRevision > this.#revision) return true
    const replaced = this.#replaced
    const limit = this.#request.limit || Infinity
    const kv = this.#request.keysOnly === true ? { ...version, value: noBytes } : version
    replaced.set(kv.key, kv)
    this.#roomBytes -= keyValueBytes(kv)
    while (replaced.size > limit || this.#roomBytes < 0) {
      this.#edgeKey = replaced.keyAt(this.#isDescending ? 0 : replaced.size - 1)
      const roomBytes = this.#roomBytes + keyValueBytes(replaced.get(this.#edgeKey) as KeyValue)
      if (replaced.size <= limit + 1 && roomBytes >= 0) break
      replaced.delete(this.#edgeKey)
      this.#roomBytes = roomBytes
    }
    return true
  }

  #isBeyond(key: ByteString): boolean {
    return this.#edgeKey !== undefined && this.#isAfter(key, this.#edgeKey)
  }

  #isAfter(a: ByteString, b: ByteString): boolean {
    return this.#isDescending ? a < b : a > b
  }
}

const noBytes = new Uint8Array(0)
