import type { ByteString } from '../../../core/base/bytes.ts'
import type { KeyValue, RangeReply, RangeRequest } from '../../../core/contracts/store.ts'

/** Keys read at a time: the node does its other work between two reads. */
const readKeys = 2_000

/** Keys that one search looks at. */
export const maxExaminedKeys = 100_000

export interface KeySearch {
  readonly key: ByteString
  /** `null`: to the last key. */
  readonly end: ByteString | null
  /** Bytes that stand anywhere in a key. */
  readonly contains: ByteString
  /** Keys wanted. */
  readonly limit: number
  readonly skipCount?: boolean | undefined
}

export interface KeySearchReply extends RangeReply {
  readonly examined: number
  /** The last key that was looked at: a search goes on after it. */
  readonly last: ByteString | undefined
}

/**
 * Finds keys by any part of them. No index has that, so it looks at one key after another, and stops at `limit` keys found or {@link maxExaminedKeys} looked at: `more` says that
 * there are others to look at. The values are left out.
 */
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
