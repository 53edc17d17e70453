import { BTree } from '../../../core/base/btree.ts'
import type { ByteString } from '../../../core/base/bytes.ts'
import type { Division } from '../../../core/contracts/shards.ts'
import {
  type KeyRange,
  type KeyValue,
  type LeaseId,
  type RangeReply,
  type RangeRequest,
  storeLimits,
} from '../../../core/contracts/store.ts'
import { compacted, eventKey, rangeOfTree, type ReplyBudget } from '../../../core/model/key-space.ts'
import { everyKey, type KeySpan, rangeEnd } from '../../../core/model/key-span.ts'
import { KeySums } from '../../../core/model/key-sums.ts'
import { LayeredVersions, walkKeys } from '../../../core/model/layered-versions.ts'
import { LeasedKeys } from '../../../core/model/leased-keys.ts'
import { Removal } from '../../../core/model/removal.ts'
import { plainBytes, versionBytes } from '../../../core/model/store-size.ts'
import type { VersionMap, VersionReader, VersionVisitor } from '../../../core/model/version-map.ts'
import { positionOf } from './division.ts'
import { ShardHistory } from './shard-history.ts'
import { holds, type Spans } from './spans.ts'

/** Which keys a shard serves. */
export interface Ownership {
  readonly by: Division
  readonly spans: Spans
  /** The id of the last key transfer that changed `spans`, or 0. */
  readonly epoch: number
  /** The revision at which keys last moved in. Earlier revisions cannot be read here. */
  readonly since: number
  /** Whether the shard may hold keys outside its spans, which are staged for a transfer or not yet swept. */
  readonly hasStrangers: boolean
}

/** A large delete truncates a shard's history, so its threshold is this many times a store's `largeDeleteBytes`. */
const largeDeleteFactor = 32

/** A shard's keys, in the shape that the store's transaction code needs. Keys outside its spans are invisible. */
export class ShardKeys {
  versions: VersionMap = new BTree<ByteString, KeyValue>()
  /** The total size of the keys. A shard does not use its hash. */
  sums = new KeySums()
  leased = new LeasedKeys()
  largeDeleteBytes = Infinity
  readonly history: ShardHistory
  ownership: Ownership
  /** The revision that `put` and `delete` give their changes. */
  revision = 0

  constructor(ownership: Ownership, historyFloor: number) {
    this.ownership = ownership
    this.history = new ShardHistory(historyFloor)
  }

  get bytes(): number {
    return plainBytes(this.versions.size, this.sums.bytes)
  }

  get versionBytes(): number {
    return this.sums.bytes
  }

  get leases(): ReadonlyMap<LeaseId, unknown> {
    return this.leased.leases
  }

  owns(key: ByteString): boolean {
    return holds(this.ownership.spans, positionOf(this.ownership.by, key))
  }

  keysOf(lease: LeaseId): ByteString[] {
    return this.leased.of(lease).filter((key) => this.owns(key))
  }

  get(key: ByteString): KeyValue | undefined {
    return this.versions.get(key)
  }

  put(key: ByteString, value: Uint8Array, lease: LeaseId | 'keep'): KeyValue | undefined {
    const previous = this.versions.get(key)
    const kv: KeyValue = {
      key,
      value,
      createRevision: previous?.createRevision ?? this.revision,
      modRevision: this.revision,
      version: (previous?.version ?? 0) + 1,
      lease: lease === 'keep' ? (previous?.lease ?? 0) : lease,
    }
    this.place(kv)
    this.history.add(previous === undefined ? { type: 'put', kv } : { type: 'put', kv, previous })
    return previous
  }

  delete(key: ByteString): KeyValue | undefined {
    const previous = this.remove(key)
    if (previous !== undefined)
      this.history.add({ type: 'delete', key, modRevision: this.revision, previous })
    return previous
  }

