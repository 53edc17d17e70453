import type { S3 } from '@aws-sdk/client-s3'
import type { BlobCapabilities, Blobs } from '../../../../core/contracts/blobs.ts'
import { invalidArgument } from '../../../../core/contracts/errors.ts'
import { loadOptionalPackage } from '../../../../core/contracts/optional-package.ts'
import { closedBlobs } from '../blob-calls.ts'
import { S3Blobs } from './s3-blobs.ts'
import { S3Bucket, type S3World } from './s3-bucket.ts'
import { trialPrefix } from './s3-list.ts'
import { parseS3Url, type S3Options, type S3Place } from './s3-options.ts'
import { keepsConditions } from './try-conditions.ts'

/** The connections to a bucket, for any number of clients. */
export interface OpenedS3 {
  openBlobs(): Promise<Blobs>
  /** Closes the clients too. Idempotent. */
  close(): Promise<void>
}

// Connects to an S3 bucket, and probes its capabilities. Rejects with `invalid-argument`, `not-found` (the bucket, or
// the SDK package), `unauthenticated`, `permission-denied` or `unavailable`.
export async function openS3(world: S3World, options: S3Options): Promise<OpenedS3> {
  const place = parseS3Url(options.url)
  const s3 = await connect(place, options)
  const bucket = new S3Bucket(world, s3, place)
  const capabilities = await capabilitiesOf(bucket, place, options).catch((error: unknown) => {
    s3.destroy()
    throw error
  })
  const clients = new Set<Blobs>()
  let closing: Promise<void> | undefined
  return {
    async openBlobs() {
      if (closing !== undefined) throw closedBlobs()
      const client: Blobs = new S3Blobs(bucket, capabilities, () => clients.delete(client))
      clients.add(client)
      return client
    },
    close: () =>
      (closing ??= Promise.all([...clients].map((client) => client.close())).then(() => s3.destroy())),
  }
}

async function connect({ endpoint, region }: S3Place, { credentials }: S3Options): Promise<S3> {
  const { S3 } = await loadOptionalPackage<typeof import('@aws-sdk/client-s3')>(
    '@aws-sdk/client-s3',
    '3.1169.0',
    'the S3 engine',
    () => import('@aws-sdk/client-s3'),
  )
  const s3 = new S3({
    endpoint,
    region: region ?? (endpoint === undefined ? undefined : 'us-east-1'),
    credentials: credentials && { ...credentials },
    forcePathStyle: endpoint !== undefined,
    maxAttempts: 1,
    // Servers other than Amazon's refuse the newer checksums. The signature covers each body's SHA-256 anyway.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  })
  await s3.config.region().catch(() => {
    throw invalidArgument('region', undefined, 'given in the URL, or in AWS_REGION')
  })
  dropRefusedConnections(s3)
  return s3
}

/** MinIO silently closes a connection after refusing a PUT. The next write on it would have an unknown outcome. */
function dropRefusedConnections(s3: S3): void {
  s3.middlewareStack.add(
    (next) => async (sent) => {
      const result = await next(sent)
      const { statusCode, body } = result.response as HttpAnswer
      const { socket } = body
      if (statusCode >= 400 && (sent.request as { method: string }).method === 'PUT')
        body.once('end', () => socket?.destroy())
      return result
    },
    { step: 'deserialize', priority: 'low' },
  )
}

interface HttpAnswer {
  readonly statusCode: number
  readonly body: { readonly socket?: { destroy(): void }; once(event: 'end', listener: () => void): void }
}

async function capabilitiesOf(
  bucket: S3Bucket,
  place: S3Place,
  { timeoutMs }: S3Options,
): Promise<BlobCapabilities> {
  const durability = place.endpoint === undefined ? 'replicated' : 'disk'
  const claimed = {
    durability,
    conditionalWrites: true,
    verifiesReads: false,
    partBytesMin: 5 * 1024 * 1024,
  } as const
  const blobs = new S3Blobs(bucket, claimed)
  const key = trialPrefix + Buffer.from(bucket.world.random.bytes(8)).toString('hex')
  try {
    // Test the bucket with a listing, since the reply to a HEAD would not say what is wrong.
    await blobs.list({ prefix: key, limit: 1, timeoutMs })
    return {
      ...claimed,
      conditionalWrites: place.conditionalWrites ?? (await keepsConditions(blobs, key, { timeoutMs })),
    }
  } finally {
    await blobs.close()
  }
}
