// The S3 operations that list a bucket's objects and uploads, each named as in S3's API.
import { byteStringFromText } from '../../core/base/bytes.ts'
import { blobLimits } from '../../core/contracts/blobs.ts'
import { commonPrefixOf, type Listing } from '../../blocks/files/blob-rules.ts'
import type { ObjectList } from '../../blocks/files/buckets/key-walk.ts'
import type { StoredObject } from '../../blocks/files/buckets/object-rules.ts'
import { type StoredUpload, Uploads } from '../../blocks/files/buckets/uploads.ts'
import { quotedEtag } from './object-headers.ts'
import { isoTime, owner, type S3Call, type S3Reply, xmlReply } from './s3-call.ts'
import { wrongArgument } from './s3-error.ts'
import { encodedPath, wholeIn } from './s3-request.ts'
import type { Xml } from './xml.ts'

/** The parameters that all listings share. `show` encodes a key, and `echo` repeats the parameters in the reply. */
interface ListQuery extends Listing {
  show(key: string | undefined): string | undefined
  readonly echo: Xml
}

export async function listObjects(call: S3Call): Promise<S3Reply> {
  const listing = listQueryIn(call, 'max-keys', call.query.get('marker'))
  const list = await listed(call, listing)
  return xmlReply('ListBucketResult', {
    ...pageOf(call, listing, list),
    Marker: listing.show(listing.after),
    NextMarker: listing.show(list.next),
    Contents: list.objects.map((object) => ({ ...described(listing, object), Owner: owner })),
  })
}

export async function listObjectsV2(call: S3Call): Promise<S3Reply> {
  const { query } = call
  const [type = '', token, startAfter] = ['list-type', 'continuation-token', 'start-after'].map((name) =>
    query.get(name),
  )
  if (type !== '2') throw wrongArgument('list-type', type, '2')
  const after = token ? Buffer.from(token, 'base64url').toString() : startAfter
  if (token && tokenOf(after) !== token)
    throw wrongArgument('continuation-token', token, 'a token returned by an earlier listing')
  const listing = listQueryIn(call, 'max-keys', after)
  const list = await listed(call, listing)
  const Owner = query.get('fetch-owner') === 'true' ? owner : undefined
  return xmlReply('ListBucketResult', {
    ...pageOf(call, listing, list),
    KeyCount: list.objects.length + list.prefixes.length,
    ContinuationToken: token,
    NextContinuationToken: tokenOf(list.next),
    StartAfter: listing.show(startAfter),
    Contents: list.objects.map((object) => ({ ...described(listing, object), Owner })),
  })
}

/** Each object has only the version `null`. */
export async function listObjectVersions(call: S3Call): Promise<S3Reply> {
  const listing = listQueryIn(call, 'max-keys', call.query.get('key-marker'))
  const list = await listed(call, listing)
  return xmlReply('ListVersionsResult', {
    ...pageOf(call, listing, list),
    KeyMarker: listing.show(listing.after),
    VersionIdMarker: call.query.get('version-id-marker') ?? '',
    NextKeyMarker: listing.show(list.next),
    NextVersionIdMarker: list.next === undefined ? undefined : 'null',
    Version: list.objects.map((object) => ({
      ...described(listing, object),
      VersionId: 'null',
      IsLatest: true,
      Owner: owner,
    })),
  })
}

