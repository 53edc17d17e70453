import type { S3 } from '@aws-sdk/client-s3'
import { backoffMs } from '../../../../core/base/backoff.ts'
import { checkBlobKey } from '../../../../core/contracts/blob-arguments.ts'
import { type BlobConditions, type BlobInfo, blobLimits } from '../../../../core/contracts/blobs.ts'
import {
  AlthingError,
  ifError,
  invalidArgument,
  isAlthingError,
  refusal,
} from '../../../../core/contracts/errors.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'
import type { BlobCall } from '../blob-calls.ts'
import { attributesFromS3 } from './s3-attributes.ts'
import { s3Error } from './s3-errors.ts'
import { hasPathSteps, type S3Place } from './s3-options.ts'

export type S3World = Pick<World, 'clock' | 'timers' | 'random' | 'logger'>
type Request<T> = (s3: S3, options: { readonly abortSignal: AbortSignal }) => Promise<T>

const maxAttempts = 4
const backoff = { minMs: 50, maxMs: 1_000 }
const throttledBackoff = { minMs: 250, maxMs: 2_000 }

// Sends requests to one prefix of an S3 bucket, with retries. The SDK's own retries are off, since they would report
// a conflict with a write's own first attempt.
export class S3Bucket {
  readonly world: S3World
  readonly name: string
  readonly prefix: string
  readonly #s3: S3

  constructor(world: S3World, s3: S3, { bucket, prefix }: Pick<S3Place, 'bucket' | 'prefix'>) {
    this.world = world
    this.name = bucket
    this.prefix = prefix
    this.#s3 = s3
  }

  /** The bucket and object key of a blob. Throws `invalid-argument` or `too-large`. */
  objectOf(key: string): { readonly Bucket: string; readonly Key: string } {
    if (hasPathSteps(checkBlobKey(key)))
      throw invalidArgument('key', key, "free of '.', '..' and empty path segments on S3")
    const limit = blobLimits.keyBytesMax - Buffer.byteLength(this.prefix)
    const bytes = Buffer.byteLength(key)
    if (bytes <= limit) return { Bucket: this.name, Key: this.prefix + key }
    throw refusal('too-large', `the key has ${bytes} bytes, but only ${limit} fit after the S3 prefix`, {
      field: 'key',
      limit,
    })
  }

  /**
   * Sends a request that is always safe to repeat. `translate` converts each failure, or throws to stop the retries.
   */
  async ask<T>(call: BlobCall, request: Request<T>, translate = s3Error): Promise<T> {
    for (let attempts = 1; ; attempts++) {
      call.step()
      try {
        return await request(this.#s3, { abortSignal: call.signal })
      } catch (error) {
        await this.recover(call, translate(error), attempts)
      }
    }
  }

  // Sends the request that changes a blob. Once an attempt has an unknown outcome, its error is the one reported: a
  // later attempt may be refused only because the earlier one was applied.
  change<T>(call: BlobCall, request: Request<T>): Promise<T> {
    call.commit()
    let earlierFailure: AlthingError | undefined
    return this.ask(call, request, (error) => {
      const failure = s3Error(error)
      if (earlierFailure !== undefined && earlierFailure.outcome !== 'none') {
        if (failure.retryable) return earlierFailure
        throw new AlthingError(earlierFailure.code, earlierFailure.message, {
          cause: failure,
          details: earlierFailure.details,
        })
      }
      // Amazon ends an upload whose completion races with another write. The caller must start again.
      if (earlierFailure?.details?.['status'] === 409 && failure.details?.['reason'] === 'NoSuchUpload')
        throw earlierFailure
      return (earlierFailure = failure)
    })
  }

  /** Waits before the next attempt, or throws the failure if it should not be retried. */
  async recover(call: BlobCall, failure: AlthingError, attempts: number): Promise<void> {
    if (!failure.retryable || attempts >= maxAttempts) throw failure
    const pauses = failure.code === 'overloaded' ? throttledBackoff : backoff
    await pause(this.world, backoffMs(this.world.random, pauses, attempts - 1), call.signal)
  }

  async head(call: BlobCall, key: string): Promise<BlobInfo | undefined> {
    const object = this.objectOf(key)
    const asking = this.ask(call, (s3, options) => s3.headObject(object, options))
    const found = await asking.catch(ifError('not-found'))
    if (found === undefined) return undefined
    const size = found.ContentLength ?? 0
    const modifiedMs = found.LastModified?.getTime() ?? 0
    return { key, size, etag: etagOf(found), modifiedMs, ...attributesFromS3(found) }
  }
}

export function etagOf({ ETag }: { readonly ETag?: string | undefined }): string {
  if (ETag !== undefined) return ETag.replaceAll('"', '')
  throw new TypeError('the S3 response has no ETag')
}

/** The marker of the next page, or `undefined` after the last. Pages may be empty, so only `IsTruncated` counts. */
export function nextMarker(
  page: { readonly IsTruncated?: boolean | undefined },
  next: string | undefined,
  last: string | undefined,
): string | undefined {
  if (page.IsTruncated !== true) return undefined
  if (next !== undefined && next !== '' && next !== last) return next
  throw refusal('incompatible-peer', 'S3 returned a truncated listing without a continuation marker')
}

/** Throws `conflict` for an `ifMatch` that is not an etag, since as a header it could match several, or any. */
export function conditionHeaders({ ifMatch, ifAbsent }: BlobConditions): {
  IfMatch?: string
  IfNoneMatch?: string
} {
  if (ifMatch === undefined) return ifAbsent === true ? { IfNoneMatch: '*' } : {}
  if (/^[\w+/=.:-]+$/.test(ifMatch)) return { IfMatch: `"${ifMatch}"` }
  throw refusal('conflict', `no blob has the etag ${ifMatch}`)
}

/** S3 answers `If-Match` for a missing object with 404. */
export function missingAsConflict(error: unknown): never {
  if (!isAlthingError(error) || error.details?.['reason'] !== 'NoSuchKey') throw error
  throw refusal('conflict', 'there is no such blob, but ifMatch is given')
}
