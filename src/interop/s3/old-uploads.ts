import { errorText } from '../../core/base/error-text.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { Buckets } from '../../blocks/files/buckets/buckets.ts'
import { Uploads } from '../../blocks/files/buckets/uploads.ts'
import type { Althing } from '../../blocks/althing.ts'

const everyMs = 3_600_000

/** Aborts unfinished S3 uploads older than `ageMs`, now and then every hour until the signal fires. Never rejects. */
export async function abortOldUploads(
  { files, world }: Pick<Althing, 'files' | 'world'>,
  ageMs: number,
  signal: AbortSignal,
): Promise<void> {
  const buckets = new Buckets(files, signal)
  const uploads = new Uploads(buckets)
  const warn = (error: unknown): void => {
    // Its client, or another endpoint, may have ended the upload first.
    if (signal.aborted || isAlthingError(error, 'not-found')) return
    const message = 'could not abort expired multipart uploads; trying again at the next interval'
    world.logger.log('warn', message, { error: errorText(error) })
  }
  const sweep = async (bucket: string): Promise<void> => {
    for await (const { key, id, startedMs } of uploads.all(bucket))
      if (world.clock.wallMs() - startedMs > ageMs) await uploads.abort({ bucket, key, id }).catch(warn)
  }
  while (!signal.aborted) {
    try {
      for await (const { key: bucket } of buckets.all()) await sweep(bucket).catch(warn)
    } catch (error) {
      warn(error)
    }
    await pause(world, everyMs, signal)
  }
}
