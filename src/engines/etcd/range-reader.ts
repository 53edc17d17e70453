import type { ByteString } from '../../core/base/bytes.ts'
import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import {
  type CallOptions,
  type KeyRange,
  type KeyValue,
  type RangeReply,
  type RangeRequest,
  type ReadOptions,
  readsOwnCopy,
  storeLimits,
} from '../../core/contracts/store.ts'
import { type EtcdCalls, unary } from './calls.ts'
import { etcdRange, etcdRangeRequest, rangeReplyOf } from './key-ranges.ts'
import { methods } from './messages.ts'
import { revisionOf } from './txn-plan.ts'

/** The page size after a reply was too large. This many of etcd's largest default values fit in one message. */
const pageKeys = 32

/** Reads ranges of any size from etcd, and finds out the revisions that it does not report. */
export class RangeReader {
  readonly #calls: EtcdCalls

  constructor(calls: EtcdCalls) {
    this.#calls = calls
  }

  async range(request: RangeRequest, options: ReadOptions): Promise<RangeReply> {
    try {
      return await this.#rangeAtOnce(request, options)
    } catch (error) {
      if (isAlthingError(error, 'too-large')) return await this.#rangeInPages(request, options)
      throw await this.explained(error, request, options)
    }
  }

  /** Reads all keys of a range, at one revision. */
  async whole(range: KeyRange, options: CallOptions): Promise<RangeReply> {
    const kvs: KeyValue[] = []
    let reply = await this.range({ ...range }, options)
    const { revision, count } = reply
    for (;;) {
      for (const kv of reply.kvs) kvs.push(kv)
      const last = reply.kvs.at(-1)
      if (!reply.more || last === undefined) return { revision, count, kvs, more: false }
      reply = await this.range({ ...range, key: `${last.key}\u0000`, revision }, options)
    }
  }

  /** Returns the quorum's newest revision. Here and below, `key` is any key that the caller may read. */
  async newestRevision(key: ByteString, options: CallOptions): Promise<number> {
    const attempt = unary(methods.range, { ...etcdRange({ key }), countOnly: true })
    return revisionOf(await this.#calls.read(attempt, options))
  }

  /** Finds the oldest readable revision by binary search, above the known `compacted` one. etcd does not report it. */
  async oldestRevision(compacted: number, key: ByteString, options: CallOptions): Promise<number> {
    let below = compacted
    let at = await this.newestRevision(key, options)
    while (at - below > 1) {
      const middle = below + Math.floor((at - below) / 2)
      if (await this.#isReadable(middle, key, options)) at = middle
      else below = middle
    }
    return at
  }

  /**
   * Whether the store was ever compacted, if only to revision 1. In a transaction, etcd refuses any nonzero revision
   * below the compact revision, which is -1 before the first compaction. So a read at -1 fails only after one.
   */
  async wasCompacted(key: ByteString, options: CallOptions): Promise<boolean> {
    const read = { ...etcdRange({ key }), revision: -1, countOnly: true }
    try {
      await this.#calls.read(
        unary(methods.txn, { compare: [], success: [{ range: read }], failure: [] }),
        options,
      )
      return false
    } catch (error) {
      if (isAlthingError(error, 'compacted')) return true
      throw error
    }
  }

  /** Adds `details.compactRevision` to a `compacted` error. Other errors stay as they are. */
  async explained(
    error: unknown,
    read: { readonly key: ByteString; readonly revision?: number } | undefined,
    options: CallOptions,
  ): Promise<unknown> {
    const revision = read?.revision
    if (!isAlthingError(error, 'compacted') || read === undefined || revision === undefined) return error
    const compactRevision = await this.oldestRevision(revision, read.key, options).catch(() => undefined)
    if (compactRevision === undefined) return error
    const { outcome, cause } = error
    return new AlthingError(
      'compacted',
      `revision ${revision} has been compacted: the oldest that can be read is ${compactRevision}`,
      { cause, details: { compactRevision }, outcome },
    )
  }

  async #isReadable(revision: number, key: ByteString, options: CallOptions): Promise<boolean> {
    try {
      await this.#rangeAtOnce({ key, revision, countOnly: true }, options)
      return true
    } catch (error) {
      if (isAlthingError(error, 'compacted')) return false
      throw error
    }
  }

  async #rangeAtOnce(request: RangeRequest, options: ReadOptions): Promise<RangeReply> {
    const isSerializable = readsOwnCopy(options)
    const attempt = unary(methods.range, etcdRangeRequest(request, isSerializable))
    const response = await this.#calls.read(attempt, options, !isSerializable)
    const budget = { bytes: storeLimits.rangeReplyBytesMax }
    return { revision: revisionOf(response), ...rangeReplyOf(response, budget) }
  }

  /** Reads as much as one reply may hold, in pages that each fit in a message. */
  async #rangeInPages(request: RangeRequest, options: ReadOptions): Promise<RangeReply> {
    const first = await this.#rangeAtOnce({ ...request, limit: pageKeys }, options)
    const kvs = [...first.kvs]
    const limit = request.limit === undefined || request.limit === 0 ? first.count : request.limit
    let bytes = bytesOf(first.kvs)
    let page = first
    while (page.more && kvs.length < limit) {
      const after = { ...rangeAfter(request, kvs.at(-1)), revision: request.revision ?? first.revision }
      page = await this.#rangeAtOnce({ ...request, ...after, limit: pageKeys }, options)
      for (const kv of page.kvs) {
        bytes += bytesOf([kv])
        if (bytes > storeLimits.rangeReplyBytesMax || kvs.length >= limit)
          return { ...first, kvs, more: true }
        kvs.push(kv)
      }
    }
    return { ...first, kvs, more: kvs.length < first.count }
  }
}

function rangeAfter(request: RangeRequest, last: KeyValue | undefined): KeyRange {
  if (last === undefined) return request
  if (request.order === 'descending') return { key: request.key, end: last.key }
  return { key: `${last.key}\u0000`, end: request.end }
}

function bytesOf(kvs: readonly KeyValue[]): number {
  return kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.byteLength, 0)
}