  /**
   * Deletes the keys in `span`, or only `names`, without reading their values, and returns their number. The history
   * then starts after this revision. Returns 0 and deletes nothing unless the keys are on disk and large enough.
   */
  deleteLarge(span: KeySpan, names?: readonly ByteString[]): number {
    const { versions } = this
    if (!(versions instanceof LayeredVersions)) return 0
    const meanBytes = Math.floor(this.sums.bytes / Math.max(1, versions.size))
    // The whole span can be cleared only if every key in it is to go. Otherwise the keys are listed.
    const listed = names ?? (this.ownership.hasStrangers ? [...this.#ownKeys(versions, span)] : undefined)
    const count = listed?.length ?? versions.count(span.key, span.end)
    if (count * meanBytes <= largeDeleteFactor * this.largeDeleteBytes) return 0
    if (listed === undefined) {
      this.sums.removeLater(new Removal(versions.clone(), span, meanBytes, undefined))
      versions.clear(span)
      this.leased.clear(span)
    } else {
      const keys = new BTree<ByteString, true>()
      for (const key of listed) keys.set(key, true)
      this.sums.removeLater(new Removal(versions.clone(), span, meanBytes, keys))
      versions.deleteAll(keys)
      for (const [key, lease] of this.leased.clone().entries())
        if (keys.has(key)) this.leased.move(key, lease, 0)
    }
    this.history.forget(this.revision)
    return count
  }

  /** Stores a key from another shard or from a snapshot, without recording an event. */
  place(kv: KeyValue): void {
    this.#uncount(this.versions.set(kv.key, kv))
    this.sums.addBytes(versionBytes(kv))
    this.leased.move(kv.key, 0, kv.lease)
  }

  /** Removes a key without recording an event. */
  remove(key: ByteString): KeyValue | undefined {
    const previous = this.versions.delete(key)
    this.#uncount(previous)
    return previous
  }

  keysIn(range: KeyRange): KeyValue[] {
    const kvs: KeyValue[] = []
    this.#visible(this.versions).scan(range.key, rangeEnd(range), (kv) => kvs.push(kv) > 0)
    return kvs
  }

  /** Returns the shard's own keys as of now. The shard may change while they are read. */
  freeze(): Iterable<KeyValue> {
    const frozen = new ShardKeys(this.ownership, 0)
    const versions = this.versions.clone()
    return (function* () {
      for (const key of frozen.#ownKeys(versions, everyKey)) yield versions.get(key) as KeyValue
    })()
  }

  /** Throws `compacted` if the revision is too old. The caller must ensure that it is not in the future. */
  assertReadable(revision: number): void {
    const oldest = Math.max(this.history.floor, this.ownership.since)
    if (revision < oldest) throw compacted(revision, oldest)
  }

  range(request: RangeRequest, budget: ReplyBudget = { bytes: storeLimits.rangeReplyBytesMax }): RangeReply {
    const tree = request.revision === undefined ? this.versions : this.#treeAt(request.revision, request)
    const { kvs, count, more } = rangeOfTree(this.#visible(tree), request, budget)
    return { revision: this.revision, kvs, count, more }
  }

  /** Returns a view without the keys that this shard does not own. Their values are not read, but a count must scan. */
  #visible(versions: VersionMap): VersionReader {
    if (!this.ownership.hasStrangers) return versions
    const scan =
      (isDescending: boolean) => (from: ByteString, end: ByteString | null, visit: VersionVisitor) => {
        for (const key of this.#ownKeys(versions, { key: from, end }, isDescending))
          if (!visit(versions.get(key) as KeyValue, key)) return
      }
    return {
      get: (key) => (this.owns(key) ? versions.get(key) : undefined),
      count: (key, end) => {
        let count = 0
        for (const _ of this.#ownKeys(versions, { key, end })) count++
        return count
      },
      scan: scan(false),
      scanBackwards: scan(true),
    }
  }

  *#ownKeys(versions: VersionMap, span: KeySpan, isDescending = false): Generator<ByteString> {
    for (const key of walkKeys(versions, span, isDescending)) if (this.owns(key)) yield key
  }

  /** Rebuilds a range as it was at a revision, by undoing the later changes on a copy. */
  #treeAt(revision: number, range: KeyRange): VersionMap {
    this.assertReadable(revision)
    const later = [...this.history.after(revision, range)]
    const tree = later.length === 0 ? this.versions : this.versions.clone()
    for (const event of later.reverse()) {
      if (event.previous === undefined) tree.delete(eventKey(event))
      else tree.set(eventKey(event), event.previous)
    }
    return tree
  }

  #uncount(kv: KeyValue | undefined): void {
    if (kv === undefined) return
    this.sums.addBytes(-versionBytes(kv))
    this.leased.move(kv.key, kv.lease, 0)
  }
}
