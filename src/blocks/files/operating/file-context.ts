// Helpers that give the file operations a file service or a blob client for the duration of one call.
import type { Guarantee } from '../../../core/block/guarantees.ts'
import type { Blobs } from '../../../core/contracts/blobs.ts'
import { textFromBytes } from '../../../core/base/bytes.ts'
import type { BlockAdmin } from '../../../core/contracts/block-admin.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { OperationContext } from '../../../core/block/operation.ts'
import { blobPairing } from '../blob-pairing.ts'
import { type Bucket, bucketOf } from '../blob-space.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import { fileKeys } from '../file-keys.ts'
import { FileService } from '../file-service.ts'
import type { EntryInfo, FileCallOptions } from '../file-types.ts'
import { withClosing } from '../../../core/base/ending-with.ts'

type BlobContext = Pick<OperationContext, 'store' | 'world' | 'openBlobs'>

/** A context that keeps a service per caller. Only a long-lived service packs writes together and collects garbage. */
export interface FileContext extends OperationContext {
  readonly accept?: readonly Guarantee[] | undefined
  files?(): FileService
}

export function withFiles<T>(context: FileContext, work: (files: FileService) => Promise<T>): Promise<T> {
  return context.files === undefined ? withNewFiles(context, work) : work(context.files())
}

export async function withNewFiles<T>(
  { store, world, openBlobs, accept }: FileContext,
  work: (files: FileService) => Promise<T>,
  keepDeletedFor?: number,
): Promise<T> {
  return await withClosing(new FileService({ store, world, openBlobs, accept, keepDeletedFor }), work)
}

/** `work` gets `undefined` if the store has no blob storage and none was named. */
export async function withBlobs<T>(
  { store, openBlobs }: BlobContext,
  work: (blobs: Blobs | undefined) => Promise<T>,
): Promise<T> {
  return await withClosing(await (openBlobs?.() ?? store.openBlobs?.()), work)
}

/** Skips `work` if the store has never had files. */
export function withBucket(
  context: BlobContext,
  work: (bucket: Bucket) => Promise<unknown> | undefined,
): Promise<void> {
  return withBlobs(context, async (blobs) => {
    const [identity] = (await context.store.range({ key: fileKeys.identity })).kvs
    if (blobs !== undefined && identity !== undefined) await work(bucketOf(context, blobs, identity.value))
  })
}

/** Renews the store's pairing with its blobs. Unlike `adoptBlobs`, it takes nothing from another store. */
export async function claimBlobs(context: BlobContext): Promise<void> {
  await withBucket(context, ({ pairing }) => pairing?.renew()).catch((error: unknown) =>
    reportFailure(context.world, 'could not confirm that the blobs belong to this store', error),
  )
}

export function adoptBlobs(context: OperationContext): Promise<void> {
  return withBlobs(context, async (blobs) => {
    const [identity] = (await context.store.range({ key: fileKeys.identity })).kvs
    if (identity === undefined) throw refusal('not-found', 'this store has no files')
    const pairing = blobs && blobPairing(context.store, context.world, blobs, textFromBytes(identity.value))
    if (pairing === undefined)
      throw refusal('invalid-argument', 'name the blob storage with --blobs or ALTHING_BLOBS_URL')
    await pairing.adopt()
  })
}

export function withBlockAdmin<T>(
  context: OperationContext,
  work: (admin: BlockAdmin) => Promise<T>,
): Promise<T> {
  return withBlobs(context, async (blobs) => {
    if (blobs?.admin !== undefined) return await work(blobs.admin)
    const message =
      "block settings and scrubbing apply only to files stored on a cluster's nodes; to verify these files, run althing fs fsck --deep"
    throw refusal('missing-guarantee', message)
  })
}

/** Like `files.stat`, but rejects with `not-found` for a missing path. */
export async function existingEntry(
  files: FileService,
  path: string,
  options: FileCallOptions = {},
): Promise<EntryInfo> {
  const entry = await files.stat(path, options)
  if (entry === undefined) throw refusal('not-found', `there is no file or directory ${path}`, { path })
  return entry
}
