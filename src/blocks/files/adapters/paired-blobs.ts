import { decorated } from '../../../core/base/decorated.ts'
import { lateModule } from '../../../core/base/late-module.ts'
import { withoutCredentials } from '../../../core/base/url-text.ts'
import type { Blobs } from '../../../core/contracts/blobs.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { ClientSecurity } from '../../../engines/open/client-security.ts'
import {
  engineKindOf,
  type EngineOptions,
  localPlaceOf,
  quietWorld,
  simulatedPlaceOf,
  timeoutMsOf,
} from '../../../engines/open/open-engine.ts'
import { blobAdapters } from './blob-adapters.ts'
import { shardAdapters } from '../../shards/adapters/shard-adapters.ts'

/**
 * The location of blob storage and its credentials. For S3, pass the access key ID as `user`, the secret as
 * `password`, and any session token as `token`.
 */
export interface BlobPlace extends ClientSecurity {
  /** `memory:`, `file:FOLDER`, `althing://HOST:PORT`, `postgres://HOST/DATABASE` or `s3://BUCKET/PREFIX`. */
  readonly url: string
}

/** Blob storage that is separate from the store's own engine. */
export interface PairedBlobs {
  /** Opens the blob storage that is paired with the store. */
  openBlobs(): Promise<Blobs>
  /** Closes the connection. Close everything that was opened from it first. */
  close(): Promise<void>
}

const logins = ['token', 'user', 'password', 'secret', 'tls'] as const
const urlForms =
  "'memory:', 'file:FOLDER', 'althing://HOST:PORT,HOST:PORT', 'postgres://HOST/DATABASE' or 's3://BUCKET/PREFIX'"

/** Opens the storage that the `blobs` option of `open` names. The store's login is never sent to that server. */
export async function openPairedBlobs(
  given: string | BlobPlace,
  { world, timeout, awaitStore, logger }: EngineOptions,
): Promise<PairedBlobs> {
  const place = typeof given === 'object' && given !== null ? given : { url: given }
  assertKnownOptions(place, ['url', ...logins])
  const { url, ...security } = place
  const paired = await blobsAt('blobs', url, { ...security, world, timeout, awaitStore, logger })
  if (url === 'memory:') return paired
  // The name lets the store detect that it is given other blob storage later. Only an S3 bucket and prefix identify a
  // location reliably, since servers and folders can have aliases. So the name is empty for those.
  const name = /^s3:[^?]*[^?/]/.exec(url)?.[0] ?? ''
  return {
    openBlobs: async () => decorated(await paired.openBlobs(), { place: name }),
    close: () => paired.close(),
  }
}

/** Opens blob storage for a single client. Closing the client also closes the connection. */
export async function openOwnBlobs(url: string, options: EngineOptions): Promise<Blobs> {
  const place = await blobsAt('url', url, options)
  try {
    const blobs = await place.openBlobs()
    return decorated(blobs, { close: () => blobs.close().then(() => place.close()) })
  } catch (error) {
    await place.close()
    throw error
  }
}

/** Opens the blob storage at a URL. It connects at once, so that a wrong address or login fails early. */
async function blobsAt(field: string, url: unknown, options: EngineOptions): Promise<PairedBlobs> {
  if (typeof url !== 'string') throw invalidArgument(field, url, urlForms)
  if (url === 'memory:' || url.startsWith('file:')) {
    const { world, directory } = localPlaceOf(url, options)
    const { BlobFolder } = await lateModule(() => import('./folder/blob-folder.ts'))
    return await BlobFolder.open(world, { directory: directory && `${directory}/blobs` })
  }
  if (url.startsWith('s3:')) {
    const simulated = await simulatedPlaceOf(options)?.openStore(url, { timeoutMs: timeoutMsOf(options) })
    return simulated === undefined ? await pairS3(url, options) : blobsOf(simulated)
  }
  if (!/^(althing|postgres|postgresql):/.test(url))
    throw invalidArgument(field, withoutCredentials(url), urlForms)
  return blobsOf((await engineKindOf(url).open(url, options, { ...blobAdapters, ...shardAdapters })).store)
}

function blobsOf(store: Store): PairedBlobs {
  const openBlobs = (): Promise<Blobs> =>
    store.openBlobs?.() ??
    Promise.reject(
      refusal(
        'missing-guarantee',
        'this engine has no blob storage; use a memory:, file:, althing://, postgres:// or s3:// URL',
      ),
    )
  return { openBlobs, close: () => store.close() }
}

async function pairS3(url: string, options: EngineOptions): Promise<PairedBlobs> {
  const { user, password, token, world = quietWorld('.', { logger: options.logger }) } = options
  for (const field of ['secret', 'tls'] as const)
    if (options[field] !== undefined)
      throw invalidArgument(field, 'given', 'omitted: S3 accepts only user, password and token')
  const hasKey = typeof user === 'string' && typeof password === 'string'
  if (!hasKey && (user ?? password ?? token) !== undefined)
    throw invalidArgument('the S3 login', 'incomplete', 'user and password together, or nothing')
  const credentials = hasKey
    ? { accessKeyId: user, secretAccessKey: password, sessionToken: token }
    : undefined
  const { openS3 } = await import('./s3/open-s3.ts')
  return await openS3(world, { url, credentials, timeoutMs: timeoutMsOf(options) })
}
