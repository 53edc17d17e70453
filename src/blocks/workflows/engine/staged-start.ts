// A user's SQL transaction can add a job, but cannot write the store. So a start within one is staged: the job carries
// the run's record, and a worker stores that after the commit. A caller that needs the run sooner stores it itself.
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { digestOf } from '../../../core/block/digest.ts'
import { stagedJobOf, type StagedStart } from '../storage/run-jobs.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { startOf } from '../commits/run-start.ts'
import { joined } from '../commits/ending.ts'
import { onlyOnce } from '../storage/run-store.ts'

export const dayMs = 86_400_000

export const receiptOf = (path: string, nonce: string): string => digestOf([path, nonce])

/**
 * Does nothing if the id is taken. A receipt keeps a redelivered job from starting a run again after it has expired.
 */
export async function storeStagedStart(
  parts: RunParts,
  { path, record }: StagedStart,
  options?: CallOptions,
): Promise<void> {
  const id = receiptOf(path, record.identity.nonce)
  const untilMs = parts.world.clock.wallMs() + record.retention.keepMs + dayMs
  await parts.runs.commit(joined(startOf(parts, path, record), onlyOnce(id, untilMs)), options)
}

/**
 * Stores the staged start of a run that was not found. Resolves with true if the caller should read again. That holds
 * even if there was no job, since a worker may just have finished it.
 */
export async function takeStagedStart(
  parts: RunParts,
  queue: string,
  path: string,
  { signal, timeoutMs }: CallOptions = {},
): Promise<boolean> {
  const { jobs } = parts
  try {
    const staging = await jobs.staging?.(queue)
    if (staging === undefined) return false
    const start = await staging.findStart(path, { signal, timeoutMs })
    if (start === undefined) return true
    await storeStagedStart(parts, start, { signal, timeoutMs })
    await jobs.remove(queue, stagedJobOf(path))
  } catch (error) {
    // A read-only role has to wait for a worker.
    if (!isAlthingError(error, 'permission-denied')) throw error
  }
  return true
}
