import { prefixEnd, textFromByteString } from '../../../core/base/bytes.ts'
import { checkAttributes, checkListing } from '../../../core/contracts/blob-arguments.ts'
import type { BlobInfo, BlobList, ListBlobsOptions } from '../../../core/contracts/blobs.ts'
import type { CallOptions, Store } from '../../../core/contracts/store.ts'
import { BlobPage, commonPrefixOf, compareKeys } from '../blob-rules.ts'
import { jsonOf } from './block-catalog.ts'
import { blobKeys, type ObjectRecord } from './block-record.ts'

export function infoOf(key: string, object: ObjectRecord): BlobInfo {
  const { size, etag, modifiedMs } = object
  return { key, size, etag, modifiedMs, ...checkAttributes(object) }
}

/** The keys to read at once in a listing with a delimiter. Many may be skipped, so the page's limit is no guide. */
const groupedReadKeys = 200

/** Lists a cluster's blobs. It skips the keys below each common prefix, so its cost follows the size of the result. */
export async function listBlobs(
  store: Store,
  options: ListBlobsOptions,
  call: CallOptions,
): Promise<BlobList> {
  const listing = checkListing(options)
  const { prefix, delimiter, after, limit } = listing
  const page = new BlobPage(listing)
  // One extra key shows whether more follow.
  const keysPerRead = delimiter === '' ? limit + 1 : groupedReadKeys
  const end = prefixEnd(blobKeys.object(prefix)) as string
  // The smallest store key that is still wanted. Appending a zero byte to a key gives the next possible key.
  let from = compareKeys(after, prefix) < 0 ? blobKeys.object(prefix) : `${blobKeys.object(after)}\0`
  for (;;) {
    const { kvs, more } = await store.range({ key: from, end, limit: keysPerRead, skipCount: true }, call)
    for (const kv of kvs) {
      if (kv.key < from) continue
      const key = textFromByteString(kv.key.slice(blobKeys.object('').length))
      const commonPrefix = commonPrefixOf(key, listing)
      const name = commonPrefix ?? key
      from = commonPrefix === undefined ? `${kv.key}\0` : (prefixEnd(blobKeys.object(name)) as string)
      // An earlier page has listed the common prefix that `after` is within.
      if (compareKeys(name, after) <= 0) continue
      if (page.size === limit) return page.finish({ hasMore: true })
      page.add(name, commonPrefix === undefined ? infoOf(key, jsonOf(kv) as ObjectRecord) : undefined)
    }
    if (!more) return page.finish({ hasMore: false })
  }
}
