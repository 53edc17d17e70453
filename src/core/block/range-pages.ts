// Reads key ranges that may not fit in one reply.
import type { KeyRange, KeyValue, RangeRequest, ReadOptions, Store } from '../contracts/store.ts'

/** Reads a whole range at one revision. `limit` bounds each read, not the result. */
export async function readWholeRange(
  store: Pick<Store, 'range'>,
  request: Pick<RangeRequest, 'key' | 'end' | 'keysOnly' | 'limit' | 'revision'>,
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

/** Sorts keys by their create revision. */
export function byCreation(kvs: readonly KeyValue[]): KeyValue[] {
  return [...kvs].sort((a, b) => a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1))
}

/** Yields a range page by page. No page is empty. Without a `revision`, the pages are not one snapshot. */
export async function* pagesIn(
  store: Pick<Store, 'range'>,
  request: RangeRequest,
  options?: ReadOptions,
): AsyncGenerator<readonly KeyValue[]> {
  for (let { key } = request; ;) {
    const { kvs, more } = await store.range({ limit: 1_000, ...request, key, skipCount: true }, options)
    if (kvs.length === 0) return
    yield kvs
    if (!more) return
    key = `${kvs.at(-1)?.key}\u0000`
  }
}

/** The keys of {@link pagesIn}, one by one. */
export async function* keysIn(
  store: Pick<Store, 'range'>,
  request: RangeRequest,
  options?: ReadOptions,
): AsyncGenerator<KeyValue> {
  for await (const kvs of pagesIn(store, request, options)) yield* kvs
}
