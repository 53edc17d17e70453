import { assert } from '../base/assert.ts'
import { BTree } from '../base/btree.ts'
import type { ByteString } from '../base/bytes.ts'
import { AlthingError, invalidArgument, refusal } from '../contracts/errors.ts'
import {
  type KeyRange,
  type KeyValue,
  type LeaseId,
  type RangeReply,
  type RangeRequest,
  storeLimits,
  type WatchEvent,
} from '../contracts/store.ts'
import { History, type RevisionChanges } from './history.ts'
import { KeySums } from './key-sums.ts'
import { LayeredVersions } from './layered-versions.ts'
import { PastVersions } from './past-versions.ts'
import { Removal } from './removal.ts'
import type { StateDigest } from './state-digest.ts'
import { versionBytes } from './store-size.ts'
import type { StoreChange } from './types.ts'
import { eventKey, eventRevision, type KeySpan, keyValueBytes, rangeEnd, spanOf } from './key-span.ts'
import type { VersionMap, VersionReader } from './version-map.ts'

export { eventKey, eventRevision, isInRange, keyValueBytes, rangeEnd } from './key-span.ts'

/** Leaves half of the safe integers for later writes. */
const maxSkippedRevision = 2 ** 52
const sampledKeys = 16
/** Finding and deleting a key takes about as long as reading this much. */
const seekBytes = 2_048

/** An immutable snapshot of the key space. */
export interface FrozenKeySpace {
  readonly revision: number
  readonly compactRevision: number
  readonly current: VersionMap
  readonly history: History
}

/** The bytes that a reply may still take. The ranges of one transaction share it. */
export interface ReplyBudget {
  bytes: number
}

/**
 * The store's keys at all revisions since the last compaction. `current` maps each live key to its newest version.
 * `history` holds each revision's events, with the versions that they replaced.
 *
 * An older revision is read by undoing the events after it. So a write costs one tree change and one push, a deleted
 * key leaves nothing in the tree, and compaction touches no key. The price is that a read at an older revision takes
 * time in proportion to the changes since.
 *
 * `put` and `delete` change `current` at once, and `commit` gives their events the next revision. The caller must
 * ensure that nothing can fail in between, and that no key is changed twice.
 */
export class KeySpace {
  readonly history: History
  /** A delete may read this many bytes from disk. A larger one becomes a {@link Removal}. */
  largeDeleteBytes = Infinity
  #revision: number
  #compactRevision: number
  #current: VersionMap
  #pending: WatchEvent[] = []
  #removals: Removal[] | undefined
  /** The bytes that deletes have read since the last commit. */
  #readBytes = 0
  /** The size and checksum of the current versions. */
  readonly #sums: KeySums

  /** `sums` must describe `state.current`. */
  constructor(state?: FrozenKeySpace, sums: KeySums = new KeySums()) {
    this.#revision = state?.revision ?? 1
    this.#compactRevision = state?.compactRevision ?? 0
    this.#current = state?.current.clone() ?? new BTree<ByteString, KeyValue>()
    this.history = state?.history.clone() ?? new History()
    this.#sums = sums
  }

  get versions(): VersionMap {
    return this.#current
  }

  /** Replaces the map by one with the same content. */
  set versions(versions: VersionMap) {
    this.#current = versions
  }

  get sums(): KeySums {
    return this.#sums
  }

  /** The size of the keys and the history, by the formula of `store-size.ts`. */
  get bytes(): number {
    return this.#sums.bytes + this.historyBytes
  }

  /** The part that compaction can free. */
  get historyBytes(): number {
    return this.history.bytes
  }

  get digest(): StateDigest {
    return this.#sums.digest
  }

  get revision(): number {
    return this.#revision
  }

  get compactRevision(): number {
    return this.#compactRevision
  }

  get size(): number {
    return this.#current.size
  }

  get revisionsKept(): number {
    return this.#revision - Math.max(1, this.#compactRevision)
  }

  get(key: ByteString): KeyValue | undefined {
    return this.#current.get(key)
  }

