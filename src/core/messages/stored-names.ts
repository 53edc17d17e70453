import { type ByteString, prefixRange } from '../base/bytes.ts'
import type { CallOptions, Store } from '../contracts/store.ts'
import { nameOfSegment } from '../block/names.ts'

/** Lists the names in keys of the form `PREFIX/NAME/...`. Each costs one read, however many keys it has. */
export async function storedNames(store: Store, prefix: ByteString, call: CallOptions): Promise<string[]> {
  return (await storedSegments(store, prefix, call)).map(nameOfSegment)
}

/** Like {@link storedNames}, without decoding the names. */
export async function storedSegments(store: Store, prefix: ByteString, call: CallOptions): Promise<string[]> {
  const segments: string[] = []
  for (let { key, end } = prefixRange(prefix); ;) {
    const { kvs } = await store.range({ key, end, limit: 1, skipCount: true, keysOnly: true }, call)
    const segment = kvs[0]?.key.slice(prefix.length).split('/')[0]
    if (segment === undefined) return segments
    segments.push(segment)
    key = prefixRange(`${prefix}${segment}/`).end
  }
}
