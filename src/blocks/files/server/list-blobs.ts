import { byteStringFromText, prefixEnd, textFromByteString } from '../../../core/base/bytes.ts'
import { checkAttributes, checkListing } from '../../../core/contracts/blob-arguments.ts'
import type { BlobInfo, BlobList, ListBlobsOptions } from '../../../core/contracts/blobs.ts'
import type { CallOptions, Store } from '../../../core/contracts/store.ts'
import { jsonOf } from './block-catalog.ts'
import { blobKeys, type ObjectRecord } from './block-record.ts'

export function infoOf(key: string, object: ObjectRecord): BlobInfo {
  const { size, etag, modifiedMs } = object
  return { key, size, etag, modifiedMs, ...checkAttributes(object) }
}

/** Lists a cluster's blobs. It skips the keys below each common prefix, so its cost follows the size of the result. */
export async function listBlobs(
  store: Store,
  options: ListBlobsOptions,
  call: CallOptions,
): Promise<BlobList> {
  const { prefix, delimiter, after, limit } = checkListing(options)
  const root = blobKeys.object('').length
  const end = prefixEnd(blobKeys.object(prefix)) as string
  const blobs: BlobInfo[] = []
  const prefixes: string[] = []
  let last = ''
  let from = [blobKeys.object(prefix), `${blobKeys.object(after)}\0`].sort()[1] as string
  for (let more = true; more; ) {
    const page = await store.range(
      { key: from, end, limit: delimiter === '' ? limit + 1 : 200, skipCount: true },
      call,
    )
    more = page.more
    for (const kv of page.kvs) {
      if (kv.key < from) continue
      const key = textFromByteString(kv.key.slice(root))
      const cut = delimiter === '' ? -1 : key.indexOf(delimiter, prefix.length)
      const name = cut < 0 ? key : key.slice(0, cut + delimiter.length)
      from = cut < 0 ? `${kv.key}\0` : (prefixEnd(blobKeys.object(name)) as string)
      if (byteStringFromText(name) <= byteStringFromText(after)) continue
      if (blobs.length + prefixes.length === limit) return { blobs, prefixes, next: last }
      if (cut < 0) blobs.push(infoOf(key, jsonOf(kv) as ObjectRecord))
      else prefixes.push(name)
      last = name
    }
  }
  return { blobs, prefixes }
}