  /** Writes a key, and returns its previous version. The caller must not modify `value` afterwards. */
  put(key: ByteString, value: Uint8Array, lease: LeaseId | 'keep'): KeyValue | undefined {
    const revision = this.#revision + 1
    const kv = {
      key,
      value,
      createRevision: revision,
      modRevision: revision,
      version: 1,
      lease: lease === 'keep' ? 0 : lease,
    }
    // The map keeps this very object, so it is completed afterwards. That saves a second lookup.
    const previous = this.#current.set(key, kv)
    if (previous !== undefined) {
      // All versions of a key share one string.
      kv.key = previous.key
      kv.createRevision = previous.createRevision
      kv.version = previous.version + 1
      if (lease === 'keep') kv.lease = previous.lease
      this.#sums.remove(previous)
    }
    this.#sums.add(kv)
    this.#pending.push(previous === undefined ? { type: 'put', kv } : { type: 'put', kv, previous })
    return previous
  }

  /** Deletes a key, and returns its previous version. A missing key causes no event. */
  delete(key: ByteString): KeyValue | undefined {
    const previous = this.#current.delete(key)
    if (previous === undefined) return undefined
    this.#sums.remove(previous)
    this.#pending.push({ type: 'delete', key, modRevision: this.#revision + 1, previous })
    return previous
  }

