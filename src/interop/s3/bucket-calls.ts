// The S3 operations on buckets, each named as in S3's API.
import { byteStringFromText } from '../../core/base/bytes.ts'
import { isoTime, owner, type S3Call, type S3Reply, xmlReply } from './s3-call.ts'
import { notOffered, S3Error, wrongArgument } from './s3-error.ts'
import { wholeIn } from './s3-request.ts'
import { readXml, type Xml } from './xml.ts'

const maxListed = 10_000
const bucketName = /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/
const badDotsOrAddress = /\.\.|\.-|-\.|^\d+(\.\d+){3}$/

export async function listBuckets({ buckets, query }: S3Call): Promise<S3Reply> {
  const limit = wholeIn('max-buckets', query.get('max-buckets') ?? String(maxListed), 1, maxListed)
  const prefix = query.get('prefix')
  const after = byteStringFromText(query.get('continuation-token') ?? '')
  const found: Xml[] = []
  let next: Xml[string]
  for await (const { key, modifiedMs } of buckets.all()) {
    if (byteStringFromText(key) <= after || !key.startsWith(prefix ?? '')) continue
    if (found.length === limit) {
      next = found.at(-1)?.['Name']
      break
    }
    found.push({ Name: key, CreationDate: isoTime(modifiedMs) })
  }
  return xmlReply('ListAllMyBucketsResult', {
    Owner: owner,
    Buckets: { Bucket: found },
    ContinuationToken: next,
    Prefix: prefix,
  })
}

/** Creates a bucket. Its region is only a label. As in `us-east-1`, doing it again without a region is no error. */
export async function createBucket(call: S3Call): Promise<S3Reply> {
  const { bucket } = call
  const nameRule = "the name of a bucket is a host name of 3 to 63 characters: a-z, 0-9, '-' and '.'"
  if (!bucketName.test(bucket) || badDotsOrAddress.test(bucket))
    throw new S3Error('InvalidBucketName', nameRule)
  const configuration = await readXml(call.payload().data, 'CreateBucketConfiguration')
  const other = configuration?.names.find((name) => name !== 'LocationConstraint')
  if (other !== undefined) throw notOffered(`${other} for a bucket`)
  const region = configuration?.text('LocationConstraint') ?? ''
  if (!/^[\w.-]{0,64}$/.test(region))
    throw wrongArgument('LocationConstraint', region, 'the name of a region')
  const isNew = await call.buckets.create(bucket, region === '' ? {} : { region })
  if (!isNew && region !== '')
    throw new S3Error('BucketAlreadyOwnedByYou', `the bucket ${bucket} exists already`)
  return { headers: { location: `/${bucket}` } }
}

export async function headBucket({ buckets, bucket }: S3Call): Promise<S3Reply> {
  return { headers: { 'x-amz-bucket-region': (await buckets.head(bucket))['region'] ?? 'us-east-1' } }
}

export async function getBucketLocation({ buckets, bucket }: S3Call): Promise<S3Reply> {
  return xmlReply('LocationConstraint', (await buckets.head(bucket))['region'] ?? '')
}

/** Reports that versioning was never turned on. */
export async function getBucketVersioning({ buckets, bucket }: S3Call): Promise<S3Reply> {
  await buckets.head(bucket)
  return xmlReply('VersioningConfiguration', {})
}

export async function deleteBucket({ buckets, bucket }: S3Call): Promise<S3Reply> {
  await buckets.drop(bucket)
  return { status: 204 }
}
