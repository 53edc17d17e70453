import type { BlockAdmin } from './block-admin.ts'
import type { CallOptions } from './store.ts'

/**
 * Storage for large values: named, immutable byte sequences, as in S3. A write replaces a blob atomically,
 * and every call sees all writes acknowledged before it began.
 *
 * Methods reject with an `AlthingError`, whose `outcome` is set for writes. Bad arguments fail with
 * `invalid-argument` or `too-large` before anything changes. `timeoutMs` (default 30,000) limits each wait
 * for the engine, not the whole transfer. `signal` cancels the call, including the body of a `get`.
 */
export interface Blobs {
  /** The engine's guarantees and features. */
  readonly capabilities: BlobCapabilities
  /**
   * Stores a blob, and reads `body` with backpressure. If `body` throws, the call rejects with that error and
   * changes nothing. Rejects with `conflict` if a condition fails.
   */
  put(key: string, body: BlobBody, options?: PutBlobOptions): Promise<BlobInfo>
  /** Returns a blob's metadata, or `undefined` if it does not exist. */
  head(key: string, options?: CallOptions): Promise<BlobInfo | undefined>
  /** Reads a blob. Rejects with `not-found` if it does not exist, or `conflict` if `ifMatch` fails. */
  get(key: string, options?: GetBlobOptions): Promise<BlobContent>
  /** Lists blobs in the UTF-8 byte order of their keys. */
  list(options?: ListBlobsOptions): Promise<BlobList>
  /** Deletes a blob. A missing blob is not an error, unless `ifMatch` is set (`conflict`). */
  delete(key: string, options?: CallOptions & Pick<BlobConditions, 'ifMatch'>): Promise<void>

  /**
   * Starts a multipart upload. Several processes may send its parts, in any order. Once it ends, calls that
   * name it reject with `not-found`.
   */
  beginUpload(key: string, options?: CallOptions & BlobAttributes): Promise<BlobUpload>
  /** Uploads a part, numbered from 1 to 10,000. It replaces any earlier part with that number. */
  putPart(upload: UploadName, number: number, body: BlobBody, options?: PutPartOptions): Promise<BlobPart>
  /** Lists the parts uploaded so far. */
  listParts(upload: UploadName, options?: CallOptions): Promise<readonly BlobPart[]>
  /**
   * Assembles the blob from these parts, given in ascending order. Rejects with `invalid-argument` if a part
   * is missing, has a different `etag`, or is too small and not the last.
   */
  completeUpload(
    upload: UploadName,
    parts: readonly PartName[],
    options?: CallOptions & BlobConditions,
  ): Promise<BlobInfo>
  /** Cancels a multipart upload, and discards its parts. */
  abortUpload(upload: UploadName, options?: CallOptions): Promise<void>
  /** Lists unfinished uploads, sorted by key and then by start time. */
  listUploads(prefix?: string, options?: CallOptions): Promise<readonly BlobUpload[]>

  /**
   * For the next day, rejects calls that carry this fence name and a lower token with `stale-token`. Present
   * only on engines with fencing.
   */
  raiseFence?(fence: BlobFence, options?: CallOptions): Promise<void>
  /**
   * Returns a blob's byte ranges and the live hosts that store each, or rejects with `not-found`. Not all
   * engines have it.
   */
  locate?(key: string, options?: CallOptions): Promise<readonly BlobLocation[]>
  /** Names the bucket or folder, if it is not the store's own. For internal use by the blocks. */
  readonly place?: string
  /** Administers block storage. Present only on an Althing cluster. */
  readonly admin?: BlockAdmin
  /** Closes the client. Calls in flight reject with `closed`. Idempotent. */
  close(): Promise<void>
}

export interface BlobCapabilities {
  /** How durably a write is stored before it is acknowledged. */
  readonly durability: 'memory' | 'disk' | 'replicated'
  /** Whether `ifMatch` and `ifAbsent` are atomic with the write. If not, they fail with `missing-guarantee`. */
  readonly conditionalWrites: boolean
  /** Damaged bytes never reach a reader: a read fails with `corrupt` instead. */
  readonly verifiesReads: boolean
  /** The minimum size of each upload part except the last, in bytes. */
  readonly partBytesMin: number
}