  /**
   * Deletes a span, or the given keys, as a {@link Removal} if reading them from disk would take long. Returns their
   * number, or 0 if they are few enough for the caller to delete one by one.
   */
  deleteLarge(span: KeySpan, keys?: BTree<ByteString, true>): number {
    const current = this.#current
    if (!(current instanceof LayeredVersions)) return 0
    const maxBytes = Math.max(this.largeDeleteBytes - this.#readBytes, this.largeDeleteBytes / 16)
    let count = 0
    let bytes = 0
    for (const kv of current.walk(span, false, keys)) {
      count++
      bytes += versionBytes(kv)
      this.#readBytes += versionBytes(kv)
      // The number of a lease's keys is known, so a sample tells whether they are too many.
      const expectedBytes = count === sampledKeys ? (keys?.size ?? 0) * (bytes / count + seekBytes) : 0
      if (count === 1 || Math.max(bytes, expectedBytes) <= maxBytes) continue
      const bytesEach = Math.floor(Math.min(bytes / count, this.#sums.bytes / current.size))
      const removal = new Removal(current.clone(), span, bytesEach, keys)
      if (keys === undefined) current.clear(span)
      else current.deleteAll(keys)
      this.#sums.removeLater(removal)
      this.#removals = [...(this.#removals ?? []), removal]
      return removal.size
    }
    return 0
  }

  /** Commits the pending changes as the next revision. Returns `undefined` if there are none. */
  commit(): RevisionChanges | undefined {
    if (!this.#isChanging) return undefined
    const events = this.#pending
    if (events.length > 1) events.sort((a, b) => (eventKey(a) < eventKey(b) ? -1 : 1))
    const record = this.history.append(++this.#revision, events, this.#removals)
    this.#pending = []
    this.#removals = undefined
    this.#readBytes = 0
    return record
  }

  range(request: RangeRequest, budget: ReplyBudget = { bytes: storeLimits.rangeReplyBytesMax }): RangeReply {
    const { revision } = request
    const isCurrent = revision === undefined || (revision === this.#revision && !this.#isChanging)
    const { kvs, count, more } = rangeOfTree(
      isCurrent ? this.#current : this.#versionsAt(request, revision, budget),
      request,
      budget,
    )
    return { revision: this.#revision, kvs, count, more }
  }

  /** Returns the current keys of a range, in order, without any limit. */
  keysIn(range: KeyRange): KeyValue[] {
    if (range.end !== undefined) return this.scan(range.key, range.end, Infinity, false)
    const kv = this.#current.get(range.key)
    return kv === undefined ? [] : [kv]
  }

  scan(from: ByteString, end: ByteString | null, limit: number, isDescending: boolean): KeyValue[] {
    const kvs: KeyValue[] = []
    const visit = (kv: KeyValue): boolean => kvs.push(kv) < limit
    if (isDescending) this.#current.scanBackwards(from, end, visit)
    else this.#current.scan(from, end, visit)
    return kvs
  }

  /** Throws `compacted` or `future-revision` if this revision cannot be read. */
  assertReadable(revision: number): void {
    if (revision > this.#revision) throw futureRevision(revision, this.#revision)
    if (revision < this.#compactRevision) throw compacted(revision, this.#compactRevision)
  }

  eventsBetween(range: KeyRange, from: number, to: number): StoreChange[] {
    if (from <= this.#compactRevision) throw compacted(from, this.#compactRevision)
    if (range.end === undefined && this.#isUnchangedSince(range.key, from)) return []
    const changes: StoreChange[] = []
    let events: WatchEvent[] = []
    for (const event of this.history.events(spanOf(range), from, to)) {
      const revision = eventRevision(event)
      if (changes.at(-1)?.revision !== revision) {
        events = []
        changes.push({ revision, events, leasesGranted: [], leasesEnded: [] })
      }
      events.push(event)
    }
    return changes
  }

  /** Drops the history that reads at `revision` and later do not need. Idempotent. */
  compact(revision: number): void {
    if (revision > this.#revision) throw futureRevision(revision, this.#revision)
    if (revision <= this.#compactRevision) return
    this.history.compact(revision)
    this.#compactRevision = revision
  }

  /** Skips ahead to a revision, if it is not reached yet. That drops the history, which can have no gaps. */
  skipTo(revision: number): void {
    if (revision > maxSkippedRevision) throw invalidArgument('revision', revision, 'at most 2^52')
    if (revision <= this.#revision) return
    this.#revision = revision
    this.compact(revision)
  }

  freeze(): FrozenKeySpace {
    assert(!this.#isChanging, 'a key space is frozen between transactions only')
    return {
      revision: this.#revision,
      compactRevision: this.#compactRevision,
      current: this.#current.clone(),
      history: this.history.clone(),
    }
  }

  /** A shortcut that spares a walk of the history. Thousands of lock holders watch keys that hardly ever change. */
  #isUnchangedSince(key: ByteString, revision: number): boolean {
    const kv = this.#current.get(key)
    return kv !== undefined && kv.modRevision < revision
  }

  get #isChanging(): boolean {
    return this.#pending.length > 0 || this.#removals !== undefined
  }

  /** Returns a view of an older revision, which is valid only for this request. */
  #versionsAt(request: RangeRequest, revision: number, { bytes }: ReplyBudget): VersionReader {
    this.assertReadable(revision)
    if (request.end === undefined && this.#isUnchangedSince(request.key, revision + 1)) return this.#current
    const pending = { revision: this.#revision + 1, events: this.#pending, removals: this.#removals }
    return new PastVersions(this.#current, request, revision, bytes).undo(this.history, pending)
  }
}

/** Answers a range request from a map of versions, within the request's limit and the budget. */
export function rangeOfTree(
  tree: VersionReader,
  request: RangeRequest,
  budget: ReplyBudget,
): Omit<RangeReply, 'revision'> {
  const end = rangeEnd(request)
  const limit = request.limit || Infinity
  const kvs: KeyValue[] = []
  let count = 0
  let more = false
  const visit = (kv: KeyValue): boolean => {
    if (request.countOnly === true) return false
    const shown = request.keysOnly === true ? { ...kv, value: new Uint8Array(0) } : kv
    const bytes = keyValueBytes(shown)
    more = kvs.length >= limit || bytes > budget.bytes
    if (more) return false
    budget.bytes -= bytes
    kvs.push(shown)
    return true
  }
  if (request.end === undefined) {
    const kv = tree.get(request.key)
    if (kv !== undefined) visit(kv)
    count = kv === undefined ? 0 : 1
  } else if (end === null || end > request.key) {
    count = tree.count(request.key, end)
    if (request.order === 'descending') tree.scanBackwards(request.key, end, visit)
    else tree.scan(request.key, end, visit)
  }
  return { kvs, count, more }
}

export function compacted(revision: number, compactRevision: number): AlthingError {
  return refusal(
    'compacted',
    `revision ${revision} has been compacted away: the oldest that can be read is ${compactRevision}, the first event kept is of ${compactRevision + 1}`,
    { compactRevision },
  )
}

export function futureRevision(revision: number, newest: number): AlthingError {
  return refusal('future-revision', `revision ${revision} does not exist yet: the newest is ${newest}`, {
    revision: newest,
  })
}
