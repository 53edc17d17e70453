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
import {
  compacted,
  eventKey,
  keyValueBytes,
  rangeEnd,
  rangeOfTree,
  type ReplyBudget,
} from '../../../core/model/key-space.ts'
import { positionOf } from './division.ts'
import { ShardHistory } from './shard-history.ts'
import { holds, type Spans } from './spans.ts'

/** Which keys a shard serves. */
export interface Ownership {
  readonly by: Division
  readonly spans: Spans
  /** See `MappedShard`. */
  readonly epoch: number
  readonly since: number
  /** The tree may have keys outside the spans: on their way in, or not yet swept out. */
  readonly hasStrangers: boolean
}

/** The keys of a shard, with the members that the store's transactions need. Keys outside its spans are invisible. */
export class ShardKeys {
  readonly tree = new BTree<ByteString, KeyValue>()
  readonly history: ShardHistory
  ownership: Ownership
  /** What `put` and `delete` give their changes. */
  revision = 0
  #bytes = 0
  readonly #leased = new Map<LeaseId, Set<ByteString>>()

  constructor(ownership: Ownership, historyFloor: number) {
    this.ownership = ownership
    this.history = new ShardHistory(historyFloor)
  }

  get bytes(): number {
    return this.#bytes
  }

  get leases(): ReadonlyMap<LeaseId, unknown> {
    return this.#leased
  }

  owns(key: ByteString): boolean {
    return holds(this.ownership.spans, positionOf(this.ownership.by, key))
  }

  keysOf(lease: LeaseId): ByteString[] {
    return [...(this.#leased.get(lease) ?? [])].filter((key) => this.owns(key)).sort()
  }

  get(key: ByteString): KeyValue | undefined {
    return this.tree.get(key)
  }

  put(key: ByteString, value: Uint8Array, lease: LeaseId | 'keep'): KeyValue | undefined {
    const previous = this.tree.get(key)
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

  /** Without an event: the key comes from another shard, or from a snapshot. */
  place(kv: KeyValue): void {
    this.#uncount(this.tree.set(kv.key, kv))
    this.#bytes += keyValueBytes(kv)
    if (kv.lease !== 0) this.#leased.set(kv.lease, (this.#leased.get(kv.lease) ?? new Set()).add(kv.key))
  }

  /** Without an event. */
  remove(key: ByteString): KeyValue | undefined {
    const previous = this.tree.delete(key)
    this.#uncount(previous)
    return previous
  }

  keysIn(range: KeyRange, tree = this.tree): KeyValue[] {
    const kvs: KeyValue[] = []
    tree.scan(range.key, rangeEnd(range), (kv) => {
      if (!this.ownership.hasStrangers || this.owns(kv.key)) kvs.push(kv)
      return true
    })
    return kvs
  }

  /** Throws `compacted`. The caller sees to it that the revision is not in the future. */
  assertReadable(revision: number): void {
    const oldest = Math.max(this.history.floor, this.ownership.since)
    if (revision < oldest) throw compacted(revision, oldest)
  }

  range(request: RangeRequest, budget: ReplyBudget = { bytes: storeLimits.rangeReplyBytesMax }): RangeReply {
    const tree = request.revision === undefined ? this.tree : this.#treeAt(request.revision, request)
    const isVisible = this.ownership.hasStrangers ? (key: ByteString) => this.owns(key) : undefined
    const { kvs, count, more } = rangeOfTree(tree, request, budget, isVisible)
    return { revision: this.revision, kvs, count, more }
  }

  #treeAt(revision: number, range: KeyRange): BTree<ByteString, KeyValue> {
    this.assertReadable(revision)
    const later = [...this.history.after(revision, range)]
    const tree = later.length === 0 ? this.tree : this.tree.clone()
    for (const event of later.reverse()) {
      if (event.previous === undefined) tree.delete(eventKey(event))
      else tree.set(eventKey(event), event.previous)
    }
    return tree
  }

  #uncount(kv: KeyValue | undefined): void {
    if (kv === undefined) return
    this.#bytes -= keyValueBytes(kv)
    const keys = this.#leased.get(kv.lease)
    if (keys?.delete(kv.key) === true && keys.size === 0) this.#leased.delete(kv.lease)
  }
}