/** A blob's content. You may reuse a chunk's buffer once the engine asks for the next, or the call ends. */
export type BlobBody = Uint8Array | AsyncIterable<Uint8Array>

export interface BlobAttributes {
  /** The media type, such as `image/png`, in printable ASCII. */
  readonly contentType?: string
  /** Custom metadata. Names may contain `a-z`, `0-9`, `_` and `-`. */
  readonly metadata?: Readonly<Record<string, string>>
}

export interface BlobInfo extends BlobAttributes {
  readonly key: string
  /** The size in bytes. */
  readonly size: number
  /** An unquoted entity tag, which changes with the content. */
  readonly etag: string
  /** When the blob was written, in Unix milliseconds. */
  readonly modifiedMs: number
}

export interface BlobConditions {
  /** Proceeds only if the blob exists with this `etag`. */
  readonly ifMatch?: string
  /** Writes only if the blob does not exist. */
  readonly ifAbsent?: boolean
}

/** The name of a lock or other exclusive resource, and its fencing token. */
export interface BlobFence {
  readonly name: string
  /** The fencing token. */
  readonly token: number
}

export interface PutPartOptions extends CallOptions {
  /** Computes S3-compatible MD5 entity tags, which is slower. Default false. */
  readonly md5?: boolean
}

export interface PutBlobOptions extends PutPartOptions, BlobAttributes, BlobConditions {
  /** Rejects the write if this token is stale: see {@link Blobs.raiseFence}. The engine must support fencing. */
  readonly fence?: BlobFence
}

export interface GetBlobOptions extends CallOptions, Pick<BlobConditions, 'ifMatch'> {
  /** The first byte to read. At or beyond the end, the body is empty. Default 0. */
  readonly offset?: number
  /** The maximum number of bytes to read. Default: all. */
  readonly length?: number
}

export interface BlobContent {
  /** The metadata of the whole blob, even if only a range was read. */
  readonly info: BlobInfo
  /**
   * The content, which can be iterated once; leave the loop to cancel. If the blob is replaced or deleted
   * meanwhile, it continues with the old version or throws `not-found`.
   */
  readonly body: AsyncIterable<Uint8Array>
}

export interface ListBlobsOptions extends CallOptions {
  /** Lists only keys that start with this. */
  readonly prefix?: string
  /** Groups keys like folders: keys with the delimiter after `prefix` are rolled up into `prefixes`. */
  readonly delimiter?: string
  /** Lists only keys and prefixes that sort after this one. */
  readonly after?: string
  /** The maximum number of blobs and prefixes together, from 1 to 1,000. Default 1,000. */
  readonly limit?: number
}

export interface BlobList {
  /** The matching blobs. Their content type and custom metadata may be omitted. */
  readonly blobs: readonly BlobInfo[]
  readonly prefixes: readonly string[]
  /** Pass this as `after` to fetch the next page. */
  readonly next?: string
}

export interface UploadName {
  readonly key: string
  readonly id: string
}

export interface BlobUpload extends UploadName {
  readonly startedMs: number
}

export interface PartName {
  readonly number: number
  readonly etag: string
}

export interface BlobPart extends PartName {
  /** The size in bytes. */
  readonly size: number
  readonly modifiedMs: number
}

export interface BlobLocation {
  readonly offset: number
  readonly length: number
  /** Host names or addresses, without ports. */
  readonly hosts: readonly string[]
  /** The zones of those hosts that have one. */
  readonly zones: readonly string[]
}

/** Blob limits that apply on every engine. */
export const blobLimits = {
  /** The maximum size of a key, in bytes. */
  keyBytesMax: 1_024,
  /** The maximum size of the content type and metadata together, in bytes. */
  maxAttributeBytes: 2_048,
  maxParts: 10_000,
  maxListed: 1_000,
  timeoutMsDefault: 30_000,
} as const
