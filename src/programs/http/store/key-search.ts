import type { ByteString } from '../../../core/base/bytes.ts'
import type { KeyValue, RangeReply, RangeRequest } from '../../../core/contracts/store.ts'

/** The keys in one read. The node does its other work between two reads. */
const readKeys = 2_000

/** The most keys that one search scans. */
export const maxExaminedKeys = 100_000

export interface KeySearch {
  readonly key: ByteString
  /** `null` means up to the last key. */
  readonly end: ByteString | null
  /** The bytes to find, anywhere in a key. */
  readonly contains: ByteString
  /** The most matches to return. */
  readonly limit: number
  readonly skipCount?: boolean | undefined
}

export interface KeySearchReply extends RangeReply {
  readonly examined: number
  /** The last key that was scanned. The next search continues after it. */
  readonly last: ByteString | undefined
}

// Finds the keys that contain a text, without their values. No index helps, so it scans until it has `limit` matches
// or has seen `maxExaminedKeys`. `more` says that keys remain to be scanned.
export async function searchKeys(
  read: (request: RangeRequest) => Promise<RangeReply>,
  { end, contains, limit, skipCount, ...from }: KeySearch,
): Promise<KeySearchReply> {
  const kvs: KeyValue[] = []
  let { key } = from
  let count: number | undefined
  let examined = 0
  let last: ByteString | undefined
  while (true) {
    const page = await read({
      key,
      end,
      limit: Math.min(readKeys, maxExaminedKeys - examined),
      keysOnly: true,
      skipCount: skipCount === true || count !== undefined,
    })
    count ??= page.count
    for (const [i, kv] of page.kvs.entries()) {
      examined += 1
      last = kv.key
      if (kv.key.includes(contains)) kvs.push(kv)
      const isFull = kvs.length === limit || examined === maxExaminedKeys
      const more = page.more || i + 1 < page.kvs.length
      if (isFull) return { revision: page.revision, kvs, count, more, examined, last }
    }
    if (!page.more || page.kvs.length === 0)
      return { revision: page.revision, kvs, count, more: false, examined, last }
    key = `${last}\0`
  }
}
