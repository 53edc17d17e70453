// Lists the blobs in an S3 bucket, and evens out the differences between S3 servers.
import { bytesFromText, compareBytes } from '../../../../core/base/bytes.ts'
import type { checkListing } from '../../../../core/contracts/blob-arguments.ts'
import { type BlobInfo, blobLimits, type BlobList } from '../../../../core/contracts/blobs.ts'
import type { BlobCall } from '../blob-calls.ts'
import { etagOf, nextMarker, type S3Bucket } from './s3-bucket.ts'

type Listing = ReturnType<typeof checkListing>
interface Entry {
  readonly name: string
  /** Undefined for a common prefix. */
  readonly info?: BlobInfo
}

/** The key prefix of the blobs that probe a server's conditional writes. Listings hide them. */
export const trialPrefix = '.althing-trial-'

export function compareKeys(a: string, b: string): number {
  return compareBytes(bytesFromText(a), bytesFromText(b))
}

/** Decodes a key of a listing with `EncodingType: 'url'`, which lets control characters pass through XML. */
export function decodedKey(answer: { readonly EncodingType?: string | undefined }, key = ''): string {
  return answer.EncodingType === 'url' ? decodeURIComponent(key.replaceAll('+', ' ')) : key
}

export async function listObjects(bucket: S3Bucket, call: BlobCall, listing: Listing): Promise<BlobList> {
  const { prefix, delimiter, limit } = listing
  const blobs: BlobInfo[] = []
  const prefixes: string[] = []
  let last = listing.after
  // SeaweedFS ignores the prefix when `after` sorts beyond it.
  if (compareKeys(last, prefix) > 0 && !last.startsWith(prefix)) return { blobs, prefixes }
  for await (const entry of entries(bucket, call, listing)) {
    const at = delimiter === '' ? -1 : entry.name.indexOf(delimiter, prefix.length)
    const name = at < 0 ? entry.name : entry.name.slice(0, at + delimiter.length)
    // S3 repeats a common prefix when `after` is within it.
    if (compareKeys(name, last) <= 0 || entry.name.startsWith(trialPrefix)) continue
    if (blobs.length + prefixes.length === limit) return { blobs, prefixes, next: last }
    if (at < 0 && entry.info !== undefined) blobs.push(entry.info)
    else prefixes.push(name)
    last = name
    if (blobs.length + prefixes.length === blobLimits.maxListed) return { blobs, prefixes, next: last }
  }
  return { blobs, prefixes }
}

async function* entries(
  bucket: S3Bucket,
  call: BlobCall,
  { prefix, delimiter, after, limit }: Listing,
): AsyncGenerator<Entry> {
  const request = {
    Bucket: bucket.name,
    Prefix: bucket.prefix + prefix,
    // Many servers support no other delimiter.
    Delimiter: delimiter === '/' ? delimiter : undefined,
    StartAfter: compareKeys(after, prefix) < 0 || after === '' ? undefined : bucket.prefix + after,
    MaxKeys: delimiter === '' || delimiter === '/' ? Math.min(limit + 2, blobLimits.maxListed) : undefined,
    EncodingType: 'url',
  } as const
  let token: string | undefined
  do {
    const ContinuationToken = token
    const page = await bucket.ask(call, (s3, options) =>
      s3.listObjectsV2({ ...request, ContinuationToken }, options),
    )
    const nameOf = (key: string | undefined): string => decodedKey(page, key).slice(bucket.prefix.length)
    const objects = (page.Contents ?? []).map((each): Entry => {
      const key = nameOf(each.Key)
      const modifiedMs = each.LastModified?.getTime() ?? 0
      return { name: key, info: { key, size: each.Size ?? 0, etag: etagOf(each), modifiedMs } }
    })
    const commonPrefixes = (page.CommonPrefixes ?? []).map(({ Prefix }): Entry => ({ name: nameOf(Prefix) }))
    yield* [...objects, ...commonPrefixes].sort((a, b) => compareKeys(a.name, b.name))
    token = nextMarker(page, page.NextContinuationToken, token)
  } while (token !== undefined)
}
