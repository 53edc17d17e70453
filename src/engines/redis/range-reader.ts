import type { ByteString } from '../../core/base/bytes.ts'
import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import {
  type KeyRange,
  type KeyValue,
  type RangeReply,
  type RangeRequest,
  storeLimits,
} from '../../core/contracts/store.ts'
import { compacted, futureRevision, keyValueBytes } from '../../core/model/key-space.ts'
import type { Attempt } from '../polling/calls.ts'
import { assertSameRun, type ChangesReader } from './changes.ts'
import { boundArgs, flag } from './command-args.ts'
import { keyValueOf, type RawKeyValue, versionField, versionOf } from './key-values.ts'
import type { RunScript } from './redis-commands.ts'
import { scripts } from './script.ts'

/** Limits for one script, since Redis serves no other client while it runs. */
const maxPageKeys = 2_000
const maxPageBytes = 1024 * 1024
const maxVersions = 500

interface Page extends RangeReply {
  readonly run: string
  readonly compactRevision: number
}

/** A version of a key that belongs in the reply. */
interface KeyVersion {
  readonly key: ByteString
  readonly modRevision: number
  /** The key without its value, if a page has provided that. */
  readonly head?: KeyValue
}

/** The limits of a reply. */
interface Bounds {
  readonly limit: number
  readonly bytesMax: number
}

/**
 * Reads ranges of keys from Redis. One script reads a range that fits into a page. A larger range, or an older
 * revision, is read in pieces that all reflect one revision: the pages show the current keys, and the change log
 * gives the earlier version of each key that has changed since. A stored version never changes.
 */
export class RangeReader {
  readonly #run: RunScript
  readonly #changes: ChangesReader

  constructor(run: RunScript, changes: ChangesReader) {
    this.#run = run
    this.#changes = changes
  }

  async range(
    request: RangeRequest,
    attempt: Attempt,
    maxBytes: number = storeLimits.rangeReplyBytesMax,
  ): Promise<RangeReply> {
    const limit = request.limit === undefined || request.limit === 0 ? Infinity : request.limit
    const bounds = { limit, bytesMax: maxBytes }
    const isOlder = request.revision !== undefined
    const maxKeys = isOlder || request.countOnly === true ? 0 : Math.min(bounds.limit, maxPageKeys)
    const first = await this.#page(attempt, request, maxKeys)
    const at = request.revision ?? first.revision
    if (at > first.revision) throw futureRevision(at, first.revision)
    if (at < first.compactRevision) throw compacted(at, first.compactRevision)
    const { revision, count, kvs } = first
    const isWhole =
      at === revision && (request.countOnly === true || !first.more || kvs.length >= bounds.limit)
    if (isWhole) return { revision, count, kvs, more: request.countOnly !== true && kvs.length < count }
    try {
      return await this.#readAt(attempt, { ...request, revision: at }, bounds, first)
    } catch (error) {
      // The caller asked for the newest revision, so a retry at a newer one is just as good.
      if (isOlder || !isAlthingError(error, 'compacted')) throw error
      throw new AlthingError(
        'unavailable',
        'the revision was compacted while it was being read; retry the read',
        { cause: error },
      )
    }
  }

