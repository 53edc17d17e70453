import type { BlockAdmin } from './block-admin.ts'
import type { CallOptions } from './store.ts'

/**
 * The contract for large values: named, immutable sequences of bytes (the data model of S3). A write replaces a blob whole and at one moment, and every call sees all writes
 * that were acknowledged before it began.
 *
 * Every method rejects with an `AlthingError`, a mutating one with `outcome` set. An argument outside its bounds rejects with `invalid-argument` or `too-large` before
 * anything is changed. A blob may take any time, so `timeoutMs` (default 30,000) bounds each wait for the engine, not the call. `signal` ends the call, and the body of a `get`.
 */
export interface Blobs {
  readonly capabilities: BlobCapabilities
  /** Reads `body` no faster than it can be stored. When `body` throws, the call rejects with that very error, and nothing is changed. `conflict` when a condition fails. */
  put(key: string, body: BlobBody, options?: PutBlobOptions): Promise<BlobInfo>
  head(key: string, options?: CallOptions): Promise<BlobInfo | undefined>
  /** `not-found`; `conflict` when `ifMatch` fails. */
  get(key: string, options?: GetBlobOptions): Promise<BlobContent>
  /** In the order of the keys' UTF-8. */
  list(options?: ListBlobsOptions): Promise<BlobList>
  /** Deleting what is not there is no error, unless `ifMatch` is given (`conflict`). */
  delete(key: string, options?: CallOptions & Pick<BlobConditions, 'ifMatch'>): Promise<void>

  /** A blob in parts, which may be sent in any order and by several programs. Calls about an upload that has ended reject with `not-found`. */
  beginUpload(key: string, options?: CallOptions & BlobAttributes): Promise<BlobUpload>
  /** `number` is 1 to 10,000. A part replaces an earlier one of its number. */
  putPart(upload: UploadName, number: number, body: BlobBody, options?: PutPartOptions): Promise<BlobPart>
  listParts(upload: UploadName, options?: CallOptions): Promise<readonly BlobPart[]>
  /** Makes the blob of these parts, in rising order, and ends the upload. `invalid-argument` when one is missing, has another `etag`, or is too small and not the last. */
  completeUpload(
    upload: UploadName,
    parts: readonly PartName[],
    options?: CallOptions & BlobConditions,
  ): Promise<BlobInfo>
  abortUpload(upload: UploadName, options?: CallOptions): Promise<void>
  /** By key, and then by their start. */
  listUploads(prefix?: string, options?: CallOptions): Promise<readonly BlobUpload[]>

  /** Where the engine can fence: for a day from now, writes that carry this name with a lower token are refused with `stale-token`. So is this call. */
  raiseFence?(fence: BlobFence, options?: CallOptions): Promise<void>
  /** Where the engine knows: the stretches of a blob, in order, and the running machines that hold them intact. `not-found`. */
  locate?(key: string, options?: CallOptions): Promise<readonly BlobLocation[]>
  /** Where the engine is a cluster's own nodes. */
  readonly admin?: BlockAdmin
  /** Calls under way reject with `closed`. Idempotent. */
  close(): Promise<void>
}

export interface BlobCapabilities {
  /** Where an acknowledged blob is before the acknowledgement. */
  readonly durability: 'memory' | 'disk' | 'replicated'
  /** `ifMatch` and `ifAbsent` are checked at the moment of the write. Otherwise they are refused with `missing-guarantee`. */
  readonly conditionalWrites: boolean
  /** Damaged bytes never reach a reader: a read fails with `corrupt` instead. */
  readonly verifiesReads: boolean
  /** Of each part but the last. */
  readonly partBytesMin: number
}

/** The engine does not keep a chunk once it has asked for the next one, or the call has ended. */
export type BlobBody = Uint8Array | AsyncIterable<Uint8Array>

export interface BlobAttributes {
  /** Printable ASCII. */
  readonly contentType?: string
  /** Names of `a-z`, `0-9`, `_` and `-`; values of any text. */
  readonly metadata?: Readonly<Record<string, string>>
}

export interface BlobInfo extends BlobAttributes {
  readonly key: string
  readonly size: number
  /** Differs between different contents. Without quotes. */
  readonly etag: string
  /** Wall clock. */
  readonly modifiedMs: number
}

export interface BlobConditions {
  /** Only if the blob exists and has this `etag`. */
  readonly ifMatch?: string
  /** Only if there is no such blob. */
  readonly ifAbsent?: boolean
}

/** The name of an exclusive right, and its fencing token. */
export interface BlobFence {
  readonly name: string
  readonly token: number
}

export interface PutPartOptions extends CallOptions {
  /** The `etag` is the MD5 of the bytes, in hex, as S3's clients expect; a blob of such parts gets S3's form too. It costs time. */
  readonly md5?: boolean
}

export interface PutBlobOptions extends PutPartOptions, BlobAttributes, BlobConditions {
  /** See {@link Blobs.raiseFence}. An engine without that passes it over. */
  readonly fence?: BlobFence
}

export interface GetBlobOptions extends CallOptions, Pick<BlobConditions, 'ifMatch'> {
  /** Default 0. At or beyond the end, the body is empty. */
  readonly offset?: number
  /** At most so many bytes. Default: all. */
  readonly length?: number
}

export interface BlobContent {
  /** Of the whole blob. */
  readonly info: BlobInfo
  /**
   * To be read once; leave the loop to give it up. It holds nothing before it is read. Its chunks are the reader's. It never mixes two versions: when the blob is
   * replaced or deleted meanwhile, it goes on, or throws `not-found`.
   */
  readonly body: AsyncIterable<Uint8Array>
}

export interface ListBlobsOptions extends CallOptions {
  readonly prefix?: string
  /** Keys that have it behind the prefix are summed up in `prefixes`, up to and with it. */
  readonly delimiter?: string
  /** Only keys and prefixes that are greater. */
  readonly after?: string
  /** Of blobs and prefixes together: 1 to 1,000, the default. */
  readonly limit?: number
}

export interface BlobList {
  /** A list need not tell their attributes. */
  readonly blobs: readonly BlobInfo[]
  readonly prefixes: readonly string[]
  /** There may be more: give this as `after`. */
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
  readonly size: number
  readonly modifiedMs: number
}

export interface BlobLocation {
  readonly offset: number
  readonly length: number
  /** Host names or addresses, without ports. */
  readonly hosts: readonly string[]
  /** Of those hosts, as far as they name one. */
  readonly zones: readonly string[]
}

/** Bounds of every engine. */
export const blobLimits = {
  /** Of a key's UTF-8. */
  keyBytesMax: 1_024,
  /** Content type, names and values together. */
  attributeBytesMax: 2_048,
  partsMax: 10_000,
  listedMax: 1_000,
  timeoutMsDefault: 30_000,
} as const
