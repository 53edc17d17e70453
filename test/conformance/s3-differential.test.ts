/** The same random requests to MinIO and to our endpoint. Statuses, error codes, bodies, ETags and listings must be the same. */
import { S3 } from '@aws-sdk/client-s3'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type EndpointBed, startEndpoint } from '../../src/interop/s3/s3-endpoint.test-support.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { s3Login, S3Server, s3Unavailable } from '../engines/servers/s3-server.ts'

/**
 * MinIO keeps objects as files, so unlike S3 it refuses `//` and `..`, and hides `a/b` behind `a`. `buckets.test.ts` compares such keys with a sorted list. Those
 * below `.s3-keys/` are ordinary for MinIO and set aside here, so the listings still merge both kinds.
 */
const directories = ['', '', 'a/', 'a/b/', 'a-b/', 'é ü/', '.s3-keys/', 'd/'.repeat(33)]
const names = ['a.txt', 'a-', 'b+c', 'B', '%41', '🙂', '\uff5e', '<&>', 'z'.repeat(200)]
const shown = new Set([
  ...'Body ETag ContentLength ContentRange ContentType CacheControl Metadata note CopyObjectResult'.split(
    ' ',
  ),
  ...'Contents CommonPrefixes Key Size Prefix Deleted Errors Code Parts PartNumber'.split(' '),
])

type Request = (s3: S3) => Promise<unknown>

class Requests {
  readonly #random: SeededRandom
  readonly #bucket: string
  readonly #keys: readonly string[]

  constructor(seed: number, bucket: string) {
    const random = new SeededRandom(seed)
    this.#random = random
    this.#bucket = bucket
    this.#keys = Array.from({ length: 30 }, () => random.pick(directories) + random.pick(names))
  }