  /** Reads the range in pieces. If the page `first` is of the requested revision, it provides the count. */
  async #readAt(
    attempt: Attempt,
    request: RangeRequest & { readonly revision: number },
    bounds: Bounds,
    first: Page,
  ): Promise<RangeReply> {
    const { revision: at } = request
    const knownCount = at === first.revision ? first.count : undefined
    const mustCount = knownCount === undefined && (request.skipCount !== true || request.countOnly === true)
    // One key beyond the limit shows that there are more.
    const scanBounds = mustCount
      ? { limit: Infinity, bytesMax: Infinity }
      : { ...bounds, limit: bounds.limit + 1 }
    const current = await this.#currentAt(attempt, request, scanBounds, first.run)
    const oldModRevisions = await this.#changes.before(attempt, current.span, at, current.newest, first.run)
    const all: KeyVersion[] = current.versions.filter(({ key }) => !oldModRevisions.has(key))
    for (const [key, modRevision] of oldModRevisions) if (modRevision > 0) all.push({ key, modRevision })
    all.sort((a, b) => (a.key < b.key ? -1 : 1))
    if (request.order === 'descending') all.reverse()
    const count = knownCount ?? all.length
    if (request.countOnly === true) return { revision: first.revision, count, kvs: [], more: false }
    const versions = all.slice(0, bounds.limit)
    const kvs = await this.#versions(attempt, versions, request, bounds.bytesMax, first.run)
    return { revision: first.revision, count, kvs, more: kvs.length < count }
  }

  /** Collects enough of the keys that are unchanged since the revision. `span` is the part of the range it covered. */
  async #currentAt(
    attempt: Attempt,
    request: RangeRequest & { readonly revision: number },
    scanBounds: Bounds,
    run: string,
  ): Promise<{ readonly versions: KeyVersion[]; readonly span: KeyRange; readonly newest: number }> {
    const versions: KeyVersion[] = []
    let bytes = 0
    let newest = request.revision
    let rest: KeyRange = request
    for (let wanted = scanBounds.limit; ; wanted *= 4) {
      const maxKeys = Math.min(wanted, maxPageKeys)
      const page = await this.#page(attempt, { ...request, ...rest, keysOnly: true }, maxKeys)
      assertSameRun(run, page.run)
      newest = Math.max(newest, page.revision)
      for (const kv of page.kvs) {
        if (kv.modRevision > request.revision) continue
        bytes += keyValueBytes(kv)
        versions.push({ key: kv.key, modRevision: kv.modRevision, head: kv })
      }
      const last = page.kvs.at(-1)?.key
      if (!page.more || last === undefined) return { versions, span: request, newest }
      const isDescending = request.order === 'descending'
      rest = isDescending ? { key: request.key, end: last } : { end: request.end, key: `${last}\u0000` }
      if (versions.length < scanBounds.limit && bytes <= scanBounds.bytesMax) continue
      // The result is complete up to the last key that was read.
      return {
        versions,
        newest,
        span: isDescending ? { end: request.end, key: last } : { key: request.key, end: `${last}\u0000` },
      }
    }
  }

  async #page(attempt: Attempt, request: RangeRequest, maxKeys: number): Promise<Page> {
    const [run, revision, compactRevision, count, more, kvs] = (await this.#run(attempt, scripts.page, [
      ...boundArgs(request),
      flag(request.order === 'descending'),
      flag(request.keysOnly),
      String(maxKeys),
      String(maxPageBytes),
    ])) as [Buffer, number, number, number, number, RawKeyValue[]]
    return {
      run: run.toString(),
      revision,
      compactRevision,
      count,
      // A single key may be larger than a page.
      more: more === 1 || (maxKeys === 0 && count > 0),
      kvs: kvs.map(keyValueOf),
    }
  }

  /** Fetches the values of these versions, until the reply would exceed `maxBytes`. */
  async #versions(
    attempt: Attempt,
    versions: readonly KeyVersion[],
    request: RangeRequest & { readonly revision: number },
    maxBytes: number,
    run: string,
  ): Promise<KeyValue[]> {
    const kvs: KeyValue[] = []
    let bytes = 0
    const fits = (kv: KeyValue): boolean => {
      bytes += keyValueBytes(kv)
      return bytes <= maxBytes
    }
    for (let next = 0; next < versions.length;) {
      const wanted = versions.slice(next, next + maxVersions)
      const heads = wanted.map(({ head }) => head).filter((head) => head !== undefined)
      if (request.keysOnly === true && heads.length === wanted.length) {
        for (const head of heads)
          if (fits(head)) kvs.push(head)
          else return kvs
        next += wanted.length
        continue
      }
      const records = await this.#records(attempt, wanted, request.revision, run)
      for (const [i, record] of records.entries()) {
        const { key, modRevision } = wanted[i] as KeyVersion
        const kv = versionOf(key, modRevision, record)
        const returned = request.keysOnly === true ? { ...kv, value: new Uint8Array(0) } : kv
        if (!fits(returned)) return kvs
        kvs.push(returned)
      }
      next += records.length
    }
    return kvs
  }

  async #records(
    attempt: Attempt,
    wanted: readonly KeyVersion[],
    revision: number,
    run: string,
  ): Promise<readonly Buffer[]> {
    const fields = wanted.map(({ key, modRevision }) => versionField(modRevision, key))
    const [nowRun, purged, ...records] = (await this.#run(attempt, scripts.versions, [
      String(maxPageBytes),
      ...fields,
    ])) as [Buffer, number, ...Buffer[]]
    assertSameRun(run, nowRun.toString())
    if (purged > revision) throw compacted(revision, purged)
    return records
  }
}