export async function listMultipartUploads(call: S3Call): Promise<S3Reply> {
  const listing = listQueryIn(call, 'max-uploads', call.query.get('key-marker'))
  const afterId = call.query.get('upload-id-marker') ?? ''
  const first = await firstUploads(new Uploads(call.buckets).all(call.bucket), listing, afterId)
  const page = first.slice(0, listing.limit)
  const last = first.length > page.length ? page.at(-1) : undefined
  return xmlReply('ListMultipartUploadsResult', {
    Bucket: call.bucket,
    ...listing.echo,
    KeyMarker: listing.show(listing.after),
    UploadIdMarker: afterId,
    NextKeyMarker: listing.show(last?.name),
    NextUploadIdMarker: last?.upload?.id,
    MaxUploads: listing.limit,
    IsTruncated: last !== undefined,
    Upload: page.map(
      ({ upload }) =>
        upload && {
          Key: listing.show(upload.key),
          UploadId: upload.id,
          Initiator: owner,
          Owner: owner,
          StorageClass: 'STANDARD',
          Initiated: isoTime(upload.startedMs),
        },
    ),
    CommonPrefixes: page.map(({ name, upload }) =>
      upload === undefined ? { Prefix: listing.show(name) } : undefined,
    ),
  })
}

/** Reads a page size. A number above the maximum counts as the maximum. */
export function limitIn({ query }: S3Call, field: string): number {
  return Math.min(blobLimits.maxListed, wholeIn(field, query.get(field) ?? String(blobLimits.maxListed), 0))
}

function listQueryIn(call: S3Call, limitField: string, after = ''): ListQuery {
  const [prefix = '', delimiter = '', encoding] = ['prefix', 'delimiter', 'encoding-type'].map((name) =>
    call.query.get(name),
  )
  if (encoding !== undefined && encoding !== 'url') throw wrongArgument('encoding-type', encoding, 'url')
  const show: ListQuery['show'] = (key) =>
    key === undefined || encoding === undefined ? key : encodedPath(key)
  const echo = { Prefix: show(prefix), Delimiter: show(delimiter || undefined), EncodingType: encoding }
  return { prefix, delimiter, after, limit: limitIn(call, limitField), show, echo }
}

async function listed({ buckets, bucket }: S3Call, listing: ListQuery): Promise<ObjectList> {
  const list = await buckets.list(bucket, listing)
  return listing.limit === 0 ? { objects: [], prefixes: [] } : list
}

function pageOf({ bucket }: S3Call, listing: ListQuery, { prefixes, next }: ObjectList): Xml {
  const CommonPrefixes = prefixes.map((prefix) => ({ Prefix: listing.show(prefix) }))
  const IsTruncated = next !== undefined
  return { Name: bucket, ...listing.echo, MaxKeys: listing.limit, IsTruncated, CommonPrefixes }
}

function described(listing: ListQuery, object: StoredObject): Xml {
  const { key, size, modifiedMs } = object
  return {
    Key: listing.show(key),
    LastModified: isoTime(modifiedMs),
    ETag: quotedEtag(object),
    Size: size,
    StorageClass: 'STANDARD',
  }
}

function tokenOf(after: string | undefined): string | undefined {
  return after && Buffer.from(after).toString('base64url')
}

/** An upload, or a common prefix. */
interface UploadItem {
  readonly name: string
  readonly upload: StoredUpload | undefined
}

/** Returns one upload more than the limit, sorted by key and id. They are stored by id, so this reads all of them. */
async function firstUploads(
  uploads: AsyncIterable<StoredUpload>,
  listing: ListQuery,
  afterId: string,
): Promise<UploadItem[]> {
  const sortKeyOf = (name: string, id: string): string => `${byteStringFromText(name)}\u0000${id}`
  const after = sortKeyOf(listing.after, afterId || '\uffff')
  let items = new Map<string, UploadItem>()
  const keepFirst = (): void => {
    items = new Map([...items].sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, listing.limit + 1))
  }
  for await (const upload of uploads) {
    const common = commonPrefixOf(upload.key, listing)
    const sortKey = common === undefined ? sortKeyOf(upload.key, upload.id) : sortKeyOf(common, '')
    if (!upload.key.startsWith(listing.prefix) || sortKey <= after) continue
    items.set(sortKey, { name: common ?? upload.key, upload: common === undefined ? upload : undefined })
    if (items.size > 2 * blobLimits.maxListed) keepFirst()
  }
  keepFirst()
  return [...items.values()]
}