  next(): readonly [string, Request] {
    const random = this.#random
    const maybe = <T>(...values: T[]): T | undefined =>
      random.chance(0.25) ? random.pick(values) : undefined
    const Bucket = random.chance(0.02) ? 'no-such-bucket' : this.#bucket
    const [Key, other] = [random.pick(this.#keys), random.pick(this.#keys)]
    const Body = random.pick(['', 'x', 'some text'])
    // That of 'x'.
    const etag = '"9dd4e461268c8034f5c8564e155c67a6"'
    const described = {
      ContentType: 'text/plain',
      CacheControl: maybe('no-cache'),
      Metadata: maybe({ note: 'n' }),
    }
    const condition = maybe<object>({ IfMatch: etag }, { IfNoneMatch: etag })
    const start = (key: string): string => Array.from(key).slice(0, random.integer(0, 5)).join('')
    const Prefix = random.pick(['', start(Key).replace(/^\.$/, '')])
    const listing = {
      Bucket,
      Prefix,
      Delimiter: random.pick([undefined, '/']),
      MaxKeys: random.pick([2, 5, 1_000]),
    }
    const call = <Input>(name: string, input: Input, run: (s3: S3, input: Input) => Promise<unknown>) =>
      [`${name} ${JSON.stringify(input)}`, (s3: S3) => run(s3, input)] as const
    const put = call('put', { Bucket, Key, Body, ...described, IfNoneMatch: maybe('*') }, (s3, input) =>
      s3.putObject(input),
    )
    return random.pick([
      put,
      put,
      put,
      call('get', { Bucket, Key, ...condition }, get),
      call(
        'get',
        { Bucket, Key, Range: random.pick(['bytes=0-0', 'bytes=2-', 'bytes=3-99', 'bytes=50-']) },
        get,
      ),
      call('head', { Bucket, Key, ...condition }, (s3, input) => s3.headObject(input)),
      call('delete', { Bucket, Key }, (s3, input) => s3.deleteObject(input)),
      call('delete many', { Bucket, Delete: { Objects: [{ Key }, { Key: 'none' }] } }, (s3, input) =>
        s3.deleteObjects(input),
      ),
      call('copy', { Bucket, Key, CopySource: `${this.#bucket}/${encodeURIComponent(other)}` }, (s3, input) =>
        s3.copyObject(input),
      ),
      call(
        'list',
        { ...listing, StartAfter: other.startsWith(Prefix) && !listing.Delimiter ? maybe(other) : undefined },
        list,
      ),
      call('list', listing, list),
      call(
        'upload',
        {
          Bucket,
          Key,
          Body: Body || 'y',
          ending: random.pick(['whole', 'whole', 'small', 'wrong', 'aborted']),
        },
        upload,
      ),
      call('create', { Bucket: this.#bucket }, (s3, input) => s3.createBucket(input)),
    ])
  }
}

async function get(s3: S3, input: { Bucket: string; Key: string }): Promise<unknown> {
  const reply = await s3.getObject(input)
  return { ...reply, Body: await reply.Body?.transformToString() }
}

/** All pages. Each server has its own tokens, and MinIO may end with an empty page. */
async function list(s3: S3, input: { Bucket: string }, ContinuationToken?: string): Promise<unknown[]> {
  const page = await s3.listObjectsV2({ ...input, ContinuationToken })
  return [
    ...(page.KeyCount === 0 ? [] : [page]),
    ...(page.IsTruncated ? await list(s3, input, page.NextContinuationToken) : []),
  ]
}

async function upload(
  s3: S3,
  { Body, ending, ...name }: { Bucket: string; Key: string; Body: string; ending: string },
): Promise<unknown> {
  const { UploadId } = await s3.createMultipartUpload({ ...name, ContentType: 'text/plain' })
  const Parts = []
  for (const PartNumber of ending === 'small' ? [1, 2] : [3]) {
    const { ETag } = await s3.uploadPart({ ...name, UploadId, PartNumber, Body })
    Parts.push({ PartNumber, ETag: ending === 'wrong' ? `"${'0'.repeat(32)}"` : ETag })
  }
  const listed = await s3.listParts({ ...name, UploadId })
  if (ending === 'aborted') await s3.abortMultipartUpload({ ...name, UploadId })
  return [listed, await s3.completeMultipartUpload({ ...name, UploadId, MultipartUpload: { Parts } })]
}

function essence(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(essence)
  if (typeof value !== 'object' || value === null) return value
  const { $metadata, ...fields } = value as { $metadata?: { httpStatusCode: number } }
  const kept = Object.entries(fields).filter(([name]) => shown.has(name))
  const code = value instanceof Error ? value.name : undefined
  return {
    status: $metadata?.httpStatusCode,
    code,
    ...Object.fromEntries(code ? [] : kept.map(([name, part]) => [name, essence(part)])),
  }
}

const name = 'the S3 endpoint beside MinIO'
const unavailable = s3Unavailable('minio')

if (unavailable !== undefined) test(`${name} is not tested`, ({ skip }) => skip(unavailable))
else
  describe(name, () => {
    let real: S3Server
    let bed: EndpointBed

    beforeAll(async () => void ([real, bed] = await Promise.all([S3Server.startMinio(), startEndpoint()])))
    afterAll(() => Promise.all([real.stop(), bed.close()]))

    test.each([1, 2])('answers random requests alike (seed %i)', async (seed) => {
      const Bucket = `seed-${seed}`
      const minio = new S3({
        endpoint: `http://127.0.0.1:${real.port}`,
        region: 'us-east-1',
        credentials: { accessKeyId: s3Login.user, secretAccessKey: s3Login.password },
        maxAttempts: 1,
        // MinIO closes a connection after some refusals, and does not say so.
        requestHandler: { httpAgent: { keepAlive: false } },
      })
      const sides = [minio, bed.s3]
      const requests = new Requests(seed, Bucket)
      const outcomes = new Set<unknown>()
      await Promise.all(sides.map((s3) => s3.createBucket({ Bucket })))
      for (let step = 0; step < 400; step++) {
        const [what, request] = requests.next()
        const [expected, found] = await Promise.all(sides.map((s3) => request(s3).then(essence, essence)))
        expect.soft(found, `step ${step}: ${what}`).toEqual(expected)
        outcomes.add((found as { code?: string }).code)
      }
      expect(outcomes.size).toBeGreaterThan(8)
    })
  })
