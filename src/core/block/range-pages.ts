import type { ByteString } from '../base/bytes.ts'
import type { KeyRange, KeyValue, RangeRequest, ReadOptions, Store } from '../contracts/store.ts'

/** The whole of a range at one revision, in as many reads as the bound on a reply asks for. */
export async function readWholeRange(
  store: Store,
  request: {
    readonly key: ByteString
    readonly end: ByteString
    readonly keysOnly?: boolean
    /** Keys in one read. */
    readonly limit?: number
    /** As of this revision; default the newest. */
    readonly revision?: number
  },
  options?: ReadOptions,
): Promise<{ readonly revision: number; readonly kvs: readonly KeyValue[] }> {
  const first = await store.range({ ...request, skipCount: true }, options)
  const kvs = [...first.kvs]
  let more = first.more
  while (more) {
    const last = kvs.at(-1)
    if (last === undefined) break
    // The smallest key after the last one read.
    const next = await store.range(
      { ...request, key: `${last.key}\u0000`, revision: request.revision ?? first.revision, skipCount: true },
      options,
    )
    kvs.push(...next.kvs)
    more = next.more && next.kvs.length > 0
  }
  return { revision: first.revision, kvs }
}

/** A read whose `count` is above 0 if the range has a key. Unlike `countOnly`, it stops at the first. */
export function firstKeyOf(range: KeyRange): RangeRequest {
  return { ...range, limit: 1, keysOnly: true, skipCount: true }
}

export async function hasKeys(
  store: Pick<Store, 'range'>,
  range: KeyRange,
  options?: ReadOptions,
): Promise<boolean> {
  return (await store.range(firstKeyOf(range), options)).count > 0
}

/** The reply's keys in the order in which they were made. */
export function byCreation(kvs: readonly KeyValue[]): KeyValue[] {
  return [...kvs].sort((a, b) => a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1))
}

/** The keys of a range of any size, in order. Without a `revision`, each page shows its own moment. */
export async function* keysIn(
  store: Pick<Store, 'range'>,
  request: RangeRequest,
  options?: ReadOptions,
): AsyncGenerator<KeyValue> {
  for (let { key } = request; ; ) {
    const { kvs, more } = await store.range({ limit: 1_000, ...request, key, skipCount: true }, options)
    yield* kvs
    if (!more || kvs.length === 0) return
    key = `${kvs.at(-1)?.key}\u0000`
  }
}
