// Lists the blobs in an S3 bucket, and evens out the differences between S3 servers.
import { type BlobInfo, blobLimits, type BlobList } from '../../../../core/contracts/blobs.ts'
import type { BlobCall } from '../blob-calls.ts'
import { BlobPage, commonPrefixOf, compareKeys, type Listing } from '../../blob-rules.ts'
import { etagOf, nextMarker, type S3Bucket } from './s3-bucket.ts'

/** An object or a common prefix (a "folder"), as the server lists it. */
interface Entry {
  readonly name: string
  /** Undefined for a common prefix. */
  readonly info?: BlobInfo
}

/** The key prefix of the blobs that probe a server's conditional writes. Listings hide them. */
export const trialPrefix = '.althing-trial-'

/** Decodes a key of a listing with `EncodingType: 'url'`, which lets control characters pass through XML. */
export function decodedKey(answer: { readonly EncodingType?: string | undefined }, key = ''): string {
  return answer.EncodingType === 'url' ? decodeURIComponent(key.replaceAll('+', ' ')) : key
}

/** Lists one page. It groups keys by the delimiter itself, since the server does that only for `/`. */
export async function listObjects(bucket: S3Bucket, call: BlobCall, listing: Listing): Promise<BlobList> {
  const { prefix, after, limit } = listing
  const page = new BlobPage(listing)
  // No key can match if `after` sorts beyond the prefix, but SeaweedFS would then ignore the prefix.
  if (compareKeys(after, prefix) > 0 && !after.startsWith(prefix)) return page.finish({ hasMore: false })
  for await (const entry of entries(bucket, call, listing)) {
    const commonPrefix = commonPrefixOf(entry.name, listing)
    const name = commonPrefix ?? entry.name
    // Many keys share a common prefix. S3 also repeats the common prefix that `after` is within.
    const isRepeat = compareKeys(name, page.last) <= 0
    if (isRepeat || entry.name.startsWith(trialPrefix)) continue
    if (page.size === limit) return page.finish({ hasMore: true })
    page.add(name, commonPrefix === undefined ? entry.info : undefined)
    // This is also the server's largest page. Assume that more follow, since finding out would cost a request.
    if (page.size === blobLimits.maxListed) return page.finish({ hasMore: true })
  }
  return page.finish({ hasMore: false })
}

/** Yields the server's entries in key order, and fetches its pages as they are needed. */
async function* entries(
  bucket: S3Bucket,
  call: BlobCall,
  { prefix, delimiter, after, limit }: Listing,
): AsyncGenerator<Entry> {
  const serverGroupsKeys = delimiter === '' || delimiter === '/'
  // Ask for two extra entries: one may repeat a common prefix, and one shows whether more follow.
  const pageSize = Math.min(limit + 2, blobLimits.maxListed)
  const request = {
    Bucket: bucket.name,
    Prefix: bucket.prefix + prefix,
    // Many servers support no other delimiter.
    Delimiter: delimiter === '/' ? delimiter : undefined,
    StartAfter: compareKeys(after, prefix) < 0 || after === '' ? undefined : bucket.prefix + after,
    MaxKeys: serverGroupsKeys ? pageSize : undefined,
    EncodingType: 'url',
  } as const
  let token: string | undefined
  do {
    const ContinuationToken = token
    const page = await bucket.ask(call, (s3, options) =>
      s3.listObjectsV2({ ...request, ContinuationToken }, options),
    )
    const nameOf = (key: string | undefined): string => decodedKey(page, key).slice(bucket.prefix.length)
    const objects = (page.Contents ?? []).map((object): Entry => {
      const key = nameOf(object.Key)
      const modifiedMs = object.LastModified?.getTime() ?? 0
      return { name: key, info: { key, size: object.Size ?? 0, etag: etagOf(object), modifiedMs } }
    })
    const commonPrefixes = (page.CommonPrefixes ?? []).map(({ Prefix }): Entry => ({ name: nameOf(Prefix) }))
    yield* [...objects, ...commonPrefixes].sort((a, b) => compareKeys(a.name, b.name))
    token = nextMarker(page, page.NextContinuationToken, token)
  } while (token !== undefined)
}
