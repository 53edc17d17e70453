import type { S3 } from '@aws-sdk/client-s3'
import { backoffMs } from '../../../../core/base/backoff.ts'
import { checkBlobKey } from '../../../../core/contracts/blob-arguments.ts'
import { type BlobConditions, type BlobInfo, blobLimits } from '../../../../core/contracts/blobs.ts'
import {
  type AlthingError,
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

const attemptsMax = 4
const backoff = { minMs: 50, maxMs: 1_000 }

/** Requests to one prefix of a bucket. The SDK repeats none: it would report a conflict with a write's own first attempt. */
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

  /** Throws `invalid-argument` or `too-large`. */
  objectOf(key: string): { readonly Bucket: string; readonly Key: string } {
    if (hasPathSteps(checkBlobKey(key)))
      throw invalidArgument('key', key, "without '.', '..' or nothing between its slashes, on S3")
    const limit = blobLimits.keyBytesMax - Buffer.byteLength(this.prefix)
    const bytes = Buffer.byteLength(key)
    if (bytes <= limit) return { Bucket: this.name, Key: this.prefix + key }
    throw refusal('too-large', `key has ${bytes} bytes, but the prefix leaves ${limit}`, {
      field: 'key',
      limit,
    })
  }

  /** For a request that may be repeated whatever became of it. */
  ask<T>(call: BlobCall, request: Request<T>): Promise<T> {
    return this.#send(call, request, () => true)
  }

  /** For the request that makes the change. It is repeated only where it is known to have had no effect. */
  change<T>(call: BlobCall, request: Request<T>): Promise<T> {
    call.commit()
    return this.#send(call, request, ({ outcome }) => outcome === 'none')
  }

  /** Pauses before the next attempt. Throws the failure where there shall be none. */
  async recover(call: BlobCall, failure: AlthingError, attempts: number): Promise<void> {
    if (!failure.retryable || attempts >= attemptsMax) throw failure
    await pause(this.world, backoffMs(this.world.random, backoff, attempts - 1), call.signal)
  }

  async head(call: BlobCall, key: string): Promise<BlobInfo | undefined> {
    const object = this.objectOf(key)
    try {
      const found = await this.ask(call, (s3, options) => s3.headObject(object, options))
      const modifiedMs = found.LastModified?.getTime() ?? 0
      return {
        key,
        size: found.ContentLength ?? 0,
        etag: etagOf(found),
        modifiedMs,
        ...attributesFromS3(found),
      }
    } catch (error) {
      if (isAlthingError(error, 'not-found')) return undefined
      throw error
    }
  }

  async #send<T>(
    call: BlobCall,
    request: Request<T>,
    mayRepeat: (failure: AlthingError) => boolean,
  ): Promise<T> {
    for (let attempts = 1; ; attempts++) {
      call.step()
      try {
        return await request(this.#s3, { abortSignal: call.signal })
      } catch (error) {
        const failure = s3Error(error)
        if (!mayRepeat(failure)) throw failure
        await this.recover(call, failure, attempts)
      }
    }
  }
}

export function etagOf({ ETag }: { readonly ETag?: string | undefined }): string {
  if (ETag !== undefined) return ETag.replaceAll('"', '')
  throw new TypeError('the answer of S3 has no ETag')
}

/** Throws `conflict` for an `ifMatch` that is no etag: as a header it could mean several, or any. */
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
