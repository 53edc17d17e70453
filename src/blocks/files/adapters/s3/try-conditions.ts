import type { Blobs } from '../../../../core/contracts/blobs.ts'
import { isAlthingError } from '../../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'

// Probes whether an S3 server enforces the conditions of every kind of write, since many accept the headers but
// ignore them. It writes and deletes `key`. Returns false if the login may not do that.
export async function keepsConditions(blobs: Blobs, key: string, options: CallOptions): Promise<boolean> {
  const bytes = Buffer.from('trial')
  const unmet = [{ ifAbsent: true }, { ifMatch: '0'.repeat(32) }] as const
  const undo: (() => Promise<void>)[] = []
  try {
    undo.push(() => blobs.delete(key, options))
    if (!(await isConflict(blobs.put(key, bytes, { ...options, ...unmet[1] })))) return false
    const { etag } = await blobs.put(key, bytes, options)
    const upload = await blobs.beginUpload(key, options)
    undo.push(() => blobs.abortUpload(upload, options))
    const parts = [await blobs.putPart(upload, 1, bytes, options)]
    const writes = [
      ...unmet.map((condition) => () => blobs.put(key, bytes, { ...options, ...condition })),
      ...unmet.map((condition) => () => blobs.completeUpload(upload, parts, { ...options, ...condition })),
      () => blobs.delete(key, { ...options, ...unmet[1] }),
    ]
    for (const write of writes) if (!(await isConflict(write()))) return false
    await blobs.put(key, bytes, { ...options, ifMatch: etag })
    return true
  } catch (error) {
    // An unreachable or busy server proves nothing either way.
    if (isAlthingError(error) && !error.retryable) return false
    throw error
  } finally {
    await Promise.allSettled(undo.map((step) => step()))
  }
}

async function isConflict(write: Promise<unknown>): Promise<boolean> {
  try {
    await write
    return false
  } catch (error) {
    // After a retry, the server's refusal is the error's cause.
    if ([error, (error as Error).cause].some((each) => isAlthingError(each, 'conflict'))) return true
    throw error
  }
}
